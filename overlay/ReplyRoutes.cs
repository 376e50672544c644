using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using static OverlayNet.Overlay.RuleParts;

namespace OverlayNet.Overlay;

/// <summary>
/// On a host with several uplinks, makes the replies of published ports leave by the one that the request came in on. Replies are routed
/// while they still have a transit address, so the operator's source rules miss them. A connection mark remembers the uplink instead,
/// and selects the operator's table for that uplink, or else a table with its default route.
/// </summary>
internal sealed class ReplyRoutes
{
    // A mark is also the number of its table: this base plus the index of the uplink.
    private const uint Base = 0x6f000000, Mask = 0xff000000, MinPriority = 2, UsualPriority = 91;
    private const string ByAddress = "uplink_by_address";
    private readonly List<Route> _routes;
    private readonly List<RoutingRule> _rules;
    private readonly List<Uplink> _uplinks;
    private readonly HostRules _hostRules;

    /// <param name="isWanted">The node has links to networks.</param>
    internal ReplyRoutes(NetlinkSocket socket, bool isWanted, HostRules hostRules)
    {
        _hostRules = hostRules;
        var rules = hostRules.Present;
        var sourceRules = Uplinks.SourceRules(rules);
        var routes = new RouteRoutes(socket).Defaults(sourceRules.Select(rule => rule.Table).ToHashSet());
        _routes = routes.FindAll(route => IsOurs(route.Table));
        _rules = rules.FindAll(rule => rule is { Priority: <= UsualPriority, Mark: { } mark } && IsOurs(mark));
        _uplinks = isWanted ? Uplinks.Read(socket, routes.Except(_routes), sourceRules) : [];
    }

    /// <summary>The host's table with the chain that marks packets, if the host needs it.</summary>
    internal OwnedTable AddTo(OwnedTable table) => _uplinks.Count == 0 ? table : table.With(
        NfChain.Base("uplinks", "filter", NfHook.PreRouting, NfPriority.DestinationNat + 10),
        [
            .. ForEachLink((uplink, link) => Rule("remember the uplink", e => Request(e, uplink, link)
                .Ct(NfCt.Mark, 0).Compare(NfCompare.Equal, 0, new byte[4]).Immediate(0, MarkOctets(uplink)).CtSet(NfCt.Mark, 0))),
            // In both directions, for the reverse path filter.
            Rule("route by the uplink", e => e.Ct(NfCt.Mark, 0).Bitwise(0, 0, BitConverter.GetBytes(Mask), new byte[4])
                .Compare(NfCompare.Equal, 0, BitConverter.GetBytes(Base)).Ct(NfCt.Mark, 0).MetaSet(NfMeta.Mark, 0)),
            // The operator's connection marks stay. The address that the client asked for then stands for the uplink.
            Rule("routed already", e => e.Meta(NfMeta.Mark, 0).Compare(NfCompare.NotEqual, 0, new byte[4]).Accept()),
            .. ForEachLink((uplink, link) => Rule("request of a marked connection", e => SetMark(Request(e, uplink, link), uplink))),
            // Not replies to the host's own bridges.
            .. ForEachLink((uplink, link) => Rule("reply of a marked connection", e => e.From(TransitOf(uplink)).Translated()
                .Fib(NfFibFlags.Destination, NfFibResult.OutputInterfaceName, 0).Compare(NfCompare.Equal, 0, Key(link))
                .Verdict(NfVerdict.Goto(ByAddress)))),
        ]).With(new NfChain(ByAddress),
        [
            .. from uplink in _uplinks
               from address in uplink.Addresses
               select Rule("the address that was asked for", e => SetMark(e.Family(address.IsIPv6())
                   .Ct(address.IsIPv6() ? NfCt.DestinationIPv6 : NfCt.DestinationIPv4, 0, reply: false)
                   .Compare(NfCompare.Equal, 0, address.GetAddressBytes()), uplink)),
        ]);

    /// <returns>The connection mark that routes through a link; null: it is not one of several uplinks.</returns>
    internal uint? MarkOf(string link, AddressFamily family) =>
        _uplinks.Find(uplink => uplink.Family == family && uplink.Names.Contains(link)) is { } found ? MarkOf(found) : null;

    /// <summary>A strict reverse path filter has to see the mark, or it drops requests on all uplinks but one.</summary>
    internal IEnumerable<(string Name, string Value)> Sysctls() =>
        from uplink in _uplinks
        from name in uplink.Names
        where uplink.Family == AddressFamily.InterNetwork
            && new[] { "all", name }.Select(link => Sysctl.Read($"net/ipv4/conf/{link}/rp_filter")).Max() == "1"
        select ($"net/ipv4/conf/{name}/src_valid_mark", "1");

    /// <summary>What to send so that the host has exactly the routes and rules that it needs.</summary>
    internal List<RouteRequest> Difference()
    {
        List<Route> routes =
        [
            .. from uplink in _uplinks
               where uplink.Default is not null
               select new Route
               {
                   Destination = uplink.Default!.Destination,
                   Gateway = uplink.Default.Gateway,
                   Interface = uplink.Index,
                   OnLink = uplink.Default.OnLink,
                   Table = MarkOf(uplink),
                   Protocol = RouteTable.ByKernel,
               },
        ];
        var rules = _uplinks.SelectMany(RulesOf).Distinct().ToList();
        return
        [
            .. routes.Where(route => !_routes.Exists(there => KeyOf(there) == KeyOf(route) && Equals(there.Gateway, route.Gateway)))
                .Select(RouteRoutes.Replacing),
            .. rules.ExceptBy(_rules.Select(KeyOf), KeyOf).Select(RouteRules.Adding),
            .. _rules.ExceptBy(rules.Select(KeyOf), KeyOf).Select(RouteRules.Deleting),
            .. _routes.ExceptBy(routes.Select(KeyOf), KeyOf).Select(RouteRoutes.Deleting),
        ];
    }

    /// <summary>As for a server on the host: the operator's table first, then the main table's specific routes, then the default.</summary>
    private IEnumerable<RoutingRule> RulesOf(Uplink uplink)
    {
        var rule = new RoutingRule
        {
            Family = uplink.Family,
            // wg-quick puts its rules ahead of all others.
            Priority = Math.Clamp(_hostRules.PriorityOf(uplink.Family), MinPriority, UsualPriority),
            Mark = MarkOf(uplink),
            Protocol = RouteTable.ByKernel,
        };
        if (uplink.SourceTable is { } table)
            yield return rule with { Priority = rule.Priority - 2, Source = TransitOf(uplink), Table = table };
        yield return rule with { Priority = rule.Priority - 1, Mark = Base, MarkMask = Mask, SuppressPrefixLength = 0 };
        if (uplink.Default is not null)
            yield return rule with { Table = MarkOf(uplink) };
    }

    private IEnumerable<T> ForEachLink<T>(Func<Uplink, string, T> make) => _uplinks.SelectMany(uplink => uplink.Names, make);

    private static NfExpressions Request(NfExpressions e, Uplink uplink, string link) =>
        e.MatchInputInterface(link).To(TransitOf(uplink)).Translated();

    private static NfExpressions SetMark(NfExpressions e, Uplink uplink) => e.Immediate(0, MarkOctets(uplink)).MetaSet(NfMeta.Mark, 0);

    private static IPNetwork TransitOf(Uplink uplink) => TransitAddresses.RangeOf(uplink.Family);

    private static uint MarkOf(Uplink uplink) => Base + (uint)uplink.Index;

    private static byte[] MarkOctets(Uplink uplink) => BitConverter.GetBytes(MarkOf(uplink));

    private static (IPNetwork, uint) KeyOf(Route route) => (route.Destination, route.Table);

    private static (int, uint, uint?, uint) KeyOf(RoutingRule rule) => ((int)rule.Family, rule.Priority, rule.Mark, rule.Table);

    private static bool IsOurs(uint tableOrMark) => (tableOrMark & Mask) == Base;
}
