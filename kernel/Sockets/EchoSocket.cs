using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;

namespace OverlayNet.Kernel;

/// <summary>Sends many ICMP or ICMPv6 echo requests without waiting, and tells their replies apart by sequence number.</summary>
public sealed class EchoSocket : IDisposable
{
    private const int HeaderLength = 8, IPv4Header = 20, IPv6Header = 40, BufferBytes = 4 << 20;
    private const byte Request4 = 8, Reply4 = 0, Request6 = 128, Reply6 = 129;

    private readonly ProbeSocket _socket;
    private readonly bool _v6;
    private readonly ushort _identifier;

    /// <summary>Opens the socket in the calling thread's namespace.</summary>
    /// <param name="source">May be the unspecified address.</param>
    /// <exception cref="KernelException">The namespace does not have the source address.</exception>
    public EchoSocket(IPAddress source, ushort identifier)
    {
        (_v6, _identifier) = (source.AddressFamily == AddressFamily.InterNetworkV6, identifier);
        _socket = ProbeSocket.From(source, Libc.SOCK_RAW, (int)(_v6 ? ProtocolType.IcmpV6 : ProtocolType.Icmp));
        _socket.SetBuffers(BufferBytes);
    }

    /// <param name="packetOctets">The size of the whole IP packet; 0: the smallest.</param>
    public void Send(IPAddress destination, ushort sequence, int packetOctets = 0)
    {
        var packet = new byte[Math.Max(HeaderLength, packetOctets - (_v6 ? IPv6Header : IPv4Header))];
        packet[0] = _v6 ? Request6 : Request4;
        BinaryPrimitives.WriteUInt16BigEndian(packet.AsSpan(4), _identifier);
        BinaryPrimitives.WriteUInt16BigEndian(packet.AsSpan(6), sequence);
        // The kernel fills in ICMPv6's checksum (RFC 3542 section 3.1), but not ICMP's.
        if (!_v6)
            BinaryPrimitives.WriteUInt16BigEndian(packet.AsSpan(2), InternetChecksum.Finish(InternetChecksum.Add(0, packet)));
        _socket.Send(packet, ProbeSocket.AddressOf(destination, 0));
    }

    /// <returns>The sequence numbers of the replies since the last call.</returns>
    public List<ushort> ReadReplies()
    {
        var sequences = new List<ushort>();
        Span<byte> buffer = stackalloc byte[128];
        while (_socket.Receive(buffer) is [var first, ..] packet)
        {
            // A raw IPv4 socket delivers the IP header too.
            var message = _v6 ? packet : packet[((first & 15) * 4)..];
            if (message.Length >= HeaderLength && message[0] == (_v6 ? Reply6 : Reply4)
                && BinaryPrimitives.ReadUInt16BigEndian(message[4..]) == _identifier)
                sequences.Add(BinaryPrimitives.ReadUInt16BigEndian(message[6..]));
        }

        return sequences;
    }

    public void Dispose() => _socket.Dispose();
}
