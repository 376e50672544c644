using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>Moves a container's default route to an overlay network. Connections that use the old route keep it.</summary>
public static class DefaultRouteSwitch
{
    /// <param name="netns">Path of the container's network namespace.</param>
    /// <param name="displaced">Only a default route through one of these gateways is moved. Any other is the container's own choice.</param>
    /// <param name="choose">
    /// Is given the gateways of the default routes that OverlayNet has added, and of those that it has replaced. Returns the new gateways.
    /// </param>
    /// <exception cref="KernelException">The container has ended.</exception>
    public static void Move(string netns, IReadOnlyCollection<IPAddress> displaced,
        Func<IReadOnlyList<IPAddress>, IReadOnlyList<IPAddress>, IEnumerable<IPAddress>> choose)
    {
        using var container = NetworkNamespace.Open(netns);
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, container);
        var egress = ContainerEgress.Read(socket);
        var addresses = new RouteAddresses(socket).Dump();
        var gateways = choose(egress.OwnGateways, egress.DisplacedGateways);
        // The reconciler may be adding the same rules.
        foreach (var request in gateways.SelectMany(gateway => egress.MoveTo(gateway, displaced, addresses)))
            request.TrySend(socket);
    }
}
