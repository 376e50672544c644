using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Capture.Decode;

namespace OverlayNet.Tools.Capture.Live;

/// <summary>The UDP port of a node's tunnels, which its configuration may change (<c>vxlan.port</c>).</summary>
internal static class TunnelPort
{
    /// <summary>As the kernel has it at the first of the node's networks; without any, IANA's.</summary>
    public static int Of(RegistrySnapshot snapshot, string nodeId)
    {
        var here = snapshot.Endpoints.Where(endpoint => endpoint.NodeId == nodeId).Select(endpoint => endpoint.NetworkId).ToHashSet();
        foreach (var network in snapshot.Networks.Where(network => here.Contains(network.Id)))
        {
            try
            {
                using var netns = NamedNamespaces.OpenPinned(ObjectNames.Netns(nodeId, network));
                using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
                if (new RouteLinks(socket).Dump().FirstOrDefault(link => link.Name == ObjectNames.Tunnel)?.Vxlan is { Port: > 0 } options)
                    return options.Port;
            }
            catch (KernelException)
            {
                // It is just being made, or this program may not look into it: the next one has the same port.
            }
        }
        return PacketDecoder.IanaVxlanPort;
    }
}
