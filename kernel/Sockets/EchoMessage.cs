using System.Buffers.Binary;

namespace OverlayNet.Kernel;

/// <summary>ICMP and ICMPv6 echo messages, as a raw socket sends and receives them.</summary>
internal static class EchoMessage
{
    /// <summary>Enough for a reply's headers, whatever IPv4 options it has.</summary>
    public const int MaxHeaderBytes = 128;

    private const int HeaderLength = 8, IPv4Header = 20, IPv6Header = 40;
    private const byte Request4 = 8, Reply4 = 0, Request6 = 128, Reply6 = 129;

    /// <param name="packetOctets">The size of the whole IP packet; 0: the smallest.</param>
    public static byte[] Request(bool v6, ushort identifier, ushort sequence, int packetOctets)
    {
        var message = new byte[Math.Max(HeaderLength, packetOctets - (v6 ? IPv6Header : IPv4Header))];
        message[0] = v6 ? Request6 : Request4;
        BinaryPrimitives.WriteUInt16BigEndian(message.AsSpan(4), identifier);
        BinaryPrimitives.WriteUInt16BigEndian(message.AsSpan(6), sequence);
        // The kernel fills in ICMPv6's checksum (RFC 3542 section 3.1), but not ICMP's.
        if (!v6)
            BinaryPrimitives.WriteUInt16BigEndian(message.AsSpan(2), InternetChecksum.Finish(InternetChecksum.Add(0, message)));
        return message;
    }

    /// <returns>Null: the packet is not a reply with this identifier.</returns>
    public static ushort? SequenceOfReply(bool v6, ushort identifier, ReadOnlySpan<byte> packet)
    {
        // A raw IPv4 socket delivers the IP header too.
        var message = v6 ? packet : packet[((packet[0] & 15) * 4)..];
        return message.Length >= HeaderLength && message[0] == (v6 ? Reply6 : Reply4)
            && BinaryPrimitives.ReadUInt16BigEndian(message[4..]) == identifier
            ? BinaryPrimitives.ReadUInt16BigEndian(message[6..])
            : null;
    }
}
