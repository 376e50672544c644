using OverlayNet.ClusterTests.Harness;
using OverlayNet.ClusterTests.Tunnel;
using Xunit.Abstractions;

namespace OverlayNet.GuestTests.Tunnel;

public sealed class KernelTunnelTests(ITestOutputHelper output)
{
    [Fact]
    public void Ten_schedules_of_faults_leave_nothing_readable() => output.WriteLine(TunnelFaults.Run(10, seed: 25));

    [Fact]
    public void Wg_reads_back_what_the_daemon_says_on_an_IPv6_underlay()
    {
        using var world = new EncryptedCluster(2, underlayFamily: 6);

        var report = world.Manager.CliJson("tunnel", "ls");

        Assert.False((bool)report["userspace"]!);
        Assert.EndsWith($"{report["peers"]![0]!["publicKey"]}\t[2001:db8:2::2]:7374",
            Commands.In(EncryptedCluster.TunnelOf(world.Manager), "wg", "show", "all", "endpoints").Text, StringComparison.Ordinal);
        Assert.Equal("[2001:db8:2::2]:7374", (string?)report["peers"]![0]!["endpoint"]);
    }
}
