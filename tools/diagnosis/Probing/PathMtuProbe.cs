using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Probing;

/// <summary>A path that drops large packets without the ICMP error that path MTU discovery needs (RFC 2923 section 2.1).</summary>
/// <param name="Mtu">The size of the packets that the sender uses, in bytes.</param>
/// <param name="MaxSize">The largest packet that is answered.</param>
internal sealed record MtuBlackHole(int Mtu, int MaxSize)
{
    // No link is this narrow. A smaller limit is a firewall's rule against large pings, which is 1024 bytes of data as a rule.
    private const int MinLinkMtu = 1100;

    /// <summary>Searches a path that answers small packets. It does no I/O of its own.</summary>
    /// <param name="pathMtu">What the sender's kernel takes for the path MTU now. An ICMP error lowers it.</param>
    /// <param name="isAnswered">Sends packets of a size.</param>
    /// <returns>Null: the packets that the sender would use arrive, or nothing shows that their size is the cause.</returns>
    public static MtuBlackHole? Find(Func<int> pathMtu, Func<int, bool> isAnswered)
    {
        var mtu = int.MaxValue;
        while (pathMtu() is var known && known < mtu)
        {
            if (isAnswered(mtu = known))
                return null;
        }
        if (mtu <= MinLinkMtu || !isAnswered(MinLinkMtu))
            return null;
        var (passes, fails) = (MinLinkMtu, mtu);
        while (fails - passes > 1)
        {
            var size = (passes + fails) / 2;
            (passes, fails) = isAnswered(size) ? (size, fails) : (passes, size);
        }
        // Loss and rate limits do not repeat the same result.
        return !isAnswered(mtu) && isAnswered(passes) && !isAnswered(mtu) && pathMtu() == mtu ? new(mtu, passes) : null;
    }
}

/// <summary>Measures the path from a namespace to one address with echo requests that must not be fragmented.</summary>
internal sealed class PathMtuProbe(NetworkNamespace netns, IPAddress source, IPAddress destination)
{
    private static readonly TimeSpan Timeout = TimeSpan.FromMilliseconds(400), Jitter = TimeSpan.FromMilliseconds(50);
    private readonly bool _isIPv6 = destination.AddressFamily == AddressFamily.InterNetworkV6;

    /// <returns>Null also if the address does not answer ping at all.</returns>
    public MtuBlackHole? FindBlackHole(int maxMtu)
    {
        if (EchoProbe.Send(netns, source, destination, ProbeSender.EchoBytes, Timeout) is not { } roundTrip)
            return null;
        bool Echo(int size) => EchoProbe.Send(netns, source, destination, size, (roundTrip * 2) + Jitter) is not null;
        return MtuBlackHole.Find(() => Math.Min(PathMtu(), maxMtu), size => Echo(size) || Echo(size));
    }

    /// <summary>Whether TCP avoids the black hole, because a router lowers the MSS of connections.</summary>
    public bool IsClamped(int port, MtuBlackHole hole)
    {
        // struct tcp_info (linux/tcp.h): tcpi_options, and tcpi_snd_mss, which leaves out the timestamp option.
        const int tcpInfo = 11, options = 5, sendMss = 16, hasTimestamps = 1, timestampBytes = 12, tcpHeader = 20;
        using var socket = NamespaceSocket.Open(netns, destination.AddressFamily, tcp: true);
        if (BoundedConnect.To(socket, new IPEndPoint(destination, port), Timeout) is not null)
            return false;
        Span<byte> info = stackalloc byte[sendMss + sizeof(int)];
        socket.GetRawSocketOption((int)ProtocolType.Tcp, tcpInfo, info);
        var headers = (_isIPv6 ? 40 : 20) + tcpHeader + ((info[options] & hasTimestamps) != 0 ? timestampBytes : 0);
        return MemoryMarshal.Read<int>(info[sendMss..]) + headers <= hole.MaxSize;
    }

    /// <returns>0: there is no route.</returns>
    private int PathMtu()
    {
        // IP_MTU and IPV6_MTU. Connecting a UDP socket sends nothing.
        const int ipMtu = 14, ipv6Mtu = 24;
        using var socket = NamespaceSocket.Open(netns, destination.AddressFamily, tcp: false);
        socket.Bind(new IPEndPoint(source, 0));
        if (BoundedConnect.To(socket, new IPEndPoint(destination, 1), TimeSpan.Zero) is not null)
            return 0;
        Span<byte> mtu = stackalloc byte[sizeof(int)];
        socket.GetRawSocketOption((int)(_isIPv6 ? ProtocolType.IPv6 : ProtocolType.IP), _isIPv6 ? ipv6Mtu : ipMtu, mtu);
        return MemoryMarshal.Read<int>(mtu);
    }
}
