using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using static OverlayNet.Overlay.RuleParts;

namespace OverlayNet.Overlay;

/// <summary>
/// On a host with several uplinks, makes the replies of published ports leave by the one that the request came in on. Replies are routed
/// while they still have a transit address, so the operator's source rules miss them. A connection mark remembers the uplink instead,
/// and selects a routing table with that uplink's default route.
/// </summary>
internal sealed class ReplyRoutes
{
    // A mark is also the number of its table: this base plus the index of the uplink.
    private const uint Base = 0x6f000000, Mask = 0xff000000, Priority = 90, LocalTable = 255;
    private readonly List<Route> _present;
    private readonly List<(Route Default, string Link)> _uplinks;

    /// <param name="isWanted">The node has links to networks.</param>
    internal ReplyRoutes(NetlinkSocket socket, bool isWanted)
    {
        var defaults = new RouteRoutes(socket).Defaults();
        var links = new RouteLinks(socket);
        _present = defaults.FindAll(route => IsOurs(route.Table));
        _uplinks =
        [
            .. from route in defaults.OrderBy(route => route.Table != RouteTable.Main).ThenBy(route => route.Metric)
               where isWanted && !IsOurs(route.Table) && route is { Type: RouteType.Unicast, Interface: > 0, Table: not LocalTable }
               group route by route.Destination into family
               let each = family.DistinctBy(route => route.Interface).ToList()
               where each.Count > 1
               from route in each
               let link = links.Get(route.Interface)
               where link is not null
               select (new Route
               {
                   Destination = route.Destination,
                   Gateway = route.Gateway,
                   Interface = route.Interface,
                   OnLink = route.OnLink,
                   Table = Base + (uint)route.Interface,
               }, link.Name),
        ];
    }

    /// <summary>The host's table with the chain that marks packets, if the host needs it.</summary>
    internal OwnedTable AddTo(OwnedTable table) => _uplinks.Count == 0 ? table : table.With(
        NfChain.Base("uplinks", "filter", NfHook.PreRouting, NfPriority.DestinationNat + 10),
        [
            // A connection that the operator has marked follows the operator's own rules.
            .. _uplinks.Select(uplink => Rule("remember the uplink", e => e.MatchInputInterface(uplink.Link)
                .To(uplink.Default.Destination.BaseAddress.IsIPv6() ? TransitAddresses.Range6 : TransitAddresses.Range4).Translated()
                .Ct(NfCt.Mark, 0).Compare(NfCompare.Equal, 0, new byte[4])
                .Immediate(0, BitConverter.GetBytes(uplink.Default.Table)).CtSet(NfCt.Mark, 0))),
            // In both directions, for the reverse path filter.
            Rule("route by the uplink", e => e.Ct(NfCt.Mark, 0).Bitwise(0, 0, BitConverter.GetBytes(Mask), new byte[4])
                .Compare(NfCompare.Equal, 0, BitConverter.GetBytes(Base)).Ct(NfCt.Mark, 0).MetaSet(NfMeta.Mark, 0)),
        ]);

    /// <summary>A strict reverse path filter has to see the mark, or it drops requests on all uplinks but one.</summary>
    internal List<(string Name, string Value)> Sysctls() => NamespaceSysctls.Different(
        from uplink in _uplinks
        where !uplink.Default.Destination.BaseAddress.IsIPv6()
            && new[] { "all", uplink.Link }.Select(link => Sysctl.Read($"net/ipv4/conf/{link}/rp_filter")).Max() == "1"
        select ($"net/ipv4/conf/{uplink.Link}/src_valid_mark", "1"));

    /// <summary>What to send so that the host has exactly the routes and rules that it needs.</summary>
    internal List<RouteRequest> Difference(NetlinkSocket socket)
    {
        var routes = _uplinks.ConvertAll(uplink => uplink.Default);
        var present = new RouteRules(socket).Dump()
            .FindAll(rule => rule is { Priority: Priority or Priority + 1, Mark: { } mark } && IsOurs(mark));
        var rules = routes.SelectMany(RulesOf).Distinct().ToList();
        return
        [
            .. routes.Where(route => !_present.Exists(there => Key(there) == Key(route) && Equals(there.Gateway, route.Gateway)))
                .Select(RouteRoutes.Replacing),
            .. rules.ExceptBy(present.Select(Key), Key).Select(RouteRules.Adding),
            .. present.ExceptBy(rules.Select(Key), Key).Select(RouteRules.Deleting),
            .. _present.ExceptBy(routes.Select(Key), Key).Select(RouteRoutes.Deleting),
        ];
    }

    /// <summary>Only what would take the default route is steered. More specific routes still win.</summary>
    private static RoutingRule[] RulesOf(Route route) =>
    [
        new()
        {
            Family = route.Destination.BaseAddress.AddressFamily,
            Priority = Priority,
            Mark = Base,
            MarkMask = Mask,
            SuppressPrefixLength = 0,
        },
        new() { Family = route.Destination.BaseAddress.AddressFamily, Priority = Priority + 1, Mark = route.Table, Table = route.Table },
    ];

    private static (IPNetwork, uint) Key(Route route) => (route.Destination, route.Table);

    private static (int, uint, uint?) Key(RoutingRule rule) => ((int)rule.Family, rule.Priority, rule.Mark);

    private static bool IsOurs(uint tableOrMark) => (tableOrMark & Mask) == Base;
}
