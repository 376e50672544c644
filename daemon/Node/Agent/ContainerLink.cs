using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.Agent;

/// <summary>An interface inside a container as the kernel has it now.</summary>
/// <param name="Addresses">In CIDR form.</param>
internal sealed record ContainerLink(string Mac, bool IsUp, IReadOnlyList<string> Addresses)
{
    /// <summary>The links of a container that have a default route.</summary>
    public static List<Link> DefaultRoutes(string netns)
    {
        try
        {
            using var container = NetworkNamespace.Open(netns);
            using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, container);
            return
            [
                .. new RouteRoutes(socket).Dump()
                    .Where(route => route is { Type: RouteType.Unicast, Destination.PrefixLength: 0 }
                        && route is { Table: Kernel.Netlink.Route.MainTable, Interface: > 0 })
                    .Select(route => new RouteLinks(socket).Get(route.Interface)).OfType<Link>(),
            ];
        }
        catch (KernelException)
        {
            return [];
        }
    }

    /// <returns>Null: no such namespace, or no interface with that name in it.</returns>
    public static ContainerLink? Read(string netns, string name)
    {
        try
        {
            using var container = NetworkNamespace.Open(netns);
            using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, container);
            if (new RouteLinks(socket).Get(name) is not { } found)
                return null;
            var addresses = new RouteAddresses(socket).Dump().Where(address => address.Interface == found.Index)
                .Select(address => $"{address.Address}/{address.PrefixLength}");
            return new ContainerLink($"{found.Mac}", found.IsUp, [.. addresses]);
        }
        catch (KernelException)
        {
            return null;
        }
    }
}
