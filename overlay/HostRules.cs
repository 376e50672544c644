using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>
/// The host's routing rules that lead into its networks. They follow the operator's specific rules, but precede a VPN's rule for all
/// traffic, which would send packets for containers into the VPN.
/// </summary>
internal sealed class HostRules
{
    /// <summary>Has the routes by which the host's own processes reach the networks.</summary>
    internal const uint Table = 0x6f76;

    private const uint UsualPriority = 28534;
    private readonly List<RoutingRule> _rules, _vpns;
    private readonly bool _isWanted;

    /// <param name="isWanted">A daemon on this host has links to networks.</param>
    /// <param name="subnets">Of the networks that the host is to reach. Those of other daemons are read from the table.</param>
    internal HostRules(NetlinkSocket socket, bool isWanted, IEnumerable<IPNetwork> subnets)
    {
        (_rules, _isWanted) = (new RouteRules(socket).Dump(), isWanted);
        var broad = _rules.FindAll(rule => isWanted && rule is { IsForAllTraffic: true, Priority: > 0 and <= UsualPriority });
        var routes = broad.Count > 0 ? new RouteRoutes(socket).Defaults(broad.Select(rule => rule.Table).Append(Table).ToHashSet()) : [];
        var reached = routes.Where(route => route.Table == Table).Select(route => route.Destination).Union(subnets).ToList();
        var covering = routes.Where(route => route.Type != RouteType.Throw && Covers(route.Destination))
            .Select(route => (route.Destination.BaseAddress.AddressFamily, route.Table)).ToHashSet();
        _vpns = broad.FindAll(rule => covering.Contains((rule.Family, rule.Table)));

        bool Covers(IPNetwork route) => NetworkPrefix.IsSummary(route)
            || reached.Exists(subnet => route.PrefixLength < subnet.PrefixLength && route.Contains(subnet.BaseAddress));
    }

    /// <summary>All rules of the host, as they were before any change.</summary>
    internal List<RoutingRule> Present => _rules;

    /// <summary>The last priority before any VPN's rules. wg-quick has a second rule in front, for the main table's routes.</summary>
    internal uint PriorityOf(AddressFamily family) => _vpns.Find(rule => rule.Family == family) is { } vpn
        ? _rules.Where(rule => rule.Family == family && rule is { SuppressPrefixLength: 0, Mark: null, Priority: > 0 }).Append(vpn)
            .Min(rule => rule.Priority) - 1
        : UsualPriority;

    /// <summary>What to send so that the host has exactly the rules that it needs.</summary>
    internal List<RouteRequest> Difference()
    {
        var ours = _rules.FindAll(rule => rule is { Table: Table, Priority: UsualPriority }
            || (rule.Protocol == RouteTable.ByKernel
                && (rule.Table == Table || rule.Destination == TransitAddresses.RangeOf(rule.Family))));
        var wanted = _isWanted ? RouteRules.Families.SelectMany(Wanted).ToList() : [];
        return [.. wanted.Except(ours).Select(RouteRules.Adding), .. ours.Except(wanted).Select(RouteRules.Deleting)];
    }

    private IEnumerable<RoutingRule> Wanted(AddressFamily family)
    {
        var rule = new RoutingRule { Family = family, Priority = PriorityOf(family), Protocol = RouteTable.ByKernel };
        yield return rule with { IncomingInterface = "lo", Table = Table };
        // Replies to containers, and requests for published ports.
        if (rule.Priority != UsualPriority)
            yield return rule with { Destination = TransitAddresses.RangeOf(family) };
    }
}
