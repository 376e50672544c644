using System.Buffers.Binary;
using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using System.Text;
using OverlayNet.Kernel;
using PacketDotNet;
using PacketDotNet.Utils;
using ProtocolType = PacketDotNet.ProtocolType;

namespace OverlayNet.UnitTests.Tools.Capture;

/// <summary>
/// Well-formed frames to take apart. Headers and checksums are PacketDotNet's, and what it does not know is written from the RFCs: nothing
/// of the product takes part, so that its reading cannot agree with a mistake in its writing.
/// </summary>
internal static class Frames
{
    public static readonly MacAddress MacA = MacAddress.Parse("02:00:00:00:00:0a"), MacB = MacAddress.Parse("02:00:00:00:00:0b");

    public static byte[] Ip(string source, string destination, byte protocol, byte[] payload, MacAddress? destinationMac = null,
        byte hopLimit = 64)
    {
        var packet = Between(source, destination, hopLimit);
        packet.PayloadData = payload;
        packet.Protocol = (ProtocolType)protocol;
        packet.PayloadLength = (ushort)payload.Length;
        return Finish(packet, destinationMac);
    }

    public static byte[] Udp(string source, string destination, int sourcePort, int destinationPort, byte[] payload,
        bool moreFragments = false)
    {
        var packet = Between(source, destination);
        var segment = new UdpPacket((ushort)sourcePort, (ushort)destinationPort) { PayloadData = payload };
        packet.PayloadPacket = segment;
        segment.UpdateUdpChecksum();
        if (moreFragments)
            ((IPv4Packet)packet).FragmentFlags = 1;
        return Finish(packet);
    }

    public static byte[] Tcp(string source, string destination, int sourcePort, int destinationPort, byte flags, uint sequence = 1,
        byte[]? payload = null, MacAddress? destinationMac = null, ushort id = 0, uint? timestamp = null)
    {
        var packet = Between(source, destination);
        (packet as IPv4Packet)?.Id = id;
        // RFC 7323, section 3.2, after two bytes of padding.
        byte[] options = timestamp is { } time ? [1, 1, 8, 10, 0, (byte)(time >> 16), (byte)(time >> 8), (byte)time, 0, 0, 0, 0] : [];
        var segment = new TcpPacket(new ByteArraySegment([.. new byte[12], (byte)((20 + options.Length) << 2), .. new byte[7], .. options]))
        {
            SourcePort = (ushort)sourcePort,
            DestinationPort = (ushort)destinationPort,
            SequenceNumber = sequence,
            Flags = flags,
            PayloadData = payload ?? [],
        };
        packet.PayloadPacket = segment;
        segment.UpdateTcpChecksum();
        return Finish(packet, destinationMac);
    }

    /// <summary>RFC 7348, section 5.</summary>
    public static byte[] Vxlan(string source, string destination, int vni, byte[] inner) =>
        Udp(source, destination, 50000, 4789, [0x08, 0, 0, 0, (byte)(vni >> 16), (byte)(vni >> 8), (byte)vni, 0, .. inner]);

    public static byte[] Arp(int operation, MacAddress senderMac, string sender, string target) =>
        Ethernet(new ArpPacket((ArpOperation)operation, Address(default), IPAddress.Parse(target), Address(senderMac),
            IPAddress.Parse(sender)), senderMac, MacB);

    /// <summary>RFC 9568, section 5: version 3, with the pseudo-header in the checksum.</summary>
    public static byte[] Vrrp(string source, byte vrid, byte priority, int intervalCs = 100, string address = "192.0.2.100",
        byte hopLimit = 255)
    {
        const byte protocol = 112;
        var (from, group) = (IPAddress.Parse(source), IPAddress.Parse(source.Contains(':') ? "ff02::12" : "224.0.0.18"));
        byte[] message = [0x31, vrid, priority, 1, (byte)(intervalCs >> 8), (byte)intervalCs, 0, 0,
            .. IPAddress.Parse(address).GetAddressBytes()];
        byte[] pseudo = from.AddressFamily == AddressFamily.InterNetwork
            ? [.. from.GetAddressBytes(), .. group.GetAddressBytes(), 0, protocol, 0, (byte)message.Length]
            : [.. from.GetAddressBytes(), .. group.GetAddressBytes(), 0, 0, 0, (byte)message.Length, 0, 0, 0, protocol];
        BinaryPrimitives.WriteUInt16BigEndian(
            message.AsSpan(6), (ushort)ChecksumUtils.OnesComplementSum(new ByteArraySegment(message), pseudo));
        return Ip(source, group.ToString(), protocol, message, hopLimit: hopLimit);
    }

    /// <summary>RFC 2338, section 5.1: version 2, with a simple password if one is given.</summary>
    public static byte[] Vrrp2(string source, byte priority, string password = "", string destination = "224.0.0.18", byte hopLimit = 255)
    {
        byte[] message = [0x21, 51, priority, 1, (byte)(password.Length > 0 ? 1 : 0), 1, 0, 0, 192, 0, 2, 100,
            .. Encoding.ASCII.GetBytes(password.PadRight(8, '\0'))];
        BinaryPrimitives.WriteUInt16BigEndian(message.AsSpan(6), (ushort)ChecksumUtils.OnesComplementSum(message, 0, message.Length));
        return Ip(source, destination, 112, message, hopLimit: hopLimit);
    }

    /// <summary>IEEE 802.1Q.</summary>
    public static byte[] Tagged(int vlan, byte[] frame) => [.. frame[..12], 0x81, 0, (byte)(vlan >> 8), (byte)vlan, .. frame[12..]];

    /// <summary>As 'tcpdump -i any' writes it, in the first version of that format or, with an interface, in the second.</summary>
    public static byte[] Cooked(byte[] frame, byte packetType, byte? index = null) => index is { } number
        ? [.. frame[12..14], 0, 0, 0, 0, 0, number, 0, 1, packetType, 6, .. frame[6..12], 0, 0, .. frame[14..]]
        : [0, packetType, 0, 1, 0, 6, .. frame[6..12], 0, 0, .. frame[12..]];

    /// <summary>RFC 792: an error about a frame's IPv4 packet.</summary>
    public static byte[] IcmpError(string from, string to, byte type, byte code, byte[] aboutFrame)
    {
        byte[] message = [type, code, 0, 0, 0, 0, 0, 0, .. aboutFrame.AsSpan(14)];
        BinaryPrimitives.WriteUInt16BigEndian(message.AsSpan(2), (ushort)ChecksumUtils.OnesComplementSum(message, 0, message.Length));
        return Ip(from, to, 1, message);
    }

    /// <summary>RFC 792 with RFC 1191: fragmentation needed, with what does fit.</summary>
    public static byte[] TooBig(string from, string to, int mtu, byte[] aboutFrame)
    {
        byte[] message = [3, 4, 0, 0, 0, 0, (byte)(mtu >> 8), (byte)mtu, .. aboutFrame.AsSpan(14, Math.Min(28, aboutFrame.Length - 14))];
        BinaryPrimitives.WriteUInt16BigEndian(message.AsSpan(2), (ushort)ChecksumUtils.OnesComplementSum(message, 0, message.Length));
        return Ip(from, to, 1, message);
    }

    /// <summary>A query, or an answer with one A record (authoritative) or with an error.</summary>
    public static byte[] Dns(int id, string name, string? answer = null, int rcode = 0, bool response = false)
    {
        var message = new List<byte> { (byte)(id >> 8), (byte)id, (byte)(response ? 0x84 : 0x01), (byte)rcode, 0, 1, 0,
            (byte)(answer is null ? 0 : 1), 0, 0, 0, 0 };
        foreach (var label in name.Split('.'))
        {
            message.Add((byte)label.Length);
            message.AddRange(Encoding.ASCII.GetBytes(label));
        }
        message.AddRange([0, 0, 1, 0, 1]);
        if (answer is not null)
            message.AddRange([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 5, 0, 4, .. IPAddress.Parse(answer).GetAddressBytes()]);
        return [.. message];
    }

    private static IPPacket Between(string source, string destination, byte hopLimit = 64)
    {
        var (from, to) = (IPAddress.Parse(source), IPAddress.Parse(destination));
        IPPacket packet = from.AddressFamily == AddressFamily.InterNetwork
            ? new IPv4Packet(from, to) { FragmentFlags = 2 }
            : new IPv6Packet(from, to);
        packet.TimeToLive = hopLimit;
        return packet;
    }

    private static byte[] Finish(IPPacket packet, MacAddress? destination = null)
    {
        if (packet is IPv4Packet withChecksum)
        {
            withChecksum.UpdateCalculatedValues();
            withChecksum.UpdateIPChecksum();
        }
        return Ethernet(packet, MacA, destination ?? MacB);
    }

    private static byte[] Ethernet(Packet payload, MacAddress source, MacAddress destination) =>
        new EthernetPacket(Address(source), Address(destination), EthernetType.None) { PayloadPacket = payload }.Bytes;

    private static PhysicalAddress Address(MacAddress address)
    {
        var octets = new byte[6];
        address.Write(octets);
        return new PhysicalAddress(octets);
    }
}
