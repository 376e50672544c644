using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Kernel.WireGuard;

namespace OverlayNet.Overlay;

/// <summary>The WireGuard devices in a tunnel's namespace, as they are.</summary>
public static class TunnelDevices
{
    /// <returns>By name; empty: the node has no tunnel. A device that is going or coming at this moment is left out.</returns>
    public static IReadOnlyDictionary<string, WireGuardDevice> Read(string netnsName)
    {
        var devices = new Dictionary<string, WireGuardDevice>();
        if (!NamedNamespaces.Exists(netnsName))
            return devices;
        try
        {
            using var netns = NamedNamespaces.OpenPinned(netnsName);
            using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
            foreach (var link in new RouteLinks(socket).Dump().Where(IsWireGuard))
                devices[link.Name] = Open(link, netns).Read();
        }
        catch (IOException)
        {
            // What lasts is an error of the next application.
        }
        return devices;
    }

    internal static bool IsWireGuard(Link link) => link.Kind is KernelWireGuard.Kind or UserspaceWireGuard.Kind;

    internal static IWireGuard Open(Link link, NetworkNamespace netns) =>
        link.Kind == KernelWireGuard.Kind ? new KernelWireGuard(netns, link.Name) : new UserspaceWireGuard(link.Name);
}
