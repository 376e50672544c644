using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Probing;

/// <param name="Text">The route, and the policy rule that selects its table.</param>
/// <param name="Failure">Why there is no route, if a route or rule is the reason.</param>
internal sealed record RouteLookup(Route? Route, string? Text, ProbeCause? Failure);

/// <summary>Asks the kernel for a packet's route, with policy rules applied.</summary>
internal sealed class RouteEvidence(ProbeNamespace place, NetworkNamespace netns, NamespaceReading reading)
{
    private const int EACCES = 13, EINVAL = 22, ENETUNREACH = 101, EHOSTUNREACH = 113;

    /// <inheritdoc cref="RouteRoutes.Lookup"/>
    public RouteLookup Lookup(FlowTuple flow, int input = 0, uint mark = 0)
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
        var rules = new RouteRules(socket).Dump().FindAll(rule => rule.Family == flow.Destination.AddressFamily);
        var matching = rules.FindAll(rule => Selects(rule, flow, input == 0 ? "lo" : reading.NameOf(input), mark) != rule.IsInverted);
        try
        {
            var route = new RouteRoutes(socket).Lookup(flow, input, mark);
            if (ErrorOf(route.Type) is { } error)
                return new RouteLookup(null, null, Failure(flow, error, matching));
            var rule = route.Table == Route.MainTable ? null : matching.Find(one => one.Table == route.Table);
            return new RouteLookup(route, route.Type == RouteType.Local && route.Table is Route.MainTable or Route.LocalTable ? null
                : $"route {Describe(route)}{(rule is null ? "" : $", selected by policy rule {Text.Number(rule.Priority)}")}", null);
        }
        catch (NetlinkException e)
        {
            return new RouteLookup(null, null, Failure(flow, e.Errno, matching));
        }
    }

    /// <summary>Lookups are made as root, with no TOS and no bound interface.</summary>
    private static bool Selects(RoutingRule rule, FlowTuple flow, string input, uint mark)
    {
        static bool Has((uint First, uint Last)? range, uint value) => range is not var (first, last) || (first <= value && value <= last);
        return rule is { HasOtherSelector: false, OutgoingInterface: null }
            && rule.Source?.Contains(flow.Source) != false && rule.Destination?.Contains(flow.Destination) != false
            && ((mark ^ (rule.Mark ?? 0)) & (rule.MarkMask ?? 0)) == 0 && (rule.IncomingInterface ?? input) == input
            && (rule.IpProtocol ?? flow.Protocol) == flow.Protocol && Has(rule.Users, 0)
            && Has(rule.SourcePorts, flow.SourcePort) && Has(rule.DestinationPorts, flow.DestinationPort);
    }

    /// <summary>The kernel gives only an errno, which tells the type of the route or rule.</summary>
    private ProbeCause? Failure(FlowTuple flow, int errno, List<RoutingRule> rules)
    {
        var ip = $"{place.Enter}ip {(flow.Destination.AddressFamily == AddressFamily.InterNetwork ? "" : "-6 ")}";
        var routes = reading.Routes.Where(route => route.Destination.Contains(flow.Destination)).GroupBy(route => route.Table)
            .Where(table => rules.Exists(rule => rule.Table == table.Key))
            .Select(table => table.OrderByDescending(route => route.Destination.PrefixLength).ThenBy(route => route.Metric ?? 0).First());
        List<(string Text, string Delete)> candidates =
        [
            .. routes.Where(route => ErrorOf(route.Type) == errno)
                .Select(route => ($"the route {Describe(route)}", $"{ip}route del {Describe(route)}")),
            .. rules.Where(rule => ErrorOf(rule.Action) == errno).Select(rule =>
                ($"policy rule {Text.Number(rule.Priority)} ({Text.Word(rule.Action)})",
                    $"{ip}rule del pref {Text.Number(rule.Priority)}")),
        ];
        if (candidates.Count > 0)
            return new ProbeCause($"dropped by {string.Join(" or ", candidates.Select(one => one.Text))}",
                candidates is [var only] ? only.Delete : $"compare them in '{ip}rule' and '{ip}route show table all'");
        return errno != ENETUNREACH ? null : new ProbeCause($"dropped, because there is no route to {flow.Destination}",
            $"{ip}route add {flow.Destination} via GATEWAY, or add a default route");
    }

    private string Describe(Route route) =>
        $"{(route.Type == RouteType.Unicast ? "" : $"{Text.Word(route.Type)} ")}{route.Destination}" +
        (route.Gateway is null ? "" : $" via {route.Gateway}") +
        (route is { Type: RouteType.Unicast, Interface: not 0 } ? $" dev {reading.NameOf(route.Interface)}" : "") +
        (route.Table == Route.MainTable ? "" : $" table {Text.Number(route.Table)}")
        + (route.Mtu is { } mtu ? $" mtu {Text.Number(mtu)}" : "");

    private static int? ErrorOf(RouteType type) =>
        type switch { RouteType.Blackhole => EINVAL, RouteType.Unreachable => EHOSTUNREACH, RouteType.Prohibit => EACCES, _ => null };

    private static int? ErrorOf(RuleAction action) =>
        action switch { RuleAction.Blackhole => EINVAL, RuleAction.Unreachable => ENETUNREACH, RuleAction.Prohibit => EACCES, _ => null };
}
