using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;

namespace OverlayNet.Kernel;

/// <summary>Asks one Ethernet link who has an address, by ARP or neighbour discovery, without using the kernel's neighbour cache.</summary>
public sealed class NeighbourSocket : IDisposable
{
    private const ushort Arp = 0x0806, IPv6 = 0x86dd;
    private const byte ArpReply = 2, Icmp6 = 58, Advertisement = 136, Solicited = 0x40;

    // Offsets in a frame.
    private const int SourceMac = 6, ArpOperation = 21, ArpSenderMac = 22, ArpSender = 28;
    private const int NextHeader = 20, IcmpType = 54, NdFlags = 58, NdTarget = 62;

    private static readonly SocketFilterInstruction[] OnlyAdvertisements =
        SocketFilter.Bytes((NextHeader, Icmp6), (IcmpType, Advertisement));

    private readonly ProbeSocket _socket;
    private readonly byte[] _link = new byte[20];
    private readonly MacAddress _mac;
    private readonly bool _v6;

    /// <summary>Opens the socket in the calling thread's namespace.</summary>
    /// <exception cref="KernelException">The interface is gone.</exception>
    public NeighbourSocket(int interfaceIndex, MacAddress mac, AddressFamily family)
    {
        (_mac, _v6) = (mac, family == AddressFamily.InterNetworkV6);
        // struct sockaddr_ll: family, protocol (network order), interface.
        MemoryMarshal.Write(_link, (ushort)Libc.AF_PACKET);
        BinaryPrimitives.WriteUInt16BigEndian(_link.AsSpan(2), _v6 ? IPv6 : Arp);
        MemoryMarshal.Write(_link.AsSpan(4), interfaceIndex);
        _socket = new ProbeSocket(Libc.AF_PACKET, Libc.SOCK_RAW, 0, _link);
        _socket.SetFilter(_v6 ? OnlyAdvertisements : SocketFilter.Bytes((ArpOperation, ArpReply)));
    }

    /// <param name="source">This host's own address on the link.</param>
    public void Ask(IPAddress source, IPAddress address) => _socket.Send(
        _v6 ? LinkAnnouncement.NeighbourSolicitation(source, address, _mac) : LinkAnnouncement.ArpRequest(source, address, _mac), _link);

    /// <returns>The replies since the last call, whoever asked for them.</returns>
    public List<(IPAddress Address, MacAddress Mac)> ReadReplies()
    {
        var replies = new List<(IPAddress, MacAddress)>();
        Span<byte> buffer = stackalloc byte[NdTarget + 16];
        // Frames that came before the filter was set are still in the queue.
        while (_socket.Receive(buffer) is [_, ..] frame)
        {
            if (!_v6 && frame.Length >= ArpSender + 4 && frame[ArpOperation] == ArpReply)
                replies.Add((new IPAddress(frame.Slice(ArpSender, 4)), MacAddress.Read(frame[ArpSenderMac..])));
            else if (_v6 && frame.Length == buffer.Length && (frame[NextHeader], frame[IcmpType]) == (Icmp6, Advertisement)
                && (frame[NdFlags] & Solicited) != 0)
                replies.Add((new IPAddress(frame[NdTarget..]), MacAddress.Read(frame[SourceMac..])));
        }

        return replies;
    }

    public void Dispose() => _socket.Dispose();
}
