using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Planners;

/// <summary>Every node answers published ports, whatever runs there.</summary>
public class IngressPlanTests
{
    private static readonly Endpoint[] OnB = [Own(NodeB, 2), Endpoint("e1", NodeB, 11)];
    private static readonly Service Published = Service() with
    {
        Ports = [new ServicePort { Port = 80, Target = 8080, Published = 18080 }]
    };

    [Fact]
    public void A_node_without_a_container_leads_connections_to_the_node_that_has_one()
    {
        var snapshot = Snapshot(OnB, Published, NodeA, NodeB);
        var nodes = IngressNodes.Of(snapshot);
        var overlay = Assert.Single(OverlayPlanner.Plan(InputOf(snapshot, NodeA)).Networks);
        Assert.Null(overlay.Node);
        Assert.False(overlay.HostAccess);
        Assert.Equal((nodes[NodeA].Address4, nodes[NodeA].Mac), (overlay.Ingress!.Address4, overlay.Ingress.Mac));
        Assert.Equal(["02:00:00:00:00:0b", nodes[NodeB].Mac.ToString()], overlay.Remotes.Select(remote => remote.Mac.ToString()));
        Assert.Equal((nodes[NodeB].Address4, nodes[NodeB].Address6), (overlay.Remotes[0].By4, overlay.Remotes[0].By6));

        var vip = Assert.Single(VipPlanner.Plan(InputOf(snapshot, NodeA, DateTimeOffset.UnixEpoch)).Networks);
        Assert.True(vip.IngressOnly);
        Assert.Equal("e1", Assert.Single(Assert.Single(vip.Services).RealServers).EndpointId);

        // The node with the container knows the way back.
        var back = Assert.Single(OverlayPlanner.Plan(InputOf(snapshot, NodeB)).Networks);
        Assert.Equal([nodes[NodeA].Address4, nodes[NodeA].Address6], Assert.Single(back.Remotes).Addresses);
    }

    /// <summary>A daemon of an earlier release knows no way back to a node without an address in the subnet.</summary>
    [Fact]
    public void Nothing_is_led_to_nodes_that_do_not_say_that_they_take_it()
    {
        var snapshot = Snapshot([Own(NodeA, 3), Endpoint("e2", NodeA, 12), .. OnB], Published, NodeA);
        var overlay = Assert.Single(OverlayPlanner.Plan(InputOf(snapshot, NodeA)).Networks);
        Assert.All(overlay.Remotes, remote => Assert.Null(remote.By4));
        Assert.Equal(
            2, Assert.Single(VipPlanner.Plan(InputOf(snapshot, NodeA, DateTimeOffset.UnixEpoch)).Networks[0].Services).RealServers.Count);

        snapshot = Snapshot(OnB, Published, NodeA);
        Assert.Empty(Assert.Single(VipPlanner.Plan(InputOf(snapshot, NodeA, DateTimeOffset.UnixEpoch)).Networks[0].Services).RealServers);
        Assert.Empty(OverlayPlanner.Plan(InputOf(Snapshot(OnB, Published, NodeB), NodeA)).Networks);
    }

    [Fact]
    public void Networks_that_publish_nothing_on_every_node_are_built_where_their_containers_are()
    {
        Assert.Empty(Plan(Service()));
        Assert.Empty(Plan(Published with { PublishPolicy = PublishPolicy.Local }));
        Assert.Empty(Plan(Published with { Ports = [Published.Ports[0] with { Mode = PublishMode.Host }] }));
        Assert.Single(Plan(Published));

        static IEnumerable<OverlayNet.Overlay.OverlayNetwork> Plan(Service service) =>
            OverlayPlanner.Plan(InputOf(Snapshot(OnB, service, NodeA, NodeB), NodeA)).Networks;
    }

    [Fact]
    public void Nodes_have_addresses_of_their_own_that_do_not_depend_on_who_takes_part()
    {
        var both = IngressNodes.Of(Snapshot([], Published, NodeA, NodeB));
        Assert.Equal(both[NodeB], IngressNodes.Of(Snapshot([], Published, NodeB))[NodeB]);
        Assert.NotEqual(both[NodeA].Address4, both[NodeB].Address4);
        Assert.All(both.Values, node => Assert.True(IPNetwork.Parse("240.0.0.0/4").Contains(node.Address4)));
    }

    private static Snapshot Snapshot(Endpoint[] endpoints, Service service, params string[] ingress) =>
        With(endpoints, services: [service]).Apply(new WatchMessage
        {
            Revision = 8,
            Changes =
                [.. ingress.Select(
                    id => new RegistryChange {
                        Node = Node(id, id[..1], id == NodeA ? "192.0.2.1" : "192.0.2.2") with { Features = [IngressNodes.Feature] } })],
        });
}
