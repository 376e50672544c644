using System.Net;
using static OverlayNet.Daemon.Runtimes.Docker.DefaultRouteKeeper;

namespace OverlayNet.UnitTests.Daemon.Runtimes;

public sealed class DefaultRouteKeeperTests
{
    private static readonly Candidate Edge = Network("edge", 1, overlay: true), Apps = Network("apps", 2, overlay: false);
    private static readonly Candidate Bridge = Network("bridge", 3, overlay: false);

    [Fact]
    public void A_new_bridge_gives_the_route_back_only_to_an_overlay_network_that_had_it()
    {
        Assert.Same(Edge, Holder([Edge, Bridge], Bridge, []));
        Assert.Null(Holder([Edge, Bridge, Apps], Apps, []));
        Assert.Same(Edge, Holder([Edge, Bridge, Apps], Apps, Edge.Gateways));
        // A resync has deleted our route before the event was handled.
        Assert.Same(Edge, Holder([Edge, Bridge with { WasDisplaced = true }, Apps], Apps, []));
        // With -p, docker_gwbridge had the route.
        Assert.Null(Holder([Edge with { IsKnownToDocker = false }, Bridge], Bridge, []));
    }

    [Fact]
    public void Only_a_higher_priority_moves_the_route_to_the_new_network()
    {
        var (preferred, preferredBridge) = (Edge with { Priority = 1 }, Bridge with { Priority = 1 });

        Assert.Null(Holder([Edge, Bridge], Edge, []));
        Assert.Same(preferred, Holder([preferred, Bridge], preferred, []));
        Assert.Null(Holder([Edge, preferredBridge], preferredBridge, Edge.Gateways));
        var @internal = preferred with { Gateways = [] };
        Assert.Null(Holder([@internal, Bridge], @internal, []));
    }

    [Fact]
    public void After_a_disconnect_the_route_stays_where_it_was()
    {
        Assert.Same(Edge, Holder([Edge, Bridge], null, Edge.Gateways));
        Assert.Null(Holder([Edge, Bridge], null, []));
    }

    [Fact]
    public void The_IPv6_route_of_a_later_network_does_not_take_the_IPv4_route()
    {
        var gateway6 = IPAddress.Parse("fd00:4::1");
        var dualStack = new Candidate("both", "both", 0, [IPAddress.Parse("10.4.0.1"), gateway6], IsOverlay: true, IsKnownToDocker: false);

        Assert.Equal([gateway6], Gateways([Edge, dualStack], null, [gateway6]));
        Assert.Equal([gateway6], Gateways([Bridge, dualStack], null, [gateway6]));
        Assert.Equal([Edge.Gateways[0], gateway6], Gateways([Edge, dualStack, Bridge], Bridge, [gateway6]));
    }

    private static Candidate Network(string name, byte subnet, bool overlay) =>
        new(name, name, 0, [new IPAddress([10, subnet, 0, 1])], overlay, IsKnownToDocker: true);
}
