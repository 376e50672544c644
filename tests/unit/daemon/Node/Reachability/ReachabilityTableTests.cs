using System.Collections.Immutable;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Consul;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Reachability;
using OverlayNet.Daemon.Registry;
using OverlayNet.Dns;
using static OverlayNet.Contracts.EndpointState;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Reachability;

/// <summary>What node a's balancers and DNS do with backends on nodes b and c.</summary>
public sealed class ReachabilityTableTests
{
    private const string NodeC = "cccccccccccc";

    [Theory]
    [InlineData(PathState.Up, PathState.Up, "b c")]
    [InlineData(PathState.Down, PathState.Up, "c")]
    [InlineData(PathState.SmallPackets, PathState.Up, "c")]
    [InlineData(PathState.SmallPackets, PathState.Down, "b")]
    [InlineData(PathState.Down, PathState.Down, "b c")]
    public void A_node_uses_the_backends_that_it_reaches_best(PathState toB, PathState toC, string used) =>
        AssertUsed(used, Cluster(), Paths((NodeB, toB), (NodeC, toC)));

    [Fact]
    public void An_unhealthy_backend_does_not_replace_an_unreachable_one() =>
        AssertUsed("b", Cluster(c: Unhealthy), Paths((NodeB, PathState.Down)));

    [Fact]
    public void A_broken_encrypted_path_does_not_affect_an_unencrypted_network() => AssertUsed("b c", Cluster(),
        new ReachabilityTable { BrokenPaths = ImmutableDictionary<NodePath, PathState>.Empty.Add(new(NodeB, true), PathState.Down) });

    [Fact]
    public void Connections_to_an_avoided_backend_have_no_deadline()
    {
        var server = VipPlanner.Plan(Input(Cluster(), Paths((NodeB, PathState.Down)))).Networks[0].Services[0].RealServers[0];

        Assert.Equal(("b", 0, false), (server.EndpointId, server.Weight, server.Drains));
    }

    [Theory]
    [InlineData(Healthy, null, "b c")]
    [InlineData(Healthy, false, "c")]
    [InlineData(Recovering, false, "c")]
    [InlineData(Unhealthy, null, "c")]
    [InlineData(Unhealthy, true, "b c")]
    [InlineData(Unreachable, true, "b c")]
    [InlineData(Starting, true, "b c")]
    [InlineData(Starting, false, "c")]
    [InlineData(Draining, true, "c")]
    public void Without_a_manager_the_check_of_a_backends_own_node_decides(EndpointState stored, bool? passing, string used) =>
        AssertUsed(used, Cluster(stored), Asked(Cluster(stored), ofB: Cluster(stored), passing));

    [Fact]
    public void A_drain_that_the_backends_node_has_missed_still_holds() =>
        AssertUsed("c", Cluster(Draining), Asked(Cluster(Draining), ofB: Cluster(), passing: true));

    [Fact]
    public void An_exited_container_leaves_and_its_successor_at_the_same_address_returns()
    {
        AssertUsed("c", Cluster(), Asked(Cluster(), ofB: With([]), passing: null));
        AssertUsed("b c", Cluster(), Asked(Cluster(), ofB: With([Endpoint("restarted", NodeB, 11)]), passing: null));
    }

    private static Snapshot Cluster(EndpointState b = Healthy, EndpointState c = Healthy) => Snapshot.From(
        With([Own(NodeA, 2), Endpoint("b", NodeB, 11, b), Endpoint("c", NodeC, 12, c)]).ToContract() with
        {
            Nodes = [Node(NodeA, "a", "192.0.2.1"), Node(NodeB, "b", "192.0.2.2"), Node(NodeC, "c", "192.0.2.3")],
        });

    private static ReachabilityTable Paths(params (string Node, PathState State)[] paths) => new()
    {
        BrokenPaths = paths.ToImmutableDictionary(path => new NodePath(path.Node, Encrypted: false), path => path.State),
    };

    private static ReachabilityTable Asked(Snapshot own, Snapshot ofB, bool? passing) => new()
    {
        BackendStates = BackendStates.Differences(own, NodeB, BackendStates.OfNode(ofB, NodeB, _ => passing)).ToImmutableDictionary(),
    };

    private static PlanInput Input(Snapshot snapshot, ReachabilityTable table) =>
        InputOf(snapshot) with { Node = InputOf(snapshot).Node with { Reachability = table } };

    private static void AssertUsed(string expected, Snapshot snapshot, ReachabilityTable table)
    {
        var (input, names) = (Input(snapshot, table), new DnsPlanner());
        // A planner that has seen the same registry without the table must not keep its plan.
        names.Plan(InputOf(snapshot));

        Assert.Equal(expected.Split(' '), VipPlanner.Plan(input).Networks[0].Services[0].RealServers
            .Where(server => server.Weight > 0).Select(server => server.EndpointId));
        Assert.Equal(expected.Split(' '), names.Plan(input).Networks[0].Services[0].Endpoints
            .Where(endpoint => endpoint.State == DnsEndpointState.Healthy).Select(endpoint => endpoint.Id));
        Assert.Equal(expected.Split(' '), new ConsulCatalog(snapshot) { Reachability = table }.Instances("web", [], onlyPassing: true)
            .Select(entry => entry.Service.ID));
    }
}
