using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Ingress;

/// <summary>A listening TCP socket, or a UDP socket without a peer.</summary>
internal readonly record struct Listener(byte Protocol, IPAddress Address, ushort Port, uint Inode)
{
    private const int FirstEphemeralPort = 32768;

    /// <summary>It may be a client's socket, which is gone in a moment.</summary>
    internal bool MayBeClient => Protocol == VipPort.Udp && Port >= FirstEphemeralPort;

    internal bool IsOnAllAddresses => Address.Equals(IPAddress.Any) || Address.Equals(IPAddress.IPv6Any);

    /// <summary>Whether publishing the ports would take its traffic. One on all IPv6 addresses usually takes IPv4 too.</summary>
    internal bool IsIn(PortRange ports) => ports.Protocol == Protocol && ports.Covers(Port) && (IsOnAllAddresses
        ? Address.AddressFamily == AddressFamily.InterNetworkV6 || ports.On?.BaseAddress.AddressFamily != AddressFamily.InterNetworkV6
        : ports.Covers(Address));
}

/// <summary>A host's listening sockets, addresses and links at one moment. Each is read when it is first needed.</summary>
/// <param name="reserved">See <see cref="IngressHost.Reserved"/>.</param>
public sealed class HostSockets(NetworkNamespace host, IReadOnlyList<IPEndPoint> reserved)
{
    private Dictionary<byte, List<Listener>> Listeners { get; init; } = [];

    internal HashSet<IPAddress> Addresses => field ??= [.. LinkAddresses.Select(address => address.Address)];

    /// <summary>Bridges that have only containers, such as Docker's.</summary>
    internal IEnumerable<string> ContainerBridges => Links.Where(link => link.Kind == "bridge")
        .ExceptBy(Links.Where(port => port.Kind != "veth").Select(port => port.Master), bridge => bridge.Index)
        .Select(bridge => bridge.Name).Order(StringComparer.Ordinal);

    /// <summary>Addresses of lo and of dummy links, which other hosts can reach only through some other link.</summary>
    internal IEnumerable<IPAddress> AddressesWithoutLink =>
        from address in LinkAddresses
        join link in Links on address.Interface equals link.Index
        where (link.Kind == "dummy" || link.Flags.HasFlag(LinkFlags.Loopback)) && !IPAddress.IsLoopback(address.Address)
            && !address.Address.IsIPv6LinkLocal
        select address.Address;

    private List<LinkAddress> LinkAddresses => field ??= Read(route => new RouteAddresses(route).Dump());

    private List<Link> Links => field ??= Read(route => new RouteLinks(route).Dump());

    /// <summary>The process that has one of the ports; null: none has, or they are for addresses that this host does not have.</summary>
    public static PortHolder? HolderOnThisHost(PortRange ports, IReadOnlyList<IPEndPoint> reserved) => HolderFinder(reserved)(ports);

    /// <summary><see cref="HolderOnThisHost"/> for many ports. The sockets are read once, because that takes milliseconds.</summary>
    public static Func<PortRange, PortHolder?> HolderFinder(IReadOnlyList<IPEndPoint> reserved)
    {
        var listeners = new Dictionary<byte, List<Listener>>();
        return ports =>
        {
            using var host = NetworkNamespace.OpenHost();
            var sockets = new HostSockets(host, reserved) { Listeners = listeners };
            return sockets.Holding(ports).Take(1).Where(_ => sockets.HasAddressFor(ports)).Select(PortHolder.Of).FirstOrDefault();
        };
    }

    /// <summary>The addresses on which a port of this host has a listening socket.</summary>
    public static List<IPAddress> AddressesOnThisHost(byte protocol, ushort port)
    {
        using var host = NetworkNamespace.OpenHost();
        var listeners = new HostSockets(host, []).ReadListeners(protocol);
        return [.. listeners.Where(listener => listener.Port == port).Select(listener => listener.Address)];
    }

    internal IEnumerable<Listener> Holding(PortRange ports)
    {
        if (!Listeners.TryGetValue(ports.Protocol, out var listeners))
            Listeners[ports.Protocol] = listeners = ReadListeners(ports.Protocol);
        return listeners.Where(listener => listener.IsIn(ports));
    }

    internal bool HasAddressFor(PortRange ports) =>
        ports.On is not { } on || IPAddress.IsLoopback(on.BaseAddress) || Addresses.Any(on.Contains);

    private List<Listener> ReadListeners(byte protocol) =>
    [
        .. from socket in protocol == VipPort.Tcp ? SocketTable.Tcp(host) : SocketTable.Udp(host)
           where !reserved.Contains(new IPEndPoint(socket.Address, socket.Port))
           select new Listener(protocol, socket.Address, (ushort)socket.Port, socket.Inode),
    ];

    private T Read<T>(Func<NetlinkSocket, T> read)
    {
        using var route = NetlinkSocket.Open(NetlinkProtocol.Route, host);
        return read(route);
    }
}
