using OverlayNet.GuestTests.Framework;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Tunnels;

namespace OverlayNet.GuestTests.Tunnel;

[Trait(GuestKernel.Needs, GuestKernel.Speed)]
public sealed class KernelTunnelTests(ITestOutputHelper output)
{
    [Fact]
    public void No_kind_of_fault_leaves_anything_readable() => output.WriteLine(TunnelFaults.RunEachKind(seed: 25));

    [Fact]
    [Trait("Category", "Soak")]
    public void Ten_schedules_of_faults_leave_nothing_readable() => output.WriteLine(TunnelFaults.Run(10, seed: 25));

    [Fact]
    public void Wg_reads_back_what_the_daemon_says_on_an_IPv6_underlay()
    {
        using var world = new EncryptedCluster(2, underlayFamily: 6);

        var report = world.Manager.Get("/v1/tunnel");

        Assert.False((bool)report["userspace"]!);
        Assert.EndsWith($"{report["peers"]![0]!["publicKey"]}\t[2001:db8:2::2]:7374",
            Commands.In(EncryptedCluster.TunnelOf(world.Manager), "wg", "show", "all", "endpoints").Text, StringComparison.Ordinal);
        Assert.Equal("[2001:db8:2::2]:7374", (string?)report["peers"]![0]!["endpoint"]);
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void Rotating_the_keys_of_two_gateways_loses_no_datagram() => Gateways.RotateKeysWithoutLoss(onBothSides: true);

    [Fact]
    [Trait("Category", "Soak")]
    public void Two_peered_clusters_agree_with_the_model_on_a_new_seed() =>
        output.WriteLine(ModelProgram.RunPeered(TimeSpan.FromMinutes(40), "--steps", "60", "--settle", "120").Succeeded().Output);

    [Fact]
    [Trait("Category", "Soak")]
    public void Three_sites_share_services_and_sink_alone_by_the_kernels_tunnel()
    {
        using var sites = new Sites(2, 2, 3);
        Drills.Traffic(sites);
        Drills.LossOfASite(sites);
        Drills.Removal(sites);
    }
}
