using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using static OverlayNet.Kernel.NetworkPrefix;

namespace OverlayNet.Overlay;

/// <summary>
/// Policy routing that makes a container's networks independent of its one default route. Each link of a network that is not internal
/// has a table with a default route, and rules that lead there:
/// <code>
/// 32699: from ADDRESS to SUBNET lookup TABLE             for each subnet of another network, where a published port's client may be,
///                                                        and for the peers' range if several links lead there
/// 32700: from all lookup main suppress_prefixlength 0    specific routes come first
/// 32701: from ADDRESS lookup TABLE                       a connection stays on the network whose address it uses
/// 32766: from all lookup main                            (the kernel's rule)
/// 32800: from all lookup TABLE                           without a default route, the network attached first takes over
/// </code>
/// The kernel keeps rules of equal priority in the order in which they were added, and drops a table's route with its link, so the
/// takeover needs no daemon. All state is in the container. The instance methods only plan.
/// </summary>
/// <param name="routes">The container's routes in all tables.</param>
/// <param name="links">The container's links; asked only if it has routes on several.</param>
/// <param name="rules">The container's rules, in the kernel's order.</param>
internal sealed class ContainerEgress(IReadOnlyList<Route> routes, Lazy<List<Link>> links, IReadOnlyList<RoutingRule> rules)
{
    // After the rules of VPN clients, which choose lower numbers or let the kernel do so.
    private const uint SubnetPriority = 32699, SpecificPriority = 32700, SourcePriority = 32701, FallbackPriority = 32800;

    // The link's index is added.
    private const uint TableBase = 0x6f760000;

    // Of our default route in the main table. A runtime's own bridge has a lower one, whichever network is set up first, because the
    // ports that the runtime publishes answer only through that bridge. Docker also refuses to add a route beside one of equal metric.
    private const uint Metric = 0x6f76;

    // Marks our rules (FRA_PROTOCOL).
    private const byte Protocol = 0x6f;
    private static readonly AddressFamily[] Families = [AddressFamily.InterNetwork, AddressFamily.InterNetworkV6];

    /// <summary>Of the default routes that we have added to the main table.</summary>
    internal List<IPAddress> OwnGateways => [.. Families.SelectMany(family => Defaults(family, Route.MainTable))
        .Where(route => route.Metric == Metric).Select(route => route.Gateway).OfType<IPAddress>()];

    /// <summary>Of the links from which <see cref="MoveTo"/> has taken the default route.</summary>
    internal List<IPAddress> DisplacedGateways => [.. routes
        .Where(route => route.Metric == Metric && route.Table == TableOf(route.Interface))
        .Select(route => route.Gateway).OfType<IPAddress>()];

    internal IReadOnlyList<Route> Routes => routes;

    /// <param name="socket">In the container's namespace.</param>
    /// <exception cref="KernelException">The kernel refused.</exception>
    internal static ContainerEgress Read(NetlinkSocket socket) =>
        new(new RouteRoutes(socket).Dump(), new(() => new RouteLinks(socket).Dump()), new RouteRules(socket).Dump());

    /// <summary>After a link has left a container: removes its rules, and gives its default route to the next network.</summary>
    /// <exception cref="KernelException">The container's routes cannot be read.</exception>
    internal static void Release(NetworkNamespace container)
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, container);
        var egress = Read(socket);
        // The runtime may be changing the same routes. What fails is tried again when the container's other networks are compared.
        foreach (var request in egress.DefaultRoutes(0, []).Concat(egress.ForOtherLinks(0, [])))
            request.TrySend(socket);
    }

    /// <summary>Sends <see cref="ForOtherLinks"/>. What fails is tried again at the next comparison.</summary>
    /// <param name="isStale">Routes or rules have changed since they were read.</param>
    internal void FollowOtherLinks(NetlinkSocket socket, int link, IReadOnlyList<Uplink> uplinks, bool isStale)
    {
        foreach (var request in (isStale ? Read(socket) : this).ForOtherLinks(link, uplinks))
            request.TrySend(socket);
    }

    /// <summary>Adds what is missing of one link's table and rules.</summary>
    /// <param name="link">Index of the container's end.</param>
    /// <param name="uplinks">For each address family in which the link leads outside.</param>
    internal IEnumerable<RouteRequest> Missing(int link, IReadOnlyList<Uplink> uplinks)
    {
        foreach (var (address, gateway) in uplinks)
        {
            var family = address.AddressFamily;
            // A container that has chosen another router on this network, such as a VPN gateway, keeps using it.
            var chosen = Defaults(family, Route.MainTable).MinBy(route => route.Metric ?? 0);
            var wanted = DefaultRoute(link, chosen?.Interface == link ? chosen.Gateway ?? gateway : gateway, TableOf(link));
            if (!Defaults(family, wanted.Table).Any(route => Equals(route.Gateway, wanted.Gateway)))
                yield return RouteRoutes.Replacing(wanted);
            foreach (var rule in RulesOf(link, address).Except(rules))
                yield return RouteRules.Adding(rule);
        }
    }

    /// <summary>Adds a default route to the main table where it has none, through the network that was attached first.</summary>
    /// <inheritdoc cref="Missing"/>
    internal IEnumerable<RouteRequest> DefaultRoutes(int link, IReadOnlyList<Uplink> uplinks)
    {
        foreach (var family in Families.Where(family => !Defaults(family, Route.MainTable).Any()))
        {
            var own = uplinks.Where(uplink => uplink.Address.AddressFamily == family)
                .Select(uplink => DefaultRoute(link, uplink.Gateway, Route.MainTable));
            var first = rules.Where(rule => rule.Family == family && rule is { Protocol: Protocol, Priority: FallbackPriority })
                .SelectMany(rule => rule.Table == TableOf(link) ? own : Defaults(family, rule.Table)).Concat(own).FirstOrDefault();
            if (first?.Gateway is { } gateway)
                yield return RouteRoutes.Replacing(DefaultRoute(first.Interface, gateway, Route.MainTable) with { Metric = Metric });
        }
    }

    /// <summary>
    /// Follows the container's other links, which come and go without anything being damaged: updates the rules for their subnets, and
    /// deletes the rules of those that have gone, and our default route where the container has a better one.
    /// </summary>
    /// <inheritdoc cref="Missing"/>
    private IEnumerable<RouteRequest> ForOtherLinks(int link, IReadOnlyList<Uplink> uplinks)
    {
        var ours = rules.Where(rule => rule.Protocol == Protocol).ToList();
        var kept = ours.Where(rule => rule.Priority is SourcePriority or FallbackPriority && rule.Table != TableOf(link)
            && Defaults(rule.Family, rule.Table).Any()).Concat(uplinks.SelectMany(uplink => RulesOf(link, uplink.Address))).ToHashSet();
        List<RoutingRule> subnets =
        [
            .. from rule in kept
               where rule.Source is not null
               let own = (Link: (int)(rule.Table - TableBase), Address: rule.Source!.Value.BaseAddress)
               from subnet in OtherSubnets(own.Link, own.Address).Concat(SharedPeerRanges(own.Link, own.Address))
               select rule with { Priority = SubnetPriority, Destination = subnet },
        ];
        foreach (var rule in subnets.Except(ours))
            yield return RouteRules.Adding(rule);
        foreach (var rule in ours.Except(subnets).Except(kept))
        {
            if (rule.Priority != SpecificPriority || !kept.Any(other => other.Family == rule.Family))
                yield return RouteRules.Deleting(rule);
        }
        foreach (var defaults in Families.Select(family => Defaults(family, Route.MainTable).ToList()))
        {
            if (defaults.Find(route => route.Metric == Metric) is { } own
                && defaults.Exists(route => (route.Metric ?? 0) < Metric && !WasDisplaced(route)))
                yield return RouteRoutes.Deleting(own);
        }
    }

    /// <summary>Replaces the main table's default route. The link that had it gets a table and rules like ours.</summary>
    /// <param name="displaced">Nothing changes if there is a default route through any other gateway.</param>
    /// <param name="addresses">The container's.</param>
    internal List<RouteRequest> MoveTo(IPAddress gateway, IReadOnlyCollection<IPAddress> displaced, IReadOnlyList<LinkAddress> addresses)
    {
        var defaults = Defaults(gateway.AddressFamily, Route.MainTable).ToList();
        var others = defaults.FindAll(route => !gateway.Equals(route.Gateway));
        if (others.Count == 0 || !others.TrueForAll(route => displaced.Contains(route.Gateway)) || Facing(gateway) is not { } target)
            return [];
        List<RouteRequest> requests = [];
        foreach (var route in others.Where(route => route.Metric != Metric))
        {
            if (Facing(route.Gateway!) is { } source)
                requests.AddRange(Missing(route.Interface, [new Uplink(source.Address, route.Gateway!)]));
            var mark = DefaultRoute(route.Interface, route.Gateway!, TableOf(route.Interface)) with { Metric = Metric };
            requests.AddRange([RouteRoutes.Replacing(mark), RouteRoutes.Deleting(route)]);
        }
        requests.Add(RouteRoutes.Replacing(DefaultRoute(target.Interface, gateway, Route.MainTable) with { Metric = Metric }));
        return requests;

        LinkAddress? Facing(IPAddress router) =>
            addresses.FirstOrDefault(address => NetworkPrefix.Containing(address.Address, address.PrefixLength).Contains(router));
    }

    /// <summary>
    /// <see cref="MoveTo"/> has taken the default route from this link before. Docker restores it after a disconnect, and until the next
    /// move only our own route shows which network had it.
    /// </summary>
    private bool WasDisplaced(Route route) =>
        Defaults(route.Destination.BaseAddress.AddressFamily, TableOf(route.Interface)).Any(one => one.Metric == Metric);

    private static uint TableOf(int link) => TableBase + (uint)link;

    private static Route DefaultRoute(int link, IPAddress gateway, uint table) =>
        new() { Destination = NetworkPrefix.Containing(gateway, 0), Gateway = gateway, Interface = link, Table = table };

    private static RoutingRule SourceRule(int link, IPAddress address) => new()
    {
        Family = address.AddressFamily,
        Priority = SourcePriority,
        Source = Only(address),
        Table = TableOf(link),
        Protocol = Protocol,
    };

    private static RoutingRule[] RulesOf(int link, IPAddress address)
    {
        var source = SourceRule(link, address);
        return
        [
            source with { Priority = SpecificPriority, Source = null, Table = Route.MainTable, SuppressPrefixLength = 0 },
            source,
            source with { Priority = FallbackPriority, Source = null },
        ];
    }

    /// <summary>Not those of tunnels and bridges that the container runs itself: their hosts reach all its addresses directly.</summary>
    private IEnumerable<IPNetwork> OtherSubnets(int link, IPAddress address) => routes
        .Where(route => route is { Table: Route.MainTable, Type: RouteType.Unicast, Gateway: null, Destination.PrefixLength: > 0 }
            && route.Interface != link && route.Destination.BaseAddress is { IsIPv6LinkLocal: false } subnet
            && subnet.AddressFamily == address.AddressFamily && !route.Destination.Contains(address)
            && links.Value.Exists(other => other.Index == route.Interface && other.Kind is "veth" or "macvlan" or "ipvlan"))
        .Select(route => route.Destination);

    /// <summary>Two networks may import one service. A connection to a VIP has its network's address, and must use that link.</summary>
    private IEnumerable<IPNetwork> SharedPeerRanges(int link, IPAddress address) =>
        from range in PeerLink.Ranges
        where range.BaseAddress.AddressFamily == address.AddressFamily
        let users = routes.Where(route => route.Table == Route.MainTable && range.Contains(route.Destination.BaseAddress))
            .Select(route => route.Interface).ToHashSet()
        where users.Count > 1 && users.Contains(link)
        select range;

    private IEnumerable<Route> Defaults(AddressFamily family, uint table) => routes.Where(route =>
        route.Table == table && route.Destination.PrefixLength == 0 && route.Destination.BaseAddress.AddressFamily == family);

    /// <summary>A container's address on a network that is not internal, and that network's gateway.</summary>
    internal readonly record struct Uplink(IPAddress Address, IPAddress Gateway);
}
