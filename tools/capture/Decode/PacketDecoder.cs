using System.Buffers.Binary;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Capture.Decode;

/// <summary>Link types of capture files (www.tcpdump.org/linktypes.html) that are understood.</summary>
internal enum LinkType : ushort
{
    /// <summary>Loopback of BSD and macOS: the address family in the capturing machine's byte order.</summary>
    Null = 0,
    Ethernet = 1,
    Ppp = 9,
    Raw = 101,

    /// <summary>Loopback of OpenBSD: as <see cref="Null"/>, in network byte order.</summary>
    Loop = 108,
    LinuxCooked = 113,
    Ipv4 = 228,
    Ipv6 = 229,
    LinuxCooked2 = 276,
}

/// <summary>Takes frames apart. Never throws on what is on the wire: what cannot be read is said in
/// <see cref="DecodedPacket.Malformed"/>.</summary>
/// <param name="vxlanPort">The UDP port of this cluster's tunnels. 4789 (IANA's) and 8472 (Linux' own default) are recognised
/// besides.</param>
internal sealed class PacketDecoder(int vxlanPort = PacketDecoder.IanaVxlanPort)
{
    internal const int IanaVxlanPort = 4789, LinuxVxlanPort = 8472;
    internal const ushort EtherTypeIpv4 = 0x0800, EtherTypeArp = 0x0806,
        EtherTypeVlan = 0x8100, EtherTypeQinQ = 0x88a8, EtherTypeIpv6 = 0x86dd;
    private const int MaxLayers = 4, FamilyOctets = 4, CookedOutgoing = 4;
    private readonly int _vxlanPort = vxlanPort;

    /// <param name="data">What was captured of the frame.</param>
    /// <param name="length">Octets it had on the wire.</param>
    public DecodedPacket Decode(LinkType link, ReadOnlySpan<byte> data, int length, long timeNs = 0, string point = "")
    {
        var packet = new DecodedPacket { TimeNs = timeNs, Point = point, Length = length, Cut = length > data.Length, End = data.Length };
        switch (link)
        {
            case LinkType.Ethernet:
                Ethernet(packet, data, 0);
                break;
            case LinkType.LinuxCooked when data.Length >= 16:
                // Only the packet type: sent, or received for this host or for another.
                (packet.CookedPlace, packet.IsCookedOutgoing) = (data[1] + 1, data[1] == CookedOutgoing);
                Network(packet, BinaryPrimitives.ReadUInt16BigEndian(data[14..]), data[16..], 0);
                break;
            case LinkType.LinuxCooked2 when data.Length >= 20:
                // The interface index, and whether the packet was sent.
                packet.CookedPlace = BinaryPrimitives.ReadInt32BigEndian(data[4..]) * 2 + (data[10] == CookedOutgoing ? 1 : 0);
                packet.IsCookedOutgoing = data[10] == CookedOutgoing;
                Network(packet, BinaryPrimitives.ReadUInt16BigEndian(data), data[20..], 0);
                break;
            case LinkType.Raw or LinkType.Ipv4 or LinkType.Ipv6 when data.Length > 0:
                Network(packet, data[0] >> 4 == 6 ? EtherTypeIpv6 : EtherTypeIpv4, data, 0);
                break;
            case LinkType.Null or LinkType.Loop when data.Length > FamilyOctets:
                Loopback(packet, data);
                break;
            case LinkType.Ppp when data.Length > 4:
                Ppp(packet, data);
                break;
            default:
                if (Enum.IsDefined(link))
                    packet.Malformed = packet.Cut ? null : "truncated link-layer header";
                else
                    packet.UnknownLink = (int)link;
                break;
        }
        return packet;
    }

    /// <summary>A frame inside a VXLAN packet, or the packet inside an ICMP error.</summary>
    /// <param name="start">Of <paramref name="data"/> in the outermost frame.</param>
    internal DecodedPacket? Nested(ReadOnlySpan<byte> data, int start, int depth, bool cut, bool frame)
    {
        if (depth >= MaxLayers || data.Length == 0)
            return null;
        var inner = new DecodedPacket { Length = data.Length, Cut = cut, Start = start, End = start + data.Length };
        if (frame)
            Ethernet(inner, data, depth);
        else
            Network(inner, data[0] >> 4 == 6 ? EtherTypeIpv6 : EtherTypeIpv4, data, depth);
        return inner;
    }

    /// <summary>Whether a datagram to a port carries VXLAN; on a port that is not this cluster's, only when it has a VXLAN
    /// header.</summary>
    internal bool IsVxlan(int destinationPort, ReadOnlySpan<byte> payload) => destinationPort == _vxlanPort
        || (destinationPort is IanaVxlanPort or LinuxVxlanPort && payload is [0x08, 0, 0, 0, _, _, _, 0, ..]);

    private void Loopback(DecodedPacket packet, ReadOnlySpan<byte> data)
    {
        // 2 is AF_INET everywhere; AF_INET6 is 24, 28 or 30 on the BSDs and macOS, and 10 on Linux. The first octet that is not zero tells
        // in either byte order.
        var family = data[0] != 0 ? data[0] : data[FamilyOctets - 1];
        Network(packet, family == 2 ? EtherTypeIpv4 : EtherTypeIpv6, data[FamilyOctets..], 0);
    }

    private void Ppp(DecodedPacket packet, ReadOnlySpan<byte> data)
    {
        // RFC 1662: address and control, which many senders leave out.
        if (data[0] == 0xff && data[1] == 0x03)
            data = data[2..];
        switch (BinaryPrimitives.ReadUInt16BigEndian(data))
        {
            case 0x0021:
                Network(packet, EtherTypeIpv4, data[2..], 0);
                break;
            case 0x0057:
                Network(packet, EtherTypeIpv6, data[2..], 0);
                break;
        }
    }

    private void Ethernet(DecodedPacket packet, ReadOnlySpan<byte> data, int depth)
    {
        const int header = 14, tag = 4;
        if (data.Length < header)
        {
            packet.Malformed = packet.Cut ? null : $"Ethernet: truncated header ({data.Length} bytes)";
            return;
        }
        var type = BinaryPrimitives.ReadUInt16BigEndian(data[12..]);
        var at = header;
        int? vlan = null;
        while (type is EtherTypeVlan or EtherTypeQinQ && data.Length >= at + tag)
        {
            vlan = BinaryPrimitives.ReadUInt16BigEndian(data[at..]) & 0xfff;
            type = BinaryPrimitives.ReadUInt16BigEndian(data[(at + 2)..]);
            at += tag;
        }
        packet.Ethernet = new EthernetHeader(MacAddress.Read(data[6..]), MacAddress.Read(data), type, vlan);
        Network(packet, type, data[at..], depth);
    }

    private void Network(DecodedPacket packet, ushort type, ReadOnlySpan<byte> data, int depth)
    {
        packet.NetworkStart = packet.End - data.Length;
        switch (type)
        {
            case EtherTypeArp:
                ArpDecoder.Decode(packet, data);
                break;
            case EtherTypeIpv4:
                IpDecoder.Decode4(this, packet, data, depth);
                break;
            case EtherTypeIpv6:
                IpDecoder.Decode6(this, packet, data, depth);
                break;
        }
    }
}
