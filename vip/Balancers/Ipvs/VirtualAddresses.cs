using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Balancers.Ipvs;

/// <summary>
/// The virtual addresses on the network's bridge, and the routes that deliver packets to them. The bridge answers ARP and
/// ND for them, to this node's own endpoints only: neither is flooded into the tunnel. So each client's packets end at its own
/// node's director, and there is one on every node.
/// </summary>
internal sealed class VirtualAddresses
{
    /// <summary>Marks addresses and routes as made by this writer (ip -details shows it as proto).</summary>
    private const byte Maker = 0x56;
    private const byte ScopeHost = 254;

    /// <summary>Pauses double from 1 ms up to this, about 2 s in all.</summary>
    private const int MaxPauseMs = 1024;
    private readonly RouteAddresses _addresses;
    private readonly RouteRoutes _routes;
    private readonly VipNetwork _network;
    private readonly int _bridge;

    private VirtualAddresses(NetlinkSocket socket, VipNetwork network, int bridge, IReadOnlySet<IPAddress> wanted)
    {
        _addresses = new RouteAddresses(socket);
        _routes = new RouteRoutes(socket);
        _network = network;
        _bridge = bridge;
        var there = bridge == 0 ? [] : _addresses.Dump().Where(address => address.Interface == bridge && IsVirtual(address)).ToList();
        Missing = [.. wanted.Where(address => !there.Any(one => one.Address.Equals(address)))];
        Surplus = [.. there.Where(address => !wanted.Contains(address.Address))];
        Wanted = wanted;
    }

    internal IReadOnlyList<IPAddress> Missing { get; }
    internal IReadOnlyList<LinkAddress> Surplus { get; }
    private IReadOnlySet<IPAddress> Wanted { get; }

    /// <summary>Looks at the namespace of a route socket.</summary>
    /// <exception cref="IOException">It has no bridge, or several, and addresses are wanted.</exception>
    internal static VirtualAddresses Read(NetlinkSocket socket, VipNetwork network, IReadOnlySet<IPAddress> wanted)
    {
        var bridges = new RouteLinks(socket).Dump().Where(link => link.Kind == "bridge").ToList();
        if (bridges.Count != 1 && wanted.Count > 0)
            throw new IOException(
                $"network namespace {network.Netns} has {bridges.Count} bridges; exactly one is needed to hold the service VIPs");
        return new VirtualAddresses(socket, network, bridges.Count == 1 ? bridges[0].Index : 0, wanted);
    }

    internal void Add(IPAddress address) => _addresses.Replace(address.AddressFamily == AddressFamily.InterNetworkV6
        // Never the source of anything by itself: deprecated, as in IPv4 scope host. No duplicate detection: every node has it.
        ? new LinkAddress
        {
            Interface = _bridge,
            Address = address,
            PrefixLength = 128,
            Flags = AddressFlags.NoDad | AddressFlags.NoPrefixRoute,
            PreferredLifetime = TimeSpan.Zero,
            Protocol = Maker,
        }
        : new LinkAddress { Interface = _bridge, Address = address, PrefixLength = 32, Scope = ScopeHost, Protocol = Maker });

    /// <summary>
    /// Waits for the kernel's local routes to the IPv6 addresses of <see cref="Missing"/>, once all are added. The kernel inserts them from
    /// a work queue (addrconf_dad_work), even without duplicate detection. Until then an address receives nothing, and
    /// <see cref="RouteDifference"/> would miss the route that it has to remove.
    /// </summary>
    /// <returns>The addresses whose route did not appear in time.</returns>
    internal IReadOnlyCollection<IPAddress> WaitForKernelRoutes()
    {
        var pending = Missing.Where(address => address.AddressFamily == AddressFamily.InterNetworkV6).ToHashSet();
        for (var pauseMs = 1; pending.Count > 0; pauseMs *= 2)
        {
            pending.ExceptWith(LocalRoutes().Where(route => route.Protocol != Maker).Select(route => route.Destination.BaseAddress));
            if (pending.Count == 0 || pauseMs > MaxPauseMs)
                break;
            Thread.Sleep(pauseMs);
        }
        return pending;
    }

    internal void Remove(LinkAddress address) => _addresses.Delete(address);

    /// <summary>
    /// What the node itself sends to a virtual address has the node's own as its source: the kernel's own route says the
    /// virtual one, and a server that is asked by its own service's address answers into the void.
    /// </summary>
    /// <returns>What must change, as text and deed.</returns>
    internal List<(string What, Action Deed)> RouteDifference()
    {
        var changes = new List<(string, Action)>();
        var local = LocalRoutes();
        foreach (var address in Wanted)
        {
            var source = address.AddressFamily == AddressFamily.InterNetworkV6 ? _network.NodeAddress6 : _network.NodeAddress4;
            if (source is null)
                continue;
            var destination = NetworkPrefix.Only(address);
            var own = local.Where(route => route.Destination == destination && route.Protocol == Maker && source.Equals(route.Source))
                .ToList();
            var others = local.Where(route => route.Destination == destination && !own.Contains(route)).ToList();
            var wanted = new Route
            {
                Destination = destination,
                Interface = _bridge,
                Source = source,
                Table = Route.LocalTable,
                Type = RouteType.Local,
                Scope = ScopeHost,
                Protocol = Maker,
            };
            if (own.Count == 0)
                changes.Add(($"local route to {address} with source {source}", () => _routes.Replace(wanted)));
            // In IPv4 the replacement takes the place of the kernel's; in IPv6 it stands beside it.
            if (address.AddressFamily == AddressFamily.InterNetworkV6)
                changes.AddRange(
                    others.Select(other => ($"kernel-generated local route to {address} removed", (Action)(() => _routes.Delete(other)))));
        }
        changes.AddRange(local.Where(route => route.Protocol == Maker && !Wanted.Contains(route.Destination.BaseAddress))
            .Select(stale => ($"local route to {stale.Destination.BaseAddress} removed", (Action)(() => _routes.Delete(stale)))));
        return changes;
    }

    private List<Route> LocalRoutes() =>
        [.. _routes.Dump().Where(
            route => route is { Table: Route.LocalTable, Type: RouteType.Local } && route.Interface == _bridge && _bridge != 0)];

    /// <summary>Kernels before 5.18 do not keep who made an address: there its shape tells.</summary>
    private static bool IsVirtual(LinkAddress address) => address.Protocol switch
    {
        Maker => true,
        0 => address.Address.AddressFamily == AddressFamily.InterNetworkV6
            ? address.PrefixLength == 128 && (address.Flags & AddressFlags.Deprecated) != 0
            : address.PrefixLength == 32 && address.Scope == ScopeHost,
        _ => false,
    };
}
