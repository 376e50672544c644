using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>
/// The host's routing rules that lead into its networks. They follow the operator's specific rules, but precede a VPN's rule for all
/// traffic, which would send packets for containers into the VPN.
/// </summary>
internal static class HostRules
{
    /// <summary>Has the routes by which the host's own processes reach the networks.</summary>
    internal const uint Table = 0x6f76;

    private const uint UsualPriority = 28534;

    /// <summary>What to send so that the host has exactly the rules that it needs.</summary>
    /// <param name="isWanted">A daemon on this host has links to networks.</param>
    /// <param name="subnets">Of the networks that the host is to reach. Those of other daemons are read from the table.</param>
    internal static List<RouteRequest> Difference(NetlinkSocket socket, bool isWanted, IEnumerable<IPNetwork> subnets)
    {
        var rules = new RouteRules(socket).Dump();
        var ours = rules.FindAll(rule => rule is { Table: Table, Priority: UsualPriority }
            || (rule.Protocol == RouteTable.ByKernel && (rule.Table == Table || rule.Destination == TransitOf(rule.Family))));
        var broad = rules.FindAll(rule => rule is { IsForAllTraffic: true, Priority: > 1 and <= UsualPriority });
        var routes = isWanted && broad.Count > 0
            ? new RouteRoutes(socket).Defaults(broad.Select(rule => rule.Table).Append(Table).ToHashSet())
            : [];
        var reached = routes.Where(route => route.Table == Table).Select(route => route.Destination).Union(subnets).ToList();
        var summaries = routes.Where(route => route.Type != RouteType.Throw && IsWider(route.Destination))
            .Select(route => (route.Destination.BaseAddress.AddressFamily, route.Table)).ToHashSet();
        var wanted = RouteRules.Families.Where(_ => isWanted)
            .SelectMany(family => Wanted(family, broad.Find(rule => rule.Family == family && summaries.Contains((family, rule.Table)))))
            .ToList();
        return [.. wanted.Except(ours).Select(RouteRules.Adding), .. ours.Except(wanted).Select(RouteRules.Deleting)];

        bool IsWider(IPNetwork route) => NetworkPrefix.IsSummary(route)
            || reached.Exists(subnet => route.PrefixLength < subnet.PrefixLength && route.Contains(subnet.BaseAddress));
    }

    private static IEnumerable<RoutingRule> Wanted(AddressFamily family, RoutingRule? vpn)
    {
        var rule = new RoutingRule { Family = family, Priority = vpn?.Priority - 1 ?? UsualPriority, Protocol = RouteTable.ByKernel };
        yield return rule with { IncomingInterface = "lo", Table = Table };
        // Replies to containers, and requests for published ports.
        if (vpn is not null)
            yield return rule with { Destination = TransitOf(family) };
    }

    private static IPNetwork TransitOf(AddressFamily family) =>
        family == AddressFamily.InterNetwork ? TransitAddresses.Range4 : TransitAddresses.Range6;
}
