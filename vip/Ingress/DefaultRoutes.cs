using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Ingress;

/// <summary>Reads where containers' default routes lead, which decides whether they can answer a client at its own address.</summary>
internal static class DefaultRoutes
{
    /// <summary>Whether the container's default route has its gateway in a subnet; null: the container has ended.</summary>
    internal static bool? IsThrough(VipTask task, IPNetwork subnet)
    {
        try
        {
            using var netns = NetworkNamespace.Open(task.NetnsPath);
            using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
            return new RouteRoutes(socket).Dump()
                .Where(route => route is { Table: Route.MainTable, Type: RouteType.Unicast, Destination.PrefixLength: 0 }
                    && route.Destination.BaseAddress.AddressFamily == subnet.BaseAddress.AddressFamily)
                .OrderBy(route => route.Metric).Select(route => route.Gateway).FirstOrDefault() is { } gateway && subnet.Contains(gateway);
        }
        catch (KernelException)
        {
            return null;
        }
    }

    /// <summary>
    /// The network's containers, without the addresses of UDP backends whose default route is elsewhere, so that the balancer masquerades
    /// their clients. A UDP server that listens on all addresses usually answers from the address of its default route, which no source
    /// rule can correct. Backends of a service that promises the client's address stay as they are.
    /// </summary>
    internal static List<VipTask> UdpTasks(VipNetwork network, IEnumerable<Publication> publications)
    {
        var backends = (
            from publication in publications
            where publication.Port.Protocol == VipPort.Udp
            from server in publication.Service.RealServers
            group publication by server.EndpointId into served
            where !served.Any(one => one.Port.PublishLocalOnly || one.Service.PrefersLocal)
            select served.Key).ToHashSet();
        return
        [
            .. network.Tasks.Select(task => !backends.Contains(task.EndpointId) ? task : task with
            {
                Address4 = IsElsewhere(task, network.Subnet4) ? null : task.Address4,
                Address6 = IsElsewhere(task, network.Subnet6) ? null : task.Address6,
            }),
        ];
    }

    /// <summary>The addresses of the backends that would misroute their UDP replies to a client that another node passes on.</summary>
    internal static IEnumerable<IPAddress> Misrouted(VipNetwork network)
    {
        var backends = network.Services.Where(service => service.KeepsClientAddress).SelectMany(service => service.RealServers)
            .Select(server => server.EndpointId).ToHashSet();
        return
            from task in network.Tasks
            where backends.Contains(task.EndpointId)
            from family in new[] { (Address: task.Address4, Subnet: network.Subnet4), (Address: task.Address6, Subnet: network.Subnet6) }
            where family.Address is not null && IsElsewhere(task, family.Subnet)
            select family.Address!;
    }

    private static bool IsElsewhere(VipTask task, IPNetwork? subnet) => subnet is { } prefix && IsThrough(task, prefix) == false;
}
