using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;

namespace OverlayNet.Kernel;

/// <summary>The control bits of a TCP header (RFC 9293 section 3.1).</summary>
[Flags]
public enum TcpControls : byte
{
    None = 0,
    Fin = 0x01,
    Syn = 0x02,
    Reset = 0x04,
    Ack = 0x10,
}

/// <summary>The headers of a TCP segment in an IP packet.</summary>
/// <param name="Length">Of its data.</param>
public sealed record TcpSegment(IPEndPoint Source, IPEndPoint Destination, TcpControls Controls, uint Sequence, uint Acknowledged,
    int Length = 0)
{
    private const byte Tcp = 6, HopLimit = 64;
    private const int Ip4Header = 20, Ip6Header = 40, TcpHeader = 20;

    /// <summary>The sequence number that its receiver expects after it.</summary>
    public uint End => Sequence + (uint)Length + ((Controls & (TcpControls.Syn | TcpControls.Fin)) == 0 ? 0u : 1u);

    /// <param name="packet">From the IP header on. The data may be cut off.</param>
    /// <returns>Null: it is no TCP segment, or a fragment, or has IPv6 extension headers.</returns>
    public static TcpSegment? Parse(ReadOnlySpan<byte> packet)
    {
        if (packet.Length < Ip4Header + TcpHeader)
            return null;
        var isIPv6 = packet[0] >> 4 == 6;
        var (start, protocol, source, size) = isIPv6 ? (Ip6Header, packet[6], 8, 16) : ((packet[0] & 0xf) * 4, packet[9], 12, 4);
        if (protocol != Tcp || packet.Length < start + TcpHeader || (!isIPv6 && (U16(packet, 6) & 0x3fff) != 0))
            return null;
        var tcp = packet[start..];
        var length = (isIPv6 ? U16(packet, 4) : U16(packet, 2) - start) - (tcp[12] >> 4) * 4;
        return length < 0 ? null : new TcpSegment(new(new IPAddress(packet.Slice(source, size)), U16(tcp, 0)),
            new(new IPAddress(packet.Slice(source + size, size)), U16(tcp, 2)), (TcpControls)tcp[13],
            BinaryPrimitives.ReadUInt32BigEndian(tcp[4..]), BinaryPrimitives.ReadUInt32BigEndian(tcp[8..]), length);
    }

    /// <summary>An IP packet without data. The kernel fills in the checksum of an IPv4 header.</summary>
    public byte[] ToPacket()
    {
        byte[] addresses = [.. Source.Address.GetAddressBytes(), .. Destination.Address.GetAddressBytes()];
        var tcp = new byte[TcpHeader];
        BinaryPrimitives.WriteUInt16BigEndian(tcp, (ushort)Source.Port);
        BinaryPrimitives.WriteUInt16BigEndian(tcp.AsSpan(2), (ushort)Destination.Port);
        BinaryPrimitives.WriteUInt32BigEndian(tcp.AsSpan(4), Sequence);
        BinaryPrimitives.WriteUInt32BigEndian(tcp.AsSpan(8), Acknowledged);
        (tcp[12], tcp[13]) = (TcpHeader / 4 << 4, (byte)Controls);
        BinaryPrimitives.WriteUInt16BigEndian(tcp.AsSpan(16), InternetChecksum.Finish(
            InternetChecksum.Add(InternetChecksum.PseudoHeader(Source.Address, Destination.Address, TcpHeader, Tcp), tcp)));
        return Source.AddressFamily == AddressFamily.InterNetworkV6
            ? [0x60, 0, 0, 0, 0, TcpHeader, Tcp, HopLimit, .. addresses, .. tcp]
            : [0x45, 0, 0, Ip4Header + TcpHeader, 0, 0, 0x40, 0, HopLimit, Tcp, 0, 0, .. addresses, .. tcp];
    }

    private static ushort U16(ReadOnlySpan<byte> bytes, int at) => BinaryPrimitives.ReadUInt16BigEndian(bytes[at..]);
}
