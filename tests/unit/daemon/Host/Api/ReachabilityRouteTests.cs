using OverlayNet.Contracts;
using OverlayNet.Daemon.Api;
using OverlayNet.Daemon.Registry;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Api;

public sealed class ReachabilityRouteTests
{
    private static readonly Network Plain = Network(), Encrypted = Network("secretsecret", "secret", 4098) with { Encrypted = true };

    private static readonly Snapshot Cluster = Snapshot.From(With([], [Plain, Encrypted]).ToContract() with
    {
        Nodes = [Node(NodeB, "b", "192.0.2.2"), Node(NodeA, "a", "192.0.2.1"), Node("w", "w", "192.0.2.3") with { Witness = true }],
    });

    [Fact]
    public void A_row_has_each_broken_tunnel_to_a_node_that_still_exists()
    {
        var (vxlan, wireguard) = (NodeObservations.PathTo(NodeB, Plain), NodeObservations.PathTo(NodeB, Encrypted));

        var rows = ReachabilityRoute.Rows(Cluster, new LiveNodes(new Dictionary<string, NodeObservations?>
        {
            [NodeA] = new() { BrokenPaths = [wireguard, NodeObservations.PathTo("removed", Plain), vxlan], SmallPacketPaths = [wireguard] },
            [NodeB] = new(),
        }));

        Assert.Equal([("a", true), ("b", true)], rows.Select(row => (row.Node, row.Reports)));
        Assert.Equal([new("b", false, PathState.Down), new BrokenPath("b", true, PathState.SmallPackets)], rows[0].BrokenPaths);
        Assert.Empty(rows[1].BrokenPaths);
    }

    [Theory]
    [InlineData("no heartbeats")]
    [InlineData("earlier release")]
    [InlineData("starting")]
    [InlineData("manager cannot tell")]
    public void A_node_of_which_nothing_is_known_does_not_report(string why)
    {
        var heard = new Dictionary<string, NodeObservations?>();
        if (why != "no heartbeats")
            heard[NodeA] = why == "starting" ? new() { Starting = true } : null;

        var rows = ReachabilityRoute.Rows(Cluster, why == "manager cannot tell" ? null : new LiveNodes(heard));

        Assert.Equal([("a", false), ("b", false)], rows.Select(row => (row.Node, row.Reports)));
    }
}
