using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Dns;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.Machine;

/// <summary>What the agent reads of its host: the underlay's interface, and the prefixes that networks must not overlap.</summary>
public static class HostFacts
{
    /// <summary>The address that the default route leaves from; null: there is no such route. Connecting a UDP socket sends
    /// nothing.</summary>
    public static IPAddress? DefaultAddress()
    {
        // Addresses for documentation (RFC 5737, RFC 3849): nobody's, so only a default route leads there.
        return AddressTowards(IPAddress.Parse("203.0.113.1")) ?? AddressTowards(IPAddress.Parse("2001:db8:ffff::1"));
    }

    /// <summary>The address that this host reaches another at; null: it has no route there.</summary>
    public static IPAddress? AddressTowards(IPAddress other)
    {
        var target = new IPEndPoint(other, 9);
        using var socket = new Socket(target.AddressFamily, SocketType.Dgram, ProtocolType.Udp);
        try
        {
            socket.Connect(target);
            return ((IPEndPoint)socket.LocalEndPoint!).Address;
        }
        catch (SocketException)
        {
            return null;
        }
    }

    /// <summary>All that interfaces of this host have.</summary>
    public static IReadOnlyList<LinkAddress> Addresses(NetlinkSocket socket) => [.. new RouteAddresses(socket).Dump()];

    /// <summary>Whether other nodes could reach this host there, and the address is no floating VIP.</summary>
    public static bool CanBeNodeAddress(LinkAddress address) =>
        OwnAddress.IsReachable(address.Address) && !VrrpInterface.IsVirtual(address);

    /// <summary>The interface of the node's address, and the addresses that it could have instead.</summary>
    public static UnderlayStatus Underlay(IPAddress own, IPAddress advertised)
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route);
        var addresses = Addresses(socket);
        var link = addresses.FirstOrDefault(one => one.Address.Equals(own));
        return new UnderlayStatus(own, advertised, link is null ? null : new RouteLinks(socket).Get(link.Interface)?.Name,
            [.. addresses.Where(CanBeNodeAddress).Select(one => one.Address).Except([own])]);
    }

    /// <summary>
    /// Prefixes of the host's main table, and the subnets in a VPN's own table. Defaults, link-local and multicast prefixes, and the routes
    /// of our own links are left out.
    /// </summary>
    public static IReadOnlyList<IPNetwork> Routes(NetlinkSocket socket)
    {
        var ours = new RouteLinks(socket).Dump()
            .Where(link => link.Alias?.StartsWith("overlaynet:", StringComparison.Ordinal) == true)
            .Select(link => link.Index)
            .ToHashSet();
        var vpnTables = new RouteRules(socket).Dump().Where(rule => rule.IsForAllTraffic).Select(rule => rule.Table).ToHashSet();
        return
        [
            .. new RouteRoutes(socket).Dump()
                // A mesh VPN has a route for each of its machines, which come and go.
                .Where(route => route.Table == Kernel.Netlink.Route.MainTable
                    || (vpnTables.Contains(route.Table) && route.Destination != NetworkPrefix.Only(route.Destination.BaseAddress)))
                .Where(route => route.Type == RouteType.Unicast && route.Destination.PrefixLength > 0 && !ours.Contains(route.Interface))
                .Select(route => route.Destination)
                .Where(prefix => !IsScoped(prefix.BaseAddress))
                .Distinct()
                .OrderBy(prefix => prefix.ToString(), StringComparer.Ordinal),
        ];
    }

    /// <summary>Those of the routes that are a LAN's own subnet. A VPN's point-to-point link has none, whatever its prefix.</summary>
    public static IReadOnlyList<IPNetwork> Lans(NetlinkSocket socket, IEnumerable<IPNetwork> routes)
    {
        var links = new RouteLinks(socket);
        var owners = Addresses(socket).ToLookup(one => NetworkPrefix.Containing(one.Address, one.PrefixLength), one => one.Interface);
        return [.. routes.Where(route => owners[route].Any(index => links.Get(index)?.Flags.HasFlag(LinkFlags.Broadcast) == true))];
    }

    /// <summary>The name servers of the host and of the daemon that a network's subnet could cut off.</summary>
    /// <param name="own">Addresses of the daemon's resolver.</param>
    public static IReadOnlyList<IPAddress> NameServers(string resolvConf, IEnumerable<IPEndPoint> configured, IEnumerable<IPAddress> own) =>
    [
        .. configured.Select(server => server.Address).Union(HostDns.NameServers(resolvConf)).Except(own)
            .Where(address => !IPAddress.IsLoopback(address) && !IsScoped(address))
                .OrderBy(address => $"{address}", StringComparer.Ordinal),
    ];

    private static bool IsScoped(IPAddress address) =>
        address.IsIPv6LinkLocal || address.IsIPv6Multicast
        || (address.AddressFamily == AddressFamily.InterNetwork && address.GetAddressBytes() is [169, 254, ..] or [>= 224, ..]);
}
