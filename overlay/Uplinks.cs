using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>One of a host's several links to the outside, in one address family.</summary>
/// <param name="Default">Its default route, in any table; null: it has none.</param>
/// <param name="SourceTable">The table that the operator's source rule gives to one of its addresses; null: there is no such rule.</param>
/// <param name="Names">Its own, and those of its macvlan links, by which a floating VIP's requests may come in.</param>
internal sealed record Uplink(AddressFamily Family, int Index, List<string> Names, List<IPAddress> Addresses, Route? Default,
    uint? SourceTable);

/// <summary>Finds the uplinks of a host that has more than one.</summary>
internal static class Uplinks
{
    /// <summary>The rules of the form <c>from PREFIX lookup TABLE</c>.</summary>
    internal static List<RoutingRule> SourceRules(IEnumerable<RoutingRule> rules) =>
    [
        .. rules.Where(rule => rule is
        {
            Action: RuleAction.ToTable, Source.PrefixLength: > 0, Destination: null or { PrefixLength: 0 }, Mark: null,
            IncomingInterface: null or "lo", Table: not (Route.MainTable or Route.LocalTable),
        }).OrderBy(rule => rule.Priority),
    ];

    /// <param name="routes">The operator's default routes, and all routes in the tables of <paramref name="sourceRules"/>.</param>
    /// <returns>Nothing for a family with a single uplink.</returns>
    internal static List<Uplink> Read(NetlinkSocket socket, IEnumerable<Route> routes, List<RoutingRule> sourceRules)
    {
        var links = new Lazy<List<Link>>(() => new RouteLinks(socket).Dump());
        return
        [
            .. from route in routes.OrderBy(route => route.Table != Route.MainTable).ThenBy(route => route.Metric)
               where route is { Type: RouteType.Unicast, Interface: > 0, Table: not Route.LocalTable }
               group route by route.Destination.BaseAddress.AddressFamily into family
               let byLink = family.GroupBy(route => route.Interface).ToList()
               where byLink.Count > 1
               let found = byLink.Select(own => Of(socket, Members(own.Key, byLink), family.Key, [.. own], sourceRules))
                   .OfType<Uplink>().ToList()
               where found.Count > 1
               from uplink in found
               select uplink,
        ];

        // A macvlan link with routes of its own is an uplink itself.
        List<Link> Members(int index, List<IGrouping<int, Route>> routed) => links.Value.FindAll(link => link.Index == index
            || (link is { Kind: "macvlan", LinkNetnsId: null } && link.Parent == index && !routed.Exists(one => one.Key == link.Index)));
    }

    private static Uplink? Of(NetlinkSocket socket, List<Link> own, AddressFamily family, List<Route> routes, List<RoutingRule> sourceRules)
    {
        if (own.Count == 0)
            return null;
        var addresses = own.SelectMany(link => new RouteAddresses(socket).Dump(link.Index)).Select(entry => entry.Address)
            .Where(address => address.AddressFamily == family && !address.IsIPv6LinkLocal).ToList();
        var table = sourceRules
            .Find(rule => addresses.Exists(rule.Source!.Value.Contains) && routes.Exists(route => route.Table == rule.Table))?.Table;
        var @default = routes.Find(route => route.Destination.PrefixLength == 0);
        return @default is null && table is null
            ? null
            : new Uplink(family, routes[0].Interface, own.ConvertAll(link => link.Name), addresses, @default, table);
    }
}
