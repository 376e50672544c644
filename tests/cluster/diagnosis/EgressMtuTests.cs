using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Diagnosis;

/// <summary>The path from the hosts to their gateway carries less than the network's MTU of 1450.</summary>
[Collection(GalleryClusterTests.Name)]
public sealed class EgressMtuTests(GalleryCluster world)
{
    private const string BlackHole = "iifname out meta length > 1400 drop; oifname out meta length > 1400 drop";

    [Fact]
    public void A_black_hole_is_named_with_the_size_that_passes() => Fault.During(world, f => f.Switch(BlackHole), () =>
    {
        Assert.Matches("(?s)error: outside.mtu app: MTU black hole.*1450 bytes.*up to 1400 bytes.*--mtu 1400", Doctor().Output);
        Assert.All(["198.51.100.1:53", "2001:db8:51::1"],
            target => Assert.Matches("(?s)FAULT mtu .*up to 1400 bytes", Trace(target).Output));
    });

    [Fact]
    public void A_gateway_that_ignores_ping_is_no_fault() => AssertNoFault(f => f.Switch("oifname out icmp type echo-request drop"));

    [Fact]
    public void A_router_that_lowers_the_MSS_is_no_fault() => AssertNoFault(f =>
    {
        f.Switch(BlackHole);
        f.Chain(1, "filter", "forward", "tcp flags & syn == syn tcp option maxseg size set 1340");
    });

    [Fact]
    public void Working_path_MTU_discovery_is_no_fault() => AssertNoFault(f =>
    {
        f.Do(f.Node(1).Netns, "ip route add 198.51.100.1 via 192.0.2.254 mtu 1400", "ip route del 198.51.100.1");
        foreach (var netns in new[] { world.Clients[0].Netns, f.Node(1).NetworkNamespace(GalleryCluster.Network) })
            f.OnHeal(() => Commands.In(netns, "ip", "route", "flush", "cache"));
    });

    private void AssertNoFault(Action<Fault> inject) => Fault.During(world, inject, () =>
    {
        Assert.DoesNotContain("outside.", Doctor().Succeeded().Output, StringComparison.Ordinal);
        Trace("198.51.100.1:53").Succeeded();
    });

    private CommandResult Doctor() => world.Manager.TryCli("doctor", "--only", "outside");

    private CommandResult Trace(string target) => world.Manager.TryCli("trace", "client1", target);
}
