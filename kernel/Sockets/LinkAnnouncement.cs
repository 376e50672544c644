using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;

namespace OverlayNet.Kernel;

/// <summary>Frames that tell a link's neighbours and switches where an address is now, or ask them who has one.</summary>
public static class LinkAnnouncement
{
    private const ushort EtherTypeArp = 0x0806, EtherTypeIp6 = 0x86dd;
    private const int EthernetHeader = 14, NextHeaderIcmp6 = 58;

    private const byte Router = 0x80, Override = 0x20, Solicitation = 135, Advertisement = 136;

    /// <summary>A gratuitous ARP or an unsolicited neighbour advertisement, by the address's family.</summary>
    /// <inheritdoc cref="NeighbourAdvertisement"/>
    public static byte[] For(IPAddress address, MacAddress mac, bool router = false) =>
        address.AddressFamily == AddressFamily.InterNetworkV6 ? NeighbourAdvertisement(address, mac, router) : GratuitousArp(address, mac);

    /// <summary>
    /// A broadcast ARP request for the address from the address (RFC 5227 §3): both hosts that update on requests and
    /// those that update on replies take it.
    /// </summary>
    public static byte[] GratuitousArp(IPAddress address, MacAddress mac) => ArpRequest(address, address, mac);

    /// <summary>A neighbour solicitation to the address's solicited-node group (RFC 4861 §7.2.2).</summary>
    public static byte[] NeighbourSolicitation(IPAddress source, IPAddress address, MacAddress mac)
    {
        var group = IPAddress.Parse("ff02::1:ff00:0").GetAddressBytes();
        address.GetAddressBytes().AsSpan(13).CopyTo(group.AsSpan(13));
        return NeighbourDiscovery(Solicitation, 0, source, new IPAddress(group), address, mac);
    }

    public static byte[] ArpRequest(IPAddress sender, IPAddress address, MacAddress mac)
    {
        var frame = Frame(new MacAddress(0xffffffffffff), mac, EtherTypeArp, 28);
        var arp = frame.AsSpan(EthernetHeader);
        BinaryPrimitives.WriteUInt16BigEndian(arp, 1);            // Ethernet
        BinaryPrimitives.WriteUInt16BigEndian(arp[2..], 0x0800);  // IPv4
        arp[4] = 6;
        arp[5] = 4;
        BinaryPrimitives.WriteUInt16BigEndian(arp[6..], 1);       // request
        mac.Write(arp[8..]);
        sender.TryWriteBytes(arp[14..], out _);
        address.TryWriteBytes(arp[24..], out _);
        return frame;
    }

    /// <summary>A neighbour advertisement to ff02::1 with Override and the link-layer address (RFC 4861 §7.2.6, RFC 9568 §6.4.1).</summary>
    /// <param name="router">The node forwards IPv6: hosts drop a default route whose next hop says that it is no router (RFC 4861
    /// §7.2.5).</param>
    public static byte[] NeighbourAdvertisement(IPAddress address, MacAddress mac, bool router = false) =>
        NeighbourDiscovery(Advertisement, (byte)(router ? Router | Override : Override), address, IPAddress.Parse("ff02::1"), address, mac);

    private static byte[] NeighbourDiscovery(byte type, byte flags, IPAddress source, IPAddress group, IPAddress address, MacAddress mac)
    {
        const int messageLength = 32;
        var groupMac = new MacAddress(0x333300000000ul | BinaryPrimitives.ReadUInt32BigEndian(group.GetAddressBytes().AsSpan(12)));
        var frame = Frame(groupMac, mac, EtherTypeIp6, 40 + messageLength);
        var ip = frame.AsSpan(EthernetHeader);
        ip[0] = 0x60;
        BinaryPrimitives.WriteUInt16BigEndian(ip[4..], messageLength);
        ip[6] = NextHeaderIcmp6;
        ip[7] = 255;
        source.TryWriteBytes(ip[8..], out _);
        group.TryWriteBytes(ip[24..], out _);

        var message = ip[40..];
        message[0] = type;
        message[4] = flags;
        address.TryWriteBytes(message[8..], out _);
        message[24] = (byte)(type == Solicitation ? 1 : 2);       // source or target link-layer address
        message[25] = 1;
        mac.Write(message[26..]);
        var sum = InternetChecksum.PseudoHeader(source, group, messageLength, NextHeaderIcmp6);
        BinaryPrimitives.WriteUInt16BigEndian(message[2..], InternetChecksum.Finish(InternetChecksum.Add(sum, message)));
        return frame;
    }

    /// <summary>An Ethernet header, followed by zeros for the caller to fill in.</summary>
    /// <param name="payload">Bytes after the header. The frame is not padded to Ethernet's minimum.</param>
    public static byte[] Frame(MacAddress to, MacAddress from, ushort type, int payload)
    {
        var frame = new byte[EthernetHeader + payload];
        to.Write(frame);
        from.Write(frame.AsSpan(6));
        BinaryPrimitives.WriteUInt16BigEndian(frame.AsSpan(12), type);
        return frame;
    }
}
