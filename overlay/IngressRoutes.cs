using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>
/// The way from one node's published ports to containers on another: by that node, which sends it on as its own, whether or not the
/// container's default route leads through this network. Only for what comes in by the uplink; everything else goes directly.
/// </summary>
internal static class IngressRoutes
{
    /// <summary>All nodes' <see cref="OverlayNetwork.Ingress"/> addresses.</summary>
    internal static readonly IPNetwork Nodes4 = IPNetwork.Parse("240.0.0.0/4"), Nodes6 = IPNetwork.Parse("fd6f:7665:726c:6e6f::/64");

    private const uint Table = 0x6f76, Priority = 100;

    internal static IPNetwork NodesOf(IPAddress family) => family.AddressFamily == AddressFamily.InterNetwork ? Nodes4 : Nodes6;

    /// <param name="link">Index of the link with this node's own ingress address.</param>
    internal static IEnumerable<Route> To(RemoteEndpoint remote, int link)
    {
        foreach (var address in remote.Addresses)
        {
            var four = address.AddressFamily == AddressFamily.InterNetwork;
            if ((four ? remote.By4 : remote.By6) is { } node)
                yield return new Route
                {
                    Destination = NetworkPrefix.Only(address),
                    Gateway = node,
                    Interface = link,
                    OnLink = true,
                    Table = Table,
                };
        }
    }

    /// <summary>What to send so that the namespace has exactly these ways, and uses them.</summary>
    /// <inheritdoc cref="To"/>
    internal static List<RouteRequest> Difference(OverlayNetwork network, int link, IEnumerable<Route> routes,
        IReadOnlyList<RoutingRule> rules)
    {
        var wanted = network.Remotes.SelectMany(remote => To(remote, link)).DistinctBy(route => route.Destination)
            .ToDictionary(route => route.Destination);
        List<RouteRequest> requests = [], gone = [];
        foreach (var present in routes.Where(route => route.Table == Table && route.Type == RouteType.Unicast))
        {
            if (!wanted.TryGetValue(present.Destination, out var route))
                gone.Add(RouteRoutes.Deleting(present));
            else if (route.Interface == present.Interface && Equals(route.Gateway, present.Gateway))
                wanted.Remove(present.Destination);
        }
        requests.AddRange(wanted.Values.Select(RouteRoutes.Replacing));
        foreach (var family in RouteRules.Families)
        {
            if (!rules.Any(rule => rule.Family == family && rule.Table == Table && rule.IncomingInterface == TransitReconciler.InsideName))
                requests.Add(
                    RouteRules.Adding(
                        new RoutingRule
                        {
                            Family = family,
                            Priority = Priority,
                            IncomingInterface = TransitReconciler.InsideName,
                            Table = Table,
                        }));
        }
        return [.. requests, .. gone];
    }
}
