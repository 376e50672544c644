using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;

namespace OverlayNet.Vip.Vrrp;

/// <summary>
/// Sends frames from a virtual router's MAC address, so that switches remember its port (RFC 9568 §7.2). The kernel sends the traffic
/// of the virtual addresses from the interface's own MAC address, and switches would otherwise flood what goes to the virtual one.
/// </summary>
/// <param name="interfaceIndex">Of the macvlan's parent: the macvlan is down while the router is not Active.</param>
public sealed class VirtualMacSender(int interfaceIndex, MacAddress mac) : IDisposable
{
    private const int EthernetHeader = 14, Ip4Header = 20, Ip6Header = 40, MinPayload = 46;
    private const ushort EtherTypeIp4 = 0x0800, EtherTypeIp6 = 0x86dd, EtherTypeLoopback = 0x9000;

    // The MAC addresses of 224.0.0.18 and ff02::12.
    private static readonly MacAddress Group4 = new(0x01005e000012), Group6 = new(0x333300000012);
    private readonly PacketSender _frames = new(interfaceIndex);
    private ushort _identification;

    /// <summary>Sends a VRRP message to its multicast group.</summary>
    /// <returns>False when the interface did not take the frame.</returns>
    public bool TrySend(ReadOnlySpan<byte> message, IPAddress source, IPAddress group)
    {
        var ip6 = source.AddressFamily == AddressFamily.InterNetworkV6;
        var header = ip6 ? Ip6Header : Ip4Header;
        var frame = ip6 ? Frame(Group6, EtherTypeIp6, header + message.Length) : Frame(Group4, EtherTypeIp4, header + message.Length);
        var ip = frame.AsSpan(EthernetHeader);
        if (ip6)
        {
            BinaryPrimitives.WriteUInt32BigEndian(ip, 6u << 28 | VrrpSocket.TrafficClassNetworkControl << 20);
            BinaryPrimitives.WriteUInt16BigEndian(ip[4..], (ushort)message.Length);
            (ip[6], ip[7]) = (VrrpPacket.ProtocolNumber, VrrpPacket.HopLimit);
            source.TryWriteBytes(ip[8..], out _);
            group.TryWriteBytes(ip[24..], out _);
        }
        else
        {
            (ip[0], ip[1]) = (0x45, VrrpSocket.TrafficClassNetworkControl);
            BinaryPrimitives.WriteUInt16BigEndian(ip[2..], (ushort)(header + message.Length));
            BinaryPrimitives.WriteUInt16BigEndian(ip[4..], ++_identification);
            (ip[8], ip[9]) = (VrrpPacket.HopLimit, VrrpPacket.ProtocolNumber);
            source.TryWriteBytes(ip[12..], out _);
            group.TryWriteBytes(ip[16..], out _);
            BinaryPrimitives.WriteUInt16BigEndian(ip[10..], InternetChecksum.Finish(InternetChecksum.Add(0, ip[..header])));
        }
        message.CopyTo(ip[header..]);
        return _frames.TrySend(frame);
    }

    /// <summary>For advertisements that the kernel sends: a broadcast that every switch learns from and no host processes.</summary>
    public void RefreshSwitches() => _ = _frames.TrySend(Frame(new MacAddress(0xffffffffffff), EtherTypeLoopback, 0));

    public void Dispose() => _frames.Dispose();

    private byte[] Frame(MacAddress destination, ushort type, int payload) =>
        LinkAnnouncement.Frame(destination, mac, type, Math.Max(MinPayload, payload));
}
