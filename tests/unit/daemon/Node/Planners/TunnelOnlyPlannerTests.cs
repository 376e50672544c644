using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Planners;

public sealed class TunnelOnlyPlannerTests
{
    private static readonly NodeFacts Facts = new(NodeA, IPAddress.Parse("192.0.2.1"), 1500, 4789, []);
    private static readonly Snapshot Encrypted = With([], [Network() with { Encrypted = true }]);

    [Fact]
    public void A_node_without_the_network_or_WireGuard_guards_an_encrypted_subnet_and_no_other()
    {
        Assert.Equal(["10.96.0.0/24", "fd00:96::/64"], Ranges(Encrypted, Facts));
        Assert.Empty(Ranges(With([]), Facts));
    }

    [Fact]
    public void With_a_peer_its_ranges_and_the_VIPs_that_lead_there_are_guarded()
    {
        var peer = new Peer { Id = "0123456789ab", Name = "west", Allow = "read", SecretHash = "", Site = new("", [], [], []) };
        var import = Service() with { Peering = new() { Imported = true, Remotes = [new("west", "app/web", [])] } };

        var snapshot = Changed(With([], services: [import]), new() { Peer = peer });

        Assert.Equal(["10.96.0.10/32", "248.0.0.0/5", "fd6f:7665:726c:6e6f::f800:0/101"], Ranges(snapshot, Facts));
    }

    [Theory]
    [InlineData("10.96.0.128/25")]
    [InlineData("10.96.0.0/16")]
    public void A_route_of_the_host_makes_no_exception(string route)
    {
        var snapshot = Changed(Encrypted, new() { Node = Encrypted.Nodes[NodeA] with { HostRoutes = [IPNetwork.Parse(route)] } });

        Assert.Equal(["10.96.0.0/24", "fd00:96::/64"], Ranges(snapshot, Facts));
    }

    [Fact]
    public void Nodes_and_outside_name_servers_stay_reachable_but_a_container_that_is_a_name_server_is_guarded()
    {
        var facts = Facts with { NameServers = [IPAddress.Parse("10.96.0.53")] };
        var snapshot = Changed(Encrypted, new() { Node = Node(NodeB, "b", "10.96.0.77") });
        var before = OverlayPlanner.Plan(new(snapshot, facts, default));
        var next = Changed(snapshot, new() { Endpoint = Endpoint("dns", NodeB, 53, service: null) });

        var after = OverlayPlanner.Plan(new(next, facts, default), (new(snapshot, facts, default), before));

        Assert.Equal([53, 77], Unguarded(before.TunnelOnly.Ranges));
        Assert.Equal([77], Unguarded(after.TunnelOnly.Ranges));
    }

    private static IEnumerable<int> Unguarded(IReadOnlySet<IPNetwork> ranges) =>
        Enumerable.Range(0, 256).Where(host => !ranges.Any(range => range.Contains(IPAddress.Parse($"10.96.0.{host}"))));

    private static Snapshot Changed(Snapshot snapshot, RegistryChange change) =>
        snapshot.Apply(new WatchMessage { Incarnation = snapshot.Incarnation, Revision = snapshot.Revision + 1, Changes = [change] });

    private static IEnumerable<string> Ranges(Snapshot snapshot, NodeFacts facts) =>
        OverlayPlanner.Plan(new(snapshot, facts, default)).TunnelOnly.Ranges.Select(range => $"{range}")
            .Order(StringComparer.Ordinal);
}
