using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.Machine;

/// <summary>The largest packet that this host sends to other nodes.</summary>
internal static class UnderlayMtu
{
    public const int Default = 1500;

    // Each costs a route lookup, every few seconds.
    private const int MaxNodes = 32;

    /// <summary>
    /// The smallest MTU of the interface with the node's address and of the routes to other nodes. A loopback or dummy interface carries
    /// nothing, so without other nodes the default routes stand for it.
    /// </summary>
    /// <returns>Null: the host has lost the address, or has no route.</returns>
    public static int? Read(NetlinkSocket socket, IPAddress address, IEnumerable<IPAddress> otherNodes)
    {
        if (new RouteAddresses(socket).Dump().Find(entry => entry.Address.Equals(address)) is not { } own)
            return null;
        var (routes, links) = (new RouteRoutes(socket), new RouteLinks(socket));
        var used = otherNodes.Where(other => other.AddressFamily == address.AddressFamily).Take(MaxNodes)
            .SelectMany(other => routes.NextHopsOf(new FlowTuple(address, other, (byte)ProtocolType.Udp, 0, 0)));
        return new[] { OfLink(own.Interface), OfRoutes(used) }.Min()
            ?? OfRoutes(routes.Defaults(new HashSet<uint>()).Where(one => one.Destination.Contains(address)));

        int? OfRoutes(IEnumerable<Kernel.Netlink.Route> hops) => hops.Where(hop => hop is { Type: RouteType.Unicast, Interface: > 0 })
            .DistinctBy(hop => (hop.Interface, hop.Mtu)).SelectMany(hop => new[] { hop.Mtu, OfLink(hop.Interface) }).Min();

        int? OfLink(int index) => links.Get(index) is { CarriesTraffic: true } link ? Math.Min(link.Mtu, ushort.MaxValue) : null;
    }
}
