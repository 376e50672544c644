using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Daemon.FloatingVips;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Vrrp;
using Route = OverlayNet.Kernel.Netlink.Route;

namespace OverlayNet.Daemon.Reachability;

internal enum SegmentProbeKind
{
    /// <summary>ARP or neighbour discovery, which any reply answers.</summary>
    Neighbour,

    /// <summary>The same for an address that this node holds, which only another machine's reply answers.</summary>
    Conflict,
    Echo,
}

/// <summary>A probe on the network of a floating VIP's clients.</summary>
/// <param name="HolderId">For a floating VIP's own address: results that were about another holder no longer count.</param>
internal sealed record SegmentProbe(SegmentProbeKind Kind, string Interface, IPAddress Source, IPAddress Target, string? HolderId = null);

/// <summary>The probes of one floating VIP from one of its members.</summary>
/// <param name="Addresses">For the floating VIP's own addresses.</param>
/// <param name="Holder">A ping of the holder's own address, which tells a firewall that drops all pings from a fault.</param>
internal sealed record SegmentProbes(
    FloatingVip Vip, List<SegmentProbe> Gateways, List<SegmentProbe> Members, List<SegmentProbe> Addresses, SegmentProbe? Holder)
{
    private const int MaxMembers = 4;

    /// <summary>
    /// On the holder: pings of the gateway from a floating address and from the node's own. Clients behind the gateway depend on its
    /// neighbour entry, which no other probe uses.
    /// </summary>
    public List<(SegmentProbe Floating, SegmentProbe Own)> GatewayPings { get; init; } = [];

    /// <param name="vip">With the interface that it has on this node.</param>
    /// <param name="holder">Null: none, or none that is known.</param>
    public static SegmentProbes Of(Snapshot snapshot, string nodeId, FloatingVip vip, FloatingVipPlan plan, Node? holder, HostView host,
        IReadOnlyList<Route> gatewayRoutes)
    {
        if (host.Link(vip.Interface) is not { Mac.Value: not 0 } link || link.Flags.HasFlag(LinkFlags.NoArp))
            return new(vip, [], [], [], null);
        var own = host.Addresses.Where(address => address.Interface == link.Index && !VrrpInterface.IsVirtual(address)
            && !address.Flags.HasFlag(AddressFlags.Tentative) && !snapshot.VipsAt(address.Address).Any()).ToList();
        var routes = gatewayRoutes.Where(route => route.Interface == link.Index && !snapshot.VipsAt(route.Gateway!).Any());
        // The default routes' gateways, if there are any.
        var gateways = routes.GroupBy(route => route.Destination.PrefixLength == 0, route => route.Gateway!).MaxBy(same => same.Key);
        var members =
            from node in plan.Peers.Where(id => id != nodeId).Select(snapshot.Nodes.GetValueOrDefault).OfType<Node>()
            orderby node.State != NodeState.Ready, node.Id
            from source in (node.VrrpSources ?? []).Where(source => IsOnLink(source.Address)
                && source.Interface == snapshot.Vips.GetValueOrDefault(vip.Id, vip).InterfaceOn(node)).Take(1)
            select source.Address;

        // A takeover program moves the address in a provider's router, where the link knows nothing of it.
        var addresses = holder is null || vip.OnTakeover is not null ? []
            : vip.AllAddresses.Select(text => VirtualAddress.Parse(text).Address).Where(IsOnLink).ToList();
        var isHolder = holder?.Id == nodeId;
        var pinged = isHolder || vip.NoAccept ? [] : addresses.FindAll(address => !address.IsIPv6LinkLocal);
        return new(vip, Probes(SegmentProbeKind.Neighbour, gateways?.Distinct().Take(MaxMembers) ?? []),
            Probes(SegmentProbeKind.Neighbour, members.Take(MaxMembers)),
            [
                .. Probes(isHolder ? SegmentProbeKind.Conflict : SegmentProbeKind.Neighbour, addresses, holder?.Id),
                .. Probes(SegmentProbeKind.Echo, pinged, holder?.Id),
            ],
            pinged.Count == 0 ? null : new(SegmentProbeKind.Echo, "", Any(holder!.Address), holder.Address, holder.Id))
        {
            GatewayPings =
            [
                .. from address in isHolder && !vip.NoAccept ? addresses : []
                   from source in own.Where(one => IsInSubnet(one, address) && !address.IsIPv6LinkLocal).Take(1)
                   from gateway in (gateways ?? Enumerable.Empty<IPAddress>()).Where(one => IsInSubnet(source, one)).Take(1)
                   select (new SegmentProbe(SegmentProbeKind.Echo, "", address, gateway),
                       new SegmentProbe(SegmentProbeKind.Echo, "", source.Address, gateway)),
            ],
        };

        bool IsOnLink(IPAddress target) => own.Exists(address => IsInSubnet(address, target));

        List<SegmentProbe> Probes(SegmentProbeKind kind, IEnumerable<IPAddress> targets, string? holderId = null) =>
        [
            .. from target in targets
               from source in own.Where(address => address.Address.AddressFamily == target.AddressFamily)
                   .OrderByDescending(address => IsInSubnet(address, target)).Take(1)
               select new SegmentProbe(kind, vip.Interface, source.Address, target, holderId),
        ];
    }

    /// <summary>Only a probe that failed after it had worked shows a fault, unless the link is known to carry such probes.</summary>
    public bool IsUnanswered(Func<SegmentProbe, ProbeHistory> results) => Reaches(Gateways, results) != false && Addresses.Exists(
        probe => results(probe) is { IsUp: false } history && probe.Kind switch
        {
            SegmentProbeKind.Neighbour => history.WasEverAnswered || Members.Exists(member => results(member).IsAnswering),
            SegmentProbeKind.Echo => history.WasEverAnswered && results(Holder!).IsAnswering,
            _ => false,
        });

    public bool IsIgnoredByGateway(Func<SegmentProbe, ProbeHistory> results) =>
        GatewayPings.Exists(ping => !results(ping.Floating).IsUp && results(ping.Own).IsAnswering);

    /// <returns>Null: there is nobody to ask, or no result yet.</returns>
    public static bool? Reaches(List<SegmentProbe> any, Func<SegmentProbe, ProbeHistory> results) =>
        any.Exists(probe => results(probe).IsAnswering) ? true
        : any.Count > 0 && any.TrueForAll(probe => !results(probe).IsUp) ? false
        : null;

    private static bool IsInSubnet(LinkAddress own, IPAddress target) =>
        NetworkPrefix.Containing(own.Address, own.PrefixLength).Contains(target);

    private static IPAddress Any(IPAddress like) => like.AddressFamily == AddressFamily.InterNetworkV6 ? IPAddress.IPv6Any : IPAddress.Any;
}
