using System.Net;
using System.Net.Sockets;
using OverlayNet.Daemon.Planners;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.DnsRedirect;

/// <summary>
/// The host's bridges at one moment, and which containers are on them. podman does not tell a plugin about a container's other networks,
/// so this is read from the kernel.
/// </summary>
internal sealed class HostBridges
{
    // By the index of the port and the index of its peer in the container.
    private readonly Dictionary<(int, int), List<IPAddress>> _addresses;

    /// <exception cref="KernelException">The host's links cannot be read.</exception>
    public HostBridges()
    {
        using var host = NetworkNamespace.OpenHost();
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, host);
        var ports = new RouteLinks(socket).Dump().FindAll(link => link is { Kind: "veth", Master: not 0 });
        var addresses = new RouteAddresses(socket).Dump().Where(one => !one.Address.IsIPv6LinkLocal)
            .ToLookup(one => one.Interface, one => one.Address);
        // Queries are relayed over IPv4.
        _addresses = ports.Where(port => addresses[port.Master].Any(address => address.AddressFamily == AddressFamily.InterNetwork))
            .ToDictionary(port => (port.Index, port.Parent), port => addresses[port.Master].ToList());
    }

    /// <summary>The host's addresses on the bridges that a container is on.</summary>
    public IReadOnlyList<IPAddress> AddressesFor(RedirectedContainer container)
    {
        if (_addresses.Count == 0)
            return [];
        try
        {
            using var sandbox = Sandbox.Open(container, netns => new BridgeSandbox(container, netns));
            var links = sandbox?.OtherLinks() ?? [];
            return [.. links.SelectMany(link => _addresses.GetValueOrDefault((link.Parent, link.Index)) ?? []).Distinct()];
        }
        catch (KernelException)
        {
            // The container has ended meanwhile.
            return [];
        }
    }
}
