using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Checks;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Diagnosis.Trace;

namespace OverlayNet.UnitTests.Tools.Diagnosis;

/// <summary>What doctor and trace make of node1's reachability table. Service web has web2 on node2 and web3 on node3.</summary>
public sealed class ReachabilityTests
{
    private static readonly IPAddress Vip = IPAddress.Parse("10.10.0.100");
    private static readonly BrokenPath Down2 = new("node2", false, PathState.Down), Down3 = Down2 with { Node = "node3" };

    [Fact]
    public void Doctor_names_the_backends_that_have_a_worse_path_than_others()
    {
        static string Avoided(params BrokenPath[] paths) =>
            string.Join(' ', AvoidedBackendChecks.Judge(Status(paths), Registry()).Select(found => found.Finding.Object));

        Assert.Equal("web3", Avoided(Down3));
        Assert.Equal("web3", Avoided(Down2 with { State = PathState.SmallPackets }, Down3));
        Assert.Equal("", Avoided(Down2, Down3));
        Assert.Equal("", Avoided(Down3 with { Encrypted = true }));
    }

    [Fact]
    public void A_trace_says_which_backend_is_avoided_and_why_and_the_balancer_is_right()
    {
        var (balancer, hops) = Trace(Status(Down3), Registry(), 2);

        Assert.True(balancer.Ok);
        var hop = Assert.Single(hops);
        Assert.Equal(("avoided", "web3", true), (hop.Hop, hop.Object, hop.Ok));
        Assert.EndsWith("the overlay path to node3 is down", hop.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_balancer_may_keep_all_backends_but_not_lose_one_that_is_reachable()
    {
        Assert.True(Trace(Status(Down2, Down3), Registry(), 2, 3).Balancer.Ok);
        Assert.False(Trace(Status(Down3), Registry(), 3).Balancer.Ok);
    }

    [Fact]
    public void A_path_for_small_packets_is_a_fault_if_it_is_used() =>
        Assert.Equal([("mtu", "node3", false)], Trace(Status(Down3 with { State = PathState.SmallPackets }), Registry(), 2, 3).Hops
            .Select(hop => (hop.Hop, hop.Object, hop.Ok)));

    [Fact]
    public void The_balancer_may_differ_from_the_registry_only_where_the_daemon_says_so()
    {
        var (alone, recovered) = (Status() with { ManagersReachable = false }, Registry(web3: EndpointState.Unhealthy));
        var overriding = alone with { OverriddenBackends = [.. ServiceBackends.OfAll(recovered).Single().All.Select(one => one.Id)] };

        Assert.True(Trace(overriding, recovered, 3).Balancer.Ok);
        Assert.Equal("web2", Assert.Single(Trace(overriding, recovered, 3).Hops).Object);
        Assert.All([Status(), alone], status => Assert.False(Trace(status, recovered, 3).Balancer.Ok));
        Assert.False(Trace(overriding, recovered, 2, 77).Balancer.Ok);
    }

    /// <param name="servers">The last bytes of the addresses that the kernel's balancer has.</param>
    private static (TraceHop Balancer, List<TraceHop> Hops) Trace(StatusReport status, RegistrySnapshot registry, params int[] servers)
    {
        var reachability = new NodeReachability(status, registry);
        var reading = new BalancerReading("table", true, servers.ToDictionary(last => IPAddress.Parse($"10.10.0.{last}"), _ => 1));
        var destination = TraceDestination.Of(registry, "w1", Vip, "n1").AsRoutedBy(reachability, reading);
        return (TraceWalk.Balancer(destination, reading, "nft"), [.. TraceWalk.Reachability(destination, reachability)]);
    }

    private static StatusReport Status(params BrokenPath[] paths) =>
        new() { Daemon = "running", NodeId = "n1", ManagersReachable = true, BrokenPaths = paths };

    private static RegistrySnapshot Registry(EndpointState web3 = EndpointState.Healthy) => new()
    {
        ClusterId = "c",
        ClusterDomain = "overlay.internal",
        Nodes = [.. Enumerable.Range(1, 3).Select(i => new Node { Id = $"n{i}", Name = $"node{i}", Dc = "dc1", Address = Vip })],
        Networks = [new Network { Id = "w1", Name = "app", Vni = 4096, GatewayMac = "02:00:00:00:00:01" }],
        Services = [new Service { Id = "s1", Name = "web", NetworkId = "w1", Vip4 = Vip }],
        Endpoints = [BackendOn(2, EndpointState.Healthy), BackendOn(3, web3)],
    };

    private static Endpoint BackendOn(int node, EndpointState state) => new()
    {
        Id = $"e{node}",
        Name = $"web{node}",
        NodeId = $"n{node}",
        NetworkId = "w1",
        ServiceId = "s1",
        Mac = "02:00:00:00:00:01",
        Address4 = IPAddress.Parse($"10.10.0.{node}"),
        State = state,
    };
}
