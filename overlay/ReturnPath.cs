using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using static OverlayNet.Overlay.RuleParts;

namespace OverlayNet.Overlay;

/// <summary>
/// Returns a backend's replies to the node that its client entered by, when that node has kept the client's address. The request's source
/// MAC contains that node's number, and the reply gets it as its destination MAC, so nothing here grows with the cluster:
/// <code>
/// request on pub0    conntrack zone = the number's low 16 bits, because a client may use one source port towards two nodes
///                    connection mark = FLAG | number
/// reply              packet mark = connection mark, whose FLAG routes it to a placeholder next hop on pub0
/// reply on pub0p     destination MAC = that of the node with this number
/// </code>
/// It is in place whether or not a service asks for it, so that no connection depends on the order in which nodes learn of the option.
/// </summary>
public static class ReturnPath
{
    // The balancers' marks are small, or begin with 0x56, or have the highest bit.
    private const uint Flag = 0x68000000, NumberMask = 0x07ffffff, RoutingTable = 0x6f77, Priority = 90;
    private const int Number = 2, NumberLength = 4;
    private const string Requests = "requests";

    /// <summary>How the MACs of all nodes' ingress links begin.</summary>
    internal static byte[] MacPrefix => Key(PlaceholderMac)[..Number];
    private static readonly NfTable Marks = new(NfFamily.Inet, "overlaynet-return"), Frames = new(NfFamily.Netdev, "overlaynet-return");

    // They have the one number that no node gets.
    private static readonly MacAddress PlaceholderMac = MacAddress.Parse("0e:6f:07:ff:ff:ff");
    private static readonly IPAddress Placeholder4 = IPAddress.Parse("247.255.255.255"),
        Placeholder6 = IPAddress.Parse("fd6f:7665:726c:6e6f::7ff:ffff");

    /// <summary>Tries the rules that not every kernel has. Call it in a namespace that is thrown away.</summary>
    /// <exception cref="KernelException">The kernel refused.</exception>
    public static void Probe(NfTables kernel) => new OwnedTable(Marks).With(new NfChain(Requests), Rule("zone", SetZone)).Replace(kernel);

    internal static void Apply(Reconciliation report, OverlayNetwork network, NfTables kernel)
    {
        if (network.Ingress is null)
        {
            report.Remove(network.Name, kernel, Marks);
            report.Remove(network.Name, kernel, Frames);
            return;
        }
        report.Ensure(network.Name, kernel, FrameTable());
        report.Ensure(network.Name, kernel, MarkTable([.. new[] { network.Subnet4, network.Subnet6 }.OfType<IPNetwork>()]));
    }

    /// <summary>What to send so that marked replies are routed to the placeholder.</summary>
    /// <param name="link">Index of the link with this node's own ingress address.</param>
    internal static IEnumerable<RouteRequest> Difference(NodeEndpoint own, int link, IReadOnlyList<Route> routes,
        IReadOnlyList<RoutingRule> rules, IReadOnlyList<Neighbour> neighbours)
    {
        foreach (var family in new[] { own.Address4, own.Address6 }.OfType<IPAddress>().Select(address => address.AddressFamily))
        {
            var (next, any) = family == AddressFamily.InterNetwork ? (Placeholder4, IPAddress.Any) : (Placeholder6, IPAddress.IPv6Any);
            if (!neighbours.Any(one => one.Address.Equals(next) && one is { State: NeighbourState.Permanent } && one.Mac == PlaceholderMac))
                yield return RouteNeighbours.Replacing(new Neighbour(link, next, PlaceholderMac));
            if (!routes.Any(route => route.Table == RoutingTable && route.Interface == link && next.Equals(route.Gateway)))
                yield return RouteRoutes.Replacing(
                    new Route { Destination = new(any, 0), Gateway = next, Interface = link, OnLink = true, Table = RoutingTable });
            if (!rules.Any(rule => rule.Family == family && rule.Table == RoutingTable))
                yield return RouteRules.Adding(
                    new RoutingRule { Family = family, Priority = Priority, Mark = Flag, MarkMask = ~NumberMask, Table = RoutingTable });
        }
    }

    private static OwnedTable MarkTable(List<IPNetwork> subnets)
    {
        var reply = Rule("replies return to the client's entry node", e => e.Ct(NfCt.Mark, 0)
            .Bitwise(0, 0, BitConverter.GetBytes(~NumberMask), new byte[4]).Compare(NfCompare.Equal, 0, BitConverter.GetBytes(Flag))
            .Ct(NfCt.Direction, 0).Compare(NfCompare.Equal, 0, [1]).Ct(NfCt.Mark, 0).MetaSet(NfMeta.Mark, 0));
        return new OwnedTable(Marks)
            .With(NfChain.Base("zones", "filter", NfHook.PreRouting, NfPriority.Raw),
                Rule("from other nodes", e => e.MatchInputInterface(NetworkReconciler.IngressName).Verdict(NfVerdict.Goto(Requests))))
            .With(new NfChain(Requests), subnets.Select(subnet => Rule("a zone for each entry node", e => SetZone(FromClient(e, subnet)))))
            // A NAT chain sees only the first packet of a connection.
            .With(NfChain.Base("connections", "nat", NfHook.PreRouting, NfPriority.DestinationNat - 10), subnets.Select(subnet =>
                Rule("remember the entry node", e => SetMark(FromClient(e.MatchInputInterface(NetworkReconciler.IngressName), subnet)))))
            .With(NfChain.Base("replies", "filter", NfHook.PreRouting, NfPriority.Mangle), reply)
            .With(NfChain.Base("errors", "route", NfHook.Output, NfPriority.Mangle), reply);
    }

    private static OwnedTable FrameTable() => new OwnedTable(Frames).With(
        NfChain.Base("replies", "filter", NfHook.NetdevIngress, NfPriority.Filter) with { Devices = [NetworkReconciler.IngressPortName] },
        Rule("to the client's entry node", e => e.Payload(NfPayloadBase.LinkLayer, 0, MacAddress.Length, 0)
            .Compare(NfCompare.Equal, 0, Key(PlaceholderMac).AsSpan(0, MacAddress.Length))
            .Meta(NfMeta.Mark, 0).Bitwise(0, 0, BitConverter.GetBytes(NumberMask), new byte[4]).HostToNetwork(0, 0, NumberLength, 4)
            .PayloadSet(NfPayloadBase.LinkLayer, Number, NumberLength, 0, checksumOffset: null, pseudoHeader: false)
            // VXLAN would route the outer packet by the mark.
            .Immediate(0, new byte[4]).MetaSet(NfMeta.Mark, 0)));

    /// <summary>Packets for a container that a node has passed on without translating their source.</summary>
    private static NfExpressions FromClient(NfExpressions e, IPNetwork subnet) => e.To(subnet)
        .MatchSource(IngressRoutes.NodesOf(subnet.BaseAddress), inverted: true)
        .Payload(NfPayloadBase.LinkLayer, SourceMac, Number, 0).Compare(NfCompare.Equal, 0, MacPrefix);

    /// <summary>Replies have no zone, so the kernel changes the source port of the second of two equal connections.</summary>
    private static NfExpressions SetZone(NfExpressions e) =>
        e.Payload(NfPayloadBase.LinkLayer, SourceMac + Number + 2, 2, 0).CtSet(NfCt.Zone, 0, reply: false);

    private static NfExpressions SetMark(NfExpressions e) => e.Payload(NfPayloadBase.LinkLayer, SourceMac + Number, NumberLength, 0)
        .NetworkToHost(0, 0, NumberLength, 4).Bitwise(0, 0, BitConverter.GetBytes(NumberMask), BitConverter.GetBytes(Flag))
        .CtSet(NfCt.Mark, 0);
}
