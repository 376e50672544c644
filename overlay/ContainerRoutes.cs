using System.Net;
using OverlayNet.Kernel.Netlink;
using static OverlayNet.Kernel.NetworkPrefix;

namespace OverlayNet.Overlay;

/// <summary>
/// A container's routes to what only this network's namespace serves: the resolver, and services of peers. Its default route may lead
/// through another network or one of Docker's bridges, where queries would not get this network's names and traffic for a peer would not
/// be encrypted. Docker's resolver also needs routes to the host's name servers that are in the subnet, and a multicast
/// network gets the container's multicast. Pure.
/// </summary>
internal static class ContainerRoutes
{
    // Added to the link's index, so that each network of a container has routes of its own, and Docker's come first.
    private const uint Metric = 0x6f760000;

    // IPv6 has such a route on every link.
    private static readonly IPNetwork[] Groups = [IPNetwork.Parse("224.0.0.0/4"), Only(IPAddress.Broadcast)];

    /// <param name="link">Index of the container's end.</param>
    /// <param name="gateways">Of the address families that the link has.</param>
    /// <param name="present">The container's routes.</param>
    internal static IEnumerable<RouteRequest> Difference(OverlayConfig config, OverlayNetwork network, int link,
        IEnumerable<IPAddress> gateways,
        IEnumerable<Route> present)
    {
        var metric = Metric + (uint)link;
        var wanted =
            from gateway in gateways
            from destination in config.ResolverAddresses.Concat(network.Bypassed.Except([gateway])).Select(Only)
                .Concat(network.PeerLinks.SelectMany(peer => peer.ContainerRoutes))
            where destination.BaseAddress.AddressFamily == gateway.AddressFamily
            select new Route { Destination = destination, Gateway = gateway, Interface = link, Metric = metric };
        var groups = network.FloodedVteps is null || gateways.All(gateway => gateway.IsIPv6()) ? []
            : Groups.Select(destination => new Route { Destination = destination, Interface = link, Metric = metric });
        return RouteTable.Difference([.. wanted, .. groups], [.. present.Where(route => route.Metric == metric)], [link]);
    }
}
