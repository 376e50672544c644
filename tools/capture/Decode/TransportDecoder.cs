using System.Buffers.Binary;
using System.Text;
using OverlayNet.Dns;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Capture.Decode;

/// <summary>TCP (RFC 9293) and UDP (RFC 768), and what is known by its port.</summary>
internal static class TransportDecoder
{
    private const byte SelectiveAcks = 5, Timestamps = 8;

    /// <summary>The queries of Docker containers are redirected to another port.</summary>
    public static bool IsDnsPort(int port) => port is DnsPorts.Standard or DnsPorts.Redirected;

    /// <param name="wireLength">Of the segment, however much was captured.</param>
    public static void Tcp(DecodedPacket packet, ReadOnlySpan<byte> data, int wireLength, bool complete)
    {
        const int min = 20, upToFlags = 14;
        if (data.Length < (complete ? min : upToFlags))
        {
            packet.Malformed ??= complete ? $"TCP: truncated header ({data.Length} bytes)" : null;
            return;
        }
        var header = (data[12] >> 4) * 4;
        if (header < min || (complete && header > data.Length))
        {
            packet.Malformed ??= $"TCP: invalid header length {header} in a segment of {data.Length} bytes";
            return;
        }
        var payload = header <= data.Length ? data[header..] : default;
        var options = data.Length > min ? data[min..Math.Min(header, data.Length)] : default;
        packet.Tcp = new TcpHeader(
            BinaryPrimitives.ReadUInt16BigEndian(data),
            BinaryPrimitives.ReadUInt16BigEndian(data[2..]),
            BinaryPrimitives.ReadUInt32BigEndian(data[4..]),
            BinaryPrimitives.ReadUInt32BigEndian(data[8..]),
            (TcpFlags)(data[13] & 0x3f),
            Math.Max(0, wireLength - header),
            complete ? Checksum(packet, data, IpDecoder.Tcp, at: 16) : ChecksumState.Unknown,
            OptionValue(options, Timestamps))
        { SelectiveAck = OptionValue(options, SelectiveAcks) };
        if (IsDnsPort(packet.Tcp.SourcePort) || IsDnsPort(packet.Tcp.DestinationPort))
        {
            // Each message has its length in front (RFC 1035 section 4.2.2); one that spans segments is not put together.
            if (payload.Length > 2 && BinaryPrimitives.ReadUInt16BigEndian(payload) is var length && length <= payload.Length - 2)
                packet.Dns = DnsDecoder.Decode(payload.Slice(2, length));
        }
        else
        {
            packet.HttpLine = HttpLine(payload);
        }
    }

    public static void Udp(PacketDecoder decoder, DecodedPacket packet, ReadOnlySpan<byte> data, bool complete, int depth)
    {
        const int header = 8;
        if (data.Length < header)
        {
            packet.Malformed ??= complete ? $"UDP: truncated header ({data.Length} bytes)" : null;
            return;
        }
        var length = BinaryPrimitives.ReadUInt16BigEndian(data[4..]);
        if (complete && (length < header || length > data.Length))
        {
            packet.Malformed ??= $"UDP: invalid length {length} in a datagram of {data.Length} bytes";
            return;
        }
        var given = BinaryPrimitives.ReadUInt16BigEndian(data[6..]) != 0;
        packet.Udp = new UdpHeader(
            BinaryPrimitives.ReadUInt16BigEndian(data),
            BinaryPrimitives.ReadUInt16BigEndian(data[2..]),
            length - header,
            complete && given ? Checksum(packet, data[..length], IpDecoder.Udp, at: 6) : ChecksumState.Unknown);
        var payload = data[header..Math.Max(header, Math.Min((int)length, data.Length))];
        if (decoder.IsVxlan(packet.Udp.DestinationPort, payload))
            Vxlan(decoder, packet, payload, complete, depth);
        else if (IsDnsPort(packet.Udp.SourcePort) || IsDnsPort(packet.Udp.DestinationPort))
            packet.Dns = DnsDecoder.Decode(payload);
        // A UDP health check sends an empty datagram.
        if (packet.Udp is { SourcePort: DnsPorts.Standard } or { DestinationPort: DnsPorts.Standard } && packet.Dns is null && complete
            && payload.Length > 0)
            packet.Malformed ??= "DNS: the message cannot be parsed";
    }

    private static void Vxlan(PacketDecoder decoder, DecodedPacket packet, ReadOnlySpan<byte> data, bool complete, int depth)
    {
        const int header = 8;
        const byte vniFlag = 0x08;
        if (data.Length < header || (data[0] & vniFlag) == 0)
        {
            packet.Malformed ??= complete || data.Length >= header ? "VXLAN: the header is truncated or has no VNI" : null;
            return;
        }
        packet.Vxlan = new VxlanHeader((int)(BinaryPrimitives.ReadUInt32BigEndian(data[4..]) >> 8));
        packet.Inner = decoder.Nested(data[header..], packet.TransportStart + 2 * header, depth + 1, packet.Cut || !complete, frame: true);
    }

    /// <param name="at">Where in the segment the checksum is.</param>
    internal static ChecksumState Checksum(DecodedPacket packet, ReadOnlySpan<byte> segment, byte protocol, int at)
    {
        var pseudo = InternetChecksum.PseudoHeader(packet.Ip!.Source, packet.Ip.Destination, segment.Length, protocol);
        // CHECKSUM_PARTIAL (linux/skbuff.h): the field has the pseudo-header's sum, not complemented.
        if (BinaryPrimitives.ReadUInt16BigEndian(segment[at..]) == (ushort)~InternetChecksum.Finish(pseudo))
            return ChecksumState.Offloaded;
        return InternetChecksum.Finish(InternetChecksum.Add(pseudo, segment)) == 0 ? ChecksumState.Right : ChecksumState.Wrong;
    }

    /// <summary>The first four bytes of a TCP option.</summary>
    private static uint? OptionValue(ReadOnlySpan<byte> options, byte kind)
    {
        const byte padding = 1;
        while (true)
        {
            if (options.Length >= 6 && options[0] == kind)
                return BinaryPrimitives.ReadUInt32BigEndian(options[2..]);
            if (options is [padding, ..])
                options = options[1..];
            else if (options is [> padding, >= 2 and var length, ..] && length <= options.Length)
                options = options[length..];
            else
                return null;
        }
    }

    private static string? HttpLine(ReadOnlySpan<byte> payload)
    {
        const int longest = 120;
        if (!(payload.StartsWith("HTTP/1."u8) || payload.StartsWith("GET "u8)
            || payload.StartsWith("POST "u8) || payload.StartsWith("HEAD "u8)
            || payload.StartsWith("PUT "u8) || payload.StartsWith("DELETE "u8)))
            return null;
        var end = payload.IndexOfAny((byte)'\r', (byte)'\n');
        var line = payload[..Math.Min(longest, end < 0 ? payload.Length : end)];
        // A client must not be able to send escape sequences to the operator's terminal.
        return string.Concat(Encoding.Latin1.GetString(line).Select(letter => char.IsControl(letter) ? '.' : letter));
    }
}
