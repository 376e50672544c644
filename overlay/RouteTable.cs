using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>Compares routes as wanted with those of one table.</summary>
internal static class RouteTable
{
    /// <summary>RTPROT_KERNEL. systemd-networkd deletes all other routes and rules that it does not know, whenever it starts.</summary>
    internal const byte ByKernel = 2;
    private const byte ByAdministrator = 4;

    /// <summary>What to send; unicast routes made by us on <paramref name="ours"/> that are not wanted go.</summary>
    internal static List<RouteRequest> Difference(IReadOnlyList<Route> wanted, IReadOnlyList<Route> actual, IReadOnlyCollection<int> ours,
        uint table = Route.MainTable)
    {
        List<RouteRequest> requests = [];
        var destinations = wanted.Select(route => route.Destination).ToHashSet();
        var there = actual.Where(route => destinations.Contains(route.Destination)).ToLookup(route => route.Destination);
        foreach (var route in wanted)
        {
            if (!there[route.Destination].Any(present => Same(present, route)))
                requests.Add(RouteRoutes.Replacing(route));
        }
        foreach (var present in actual)
        {
            // After a replace of the same destination nothing is left to delete: the kernel would say ESRCH.
            if (present.Table == table && present.Type == RouteType.Unicast
                && present.Protocol == ByAdministrator && ours.Contains(present.Interface)
                && !destinations.Contains(present.Destination))
                requests.Add(RouteRoutes.Deleting(present));
        }
        return requests;
    }

    private static bool Same(Route present, Route wanted) =>
        present.Table == wanted.Table && present.Type == RouteType.Unicast && present.Protocol != ByKernel
            && present.Destination == wanted.Destination && Equals(present.Gateway, wanted.Gateway)
            && present.Interface == wanted.Interface && Equals(present.Source, wanted.Source)
            && (wanted.Mtu is null || present.Mtu == wanted.Mtu);
}
