using System.Buffers.Binary;
using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Tools.Capture.Decode;

/// <summary>IPv4 (RFC 791) and IPv6 with its extension headers (RFC 8200 section 4).</summary>
internal static class IpDecoder
{
    internal const byte Icmp4 = 1, Tcp = 6, Udp = 17, Icmp6 = 58;
    private const byte HopByHop = 0, Routing = 43, FragmentHeader = 44, Authentication = 51, NoNextHeader = 59, DestinationOptions = 60;

    public static void Decode4(PacketDecoder decoder, DecodedPacket packet, ReadOnlySpan<byte> data, int depth)
    {
        const int min = 20;
        if (data.Length < min)
        {
            packet.Malformed ??= packet.Cut ? null : $"IPv4: truncated header ({data.Length} bytes)";
            return;
        }
        var header = (data[0] & 0xf) * 4;
        int total = BinaryPrimitives.ReadUInt16BigEndian(data[2..]);
        if (data[0] >> 4 != 4 || header < min || (total != 0 && total < header))
        {
            packet.Malformed ??= $"IPv4: invalid header (version {data[0] >> 4}, header length {header}, total length {total})";
            return;
        }
        if (total == 0)
            total = OffloadedLength(packet, data);
        // keepalived's 'auth_type AH' puts an authentication header (RFC 4302) before the advertisement.
        var authentication = data[9] == Authentication && data.Length >= header + 2 && data[header] == VrrpPacket.ProtocolNumber
            ? (data[header + 1] + 2) * 4
            : 0;
        var fragment = BinaryPrimitives.ReadUInt16BigEndian(data[6..]);
        packet.Ip = new IpHeader(
            new IPAddress(data.Slice(12, 4)),
            new IPAddress(data.Slice(16, 4)),
            authentication > 0 ? data[header] : data[9],
            data[8],
            total,
            (fragment & 0x4000) != 0,
            (fragment & 0x2000) != 0,
            (fragment & 0x1fff) * 8,
            BinaryPrimitives.ReadUInt16BigEndian(data[4..]),
            // A card that computes the checksum gets the field as 0.
            data.Length >= header && data[10..12] is not [0, 0] ? InternetChecksum.Finish(InternetChecksum.Add(0, data[..header])) == 0
                : null);
        Payload(decoder, packet, data, header + authentication, total, depth);
    }

    public static void Decode6(PacketDecoder decoder, DecodedPacket packet, ReadOnlySpan<byte> data, int depth)
    {
        const int header = 40;
        if (data.Length < header)
        {
            packet.Malformed ??= packet.Cut ? null : $"IPv6: truncated header ({data.Length} bytes)";
            return;
        }
        if (data[0] >> 4 != 6)
        {
            packet.Malformed ??= $"IPv6: invalid version {data[0] >> 4}";
            return;
        }
        var payload = BinaryPrimitives.ReadUInt16BigEndian(data[4..]);
        var total = payload == 0 && data[6] != NoNextHeader ? OffloadedLength(packet, data) : header + payload;
        var next = data[6];
        var at = header;
        bool more = false;
        int offset = 0, identification = 0;
        while (next is HopByHop or Routing or DestinationOptions or Authentication or FragmentHeader && at + 8 <= data.Length)
        {
            if (next == FragmentHeader)
            {
                var field = BinaryPrimitives.ReadUInt16BigEndian(data[(at + 2)..]);
                (offset, more) = (field & 0xfff8, (field & 1) != 0);
                identification = (int)(BinaryPrimitives.ReadUInt32BigEndian(data[(at + 4)..]) & int.MaxValue);
            }
            var size = next switch
            {
                FragmentHeader => 8,
                Authentication => (data[at + 1] + 2) * 4,
                _ => (data[at + 1] + 1) * 8,
            };
            next = data[at];
            at += size;
            if (offset > 0)
                break;
        }
        packet.Ip = new IpHeader(new IPAddress(data.Slice(8, 16)), new IPAddress(data.Slice(24, 16)), next, data[7], total, true, more,
            offset, identification, null);
        Payload(decoder, packet, data, at, total, depth);
    }

    /// <summary>A segment of more than 64 KiB that the card is to split has 0 in its length field.</summary>
    private static int OffloadedLength(DecodedPacket packet, ReadOnlySpan<byte> data) =>
        data.Length + packet.Length - (packet.End - packet.Start);

    private static void Payload(PacketDecoder decoder, DecodedPacket packet, ReadOnlySpan<byte> data, int header, int total, int depth)
    {
        if (header > data.Length)
        {
            packet.Malformed ??= packet.Cut ? null : "IP: the headers are longer than the packet";
            return;
        }
        // What is beyond the total length is Ethernet's padding; what is short of it was cut, or lies about itself.
        var whole = data.Length >= total;
        if (!whole && !packet.Cut)
            packet.Malformed ??= $"IP: total length is {total}, but the packet has only {data.Length} bytes";
        var payload = data[header..Math.Max(header, Math.Min(total, data.Length))];
        if (packet.Ip!.FragmentOffset > 0)
            return;
        var complete = whole && !packet.Ip.MoreFragments;
        packet.TransportStart = packet.NetworkStart + header;
        switch (packet.Ip.Protocol)
        {
            case Tcp:
                TransportDecoder.Tcp(packet, payload, total - header, complete);
                break;
            case Udp:
                TransportDecoder.Udp(decoder, packet, payload, complete, depth);
                break;
            case Icmp4 or Icmp6:
                IcmpDecoder.Decode(decoder, packet, payload, complete, depth);
                break;
            case VrrpPacket.ProtocolNumber:
                VrrpDecoder.Decode(packet, payload, complete);
                break;
        }
    }
}
