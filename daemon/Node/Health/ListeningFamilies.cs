using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip;

namespace OverlayNet.Daemon.Health;

/// <summary>
/// Finds this node's dual-stack backends that listen in only one address family, by reading their sockets. That needs no health check,
/// and sends nothing to the server. Not thread-safe.
/// </summary>
internal sealed class ListeningFamilies(string nodeId, TimeProvider time)
{
    /// <summary>How often a new backend is read: its server is about to start.</summary>
    public static readonly TimeSpan Often = TimeSpan.FromMilliseconds(200);

    public static readonly TimeSpan Seldom = TimeSpan.FromSeconds(5);
    private const int MinEphemeralPort = 32768;
    private static readonly TimeSpan NewFor = TimeSpan.FromSeconds(30);
    private Dictionary<string, Reading> _readings = [];

    public bool HasBackends => _readings.Count > 0;

    public bool HasNewBackends => _readings.Values.Any(IsNew);

    /// <summary>Reads the backends that are due.</summary>
    /// <returns>By backend id, each <see cref="Backend.MissingIpVersion"/> that differs from the stored one.</returns>
    public Dictionary<string, int> Read(Snapshot snapshot)
    {
        var now = time.GetTimestamp();
        var backends = snapshot.BackendsOn(nodeId)
            .Where(backend => backend is { ServiceId: not null, Address4: not null, Address6: not null, Endpoint.Netns.Length: > 0 })
            .ToList();
        _readings = backends.ToDictionary(backend => backend.Id, backend => _readings.GetValueOrDefault(backend.Id) ?? new Reading(now));
        var due = backends.FindAll(backend => _readings[backend.Id] is var last
            && (last.At is not { } at || time.GetElapsedTime(at) >= (IsNew(last) ? Often : Seldom)));
        due.ForEach(Update);
        return backends.Where(backend => _readings[backend.Id].Missing is { } missing && missing != backend.MissingIpVersion)
            .ToDictionary(backend => backend.Id, backend => _readings[backend.Id].Missing!.Value);

        void Update(Backend backend) => _readings[backend.Id] = _readings[backend.Id] with
        {
            At = now,
            Missing = snapshot.Services.GetValueOrDefault(backend.ServiceId!) is { } service
                ? Judge(service, backend, Sockets(backend.Endpoint.Netns))
                : null,
        };
    }

    /// <summary>Pure. A version is missing if one of the service's ports lacks it and all of them have the other.</summary>
    /// <returns>4 or 6; 0: neither. Null: nothing listens on the service's ports.</returns>
    internal static int? Judge(Service service, Backend backend, IEnumerable<DiagSocket> sockets)
    {
        // A UDP client's socket looks like a server's, but has an ephemeral port.
        var ports = sockets.Where(socket =>
                (service.ForwardsEveryPort() && (socket.Protocol == VipPort.Tcp || socket.Local.Port < MinEphemeralPort))
                || service.Ports.Any(port => socket.Protocol == port.Protocol.Number()
                    && socket.Local.Port >= port.Target && socket.Local.Port < port.Target + port.Count))
            .GroupBy(socket => (socket.Protocol, socket.Local.Port), (_, same) => (Four: same.Any(TakesFour), Six: same.Any(TakesSix)))
            .Where(port => port.Four || port.Six).ToList();
        return ports.Count == 0 ? null : (ports.TrueForAll(port => port.Four), ports.TrueForAll(port => port.Six)) switch
        {
            (true, false) => 6,
            (false, true) => 4,
            _ => 0,
        };

        bool TakesSix(DiagSocket socket) => socket.Local.Address.Equals(IPAddress.IPv6Any) || socket.Local.Address.Equals(backend.Address6);

        bool TakesFour(DiagSocket socket) =>
            socket.Local.Address is { AddressFamily: AddressFamily.InterNetworkV6, IsIPv4MappedToIPv6: false }
            ? socket.Local.Address.Equals(IPAddress.IPv6Any) && !socket.IsIPv6Only
            : socket.Local.Address.MapToIPv4() is var address && (address.Equals(IPAddress.Any) || address.Equals(backend.Address4));
    }

    private bool IsNew(Reading reading) => reading.Missing is null && time.GetElapsedTime(reading.Since) < NewFor;

    private static List<DiagSocket> Sockets(string path)
    {
        try
        {
            using var netns = NetworkNamespace.Open(path);
            using var netlink = NetlinkSocket.Open(NetlinkProtocol.SockDiag, netns);
            return [.. SockDiag.Servers(netlink, VipPort.Tcp), .. SockDiag.Servers(netlink, VipPort.Udp)];
        }
        catch (KernelException)
        {
            // The container has ended, or this kernel cannot list sockets: what is stored stays.
            return [];
        }
    }

    /// <param name="Since">When the backend was first seen.</param>
    private sealed record Reading(long Since, long? At = null, int? Missing = null);
}
