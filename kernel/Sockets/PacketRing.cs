using System.Buffers.Binary;

namespace OverlayNet.Kernel;

/// <summary>A frame from a <see cref="PacketRing"/>.</summary>
/// <param name="Interface">The index of the link that it passed.</param>
/// <param name="IsEthernet">False: the link has no link-layer header, as with WireGuard and TUN devices.</param>
/// <param name="TimeNs">Nanoseconds since 1970, UTC.</param>
/// <param name="Length">Bytes on the wire; <paramref name="Data"/> may be shorter.</param>
public readonly record struct RingPacket(int Interface, bool IsEthernet, bool IsOutgoing, long TimeNs, int Length, byte[] Data);

/// <summary>
/// Receives the frames of one link, or of all present and future links of a namespace, through a ring that it shares with the kernel
/// (TPACKET_V3, Documentation/networking/packet_mmap.rst). It keeps its namespace alive. Not thread-safe.
/// </summary>
public sealed unsafe class PacketRing : IDisposable
{
    /// <summary>ARPHRD_ETHER and ARPHRD_LOOPBACK (linux/if_arp.h): the hardware types whose frames have an Ethernet header.</summary>
    public const uint HardwareEthernet = 1, HardwareLoopback = 772;

    /// <summary>The kernel hands over a block that is not full after this long.</summary>
    public const int BlockTimeoutMs = 20;

    // Small blocks where the frames allow it, because a quiet link uses up one block for each timeout.
    private const int SmallBlockBytes = 64 * 1024, LargeBlockBytes = 512 * 1024;

    // linux/if_packet.h.
    private const int SolPacket = 263, AddMembership = 1, DropMembership = 2, RxRing = 5, Statistics = 6, Version = 10, Version3 = 2;
    private const uint StatusUser = 1, StatusVlan = 0x10, StatusVlanProtocol = 0x40;
    private const ushort Promiscuous = 1, AllProtocols = 0x0003, Vlan = 0x8100;
    private const int Outgoing = 4, FrameHeaderBytes = 48, MacsBytes = 12, TagBytes = 4;

    private readonly int _blocks, _blockBytes;
    private byte* _ring, _frame;
    private int _fd, _block;
    private uint _framesLeft;

    /// <summary>Opens the socket in the calling thread's namespace.</summary>
    /// <param name="interfaceIndex">0: all links.</param>
    /// <param name="filter">Returns how many bytes of a frame to keep, at most <paramref name="snapLength"/>.</param>
    /// <exception cref="KernelException">EPERM without CAP_NET_RAW.</exception>
    public PacketRing(int bytes, int snapLength, int interfaceIndex, SocketFilterInstruction[] filter)
    {
        _blockBytes = snapLength <= SmallBlockBytes / 4 ? SmallBlockBytes : LargeBlockBytes;
        _blocks = bytes / _blockBytes;
        // Protocol 0 receives nothing until the filter and the ring are in place.
        _fd = Libc.Socket(Libc.AF_PACKET, Libc.SOCK_RAW | Libc.SOCK_CLOEXEC | Libc.SOCK_NONBLOCK, 0);
        if (_fd < 0)
            throw Libc.Failure("open a packet socket");
        try
        {
            SetFilter(filter);
            SetOption(Version, [Version3], "choose the packet ring's version");
            SetOption(RxRing, [_blockBytes, _blocks, _blockBytes, _blocks, BlockTimeoutMs, 0, 0], "create a packet ring");
            var ring = Libc.MapMemory(null, RingBytes, Libc.PROT_READ | Libc.PROT_WRITE, Libc.MAP_SHARED, _fd, 0);
            _ring = (nint)ring == Libc.MAP_FAILED ? throw Libc.Failure("map a packet ring") : (byte*)ring;
            Bind(interfaceIndex);
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    /// <summary>Readable when a frame is waiting.</summary>
    public int Fd => _fd;

    private nuint RingBytes => (nuint)(_blocks * _blockBytes);

    private byte* Block => _ring + (long)_block * _blockBytes;

    /// <summary>Replaces the filter atomically.</summary>
    /// <exception cref="KernelException">The program is too large for the kernel; the old one stays.</exception>
    public void SetFilter(SocketFilterInstruction[] filter)
    {
        fixed (SocketFilterInstruction* instructions = filter)
        {
            // struct sock_fprog.
            var program = stackalloc nint[] { Math.Min(filter.Length, ushort.MaxValue), (nint)instructions };
            if (Libc.SetSockOpt(_fd, Libc.SOL_SOCKET, Libc.SO_ATTACH_FILTER, program, 2 * (uint)sizeof(nint)) != 0)
                throw Libc.Failure("attach a packet filter");
        }
    }

    /// <summary>Lasts until the socket is closed. A link that is gone is ignored.</summary>
    public void SetPromiscuous(int interfaceIndex, bool on)
    {
        // struct packet_mreq.
        var request = stackalloc int[] { interfaceIndex, Promiscuous, 0, 0 };
        _ = Libc.SetSockOpt(_fd, SolPacket, on ? AddMembership : DropMembership, request, 4 * sizeof(int));
    }

    /// <summary>Since the last call: the frames that passed the filter, and how many of them found no room in the ring.</summary>
    public (long Received, long Dropped) TakeCounts()
    {
        var counts = stackalloc uint[3];
        uint length = 3 * sizeof(uint);
        return Libc.GetSockOpt(_fd, SolPacket, Statistics, counts, &length) == 0 ? (counts[0], counts[1]) : (0, 0);
    }

    /// <returns>False: no frame is waiting.</returns>
    public bool TryRead(out RingPacket packet)
    {
        // struct tpacket_block_desc: the status at 8, the number of frames at 12, and the first one's offset at 16.
        while (_framesLeft == 0)
        {
            if ((Volatile.Read(ref *(uint*)(Block + 8)) & StatusUser) == 0)
            {
                packet = default;
                return false;
            }
            _framesLeft = *(uint*)(Block + 12);
            _frame = Block + *(uint*)(Block + 16);
            if (_framesLeft == 0)
                ReleaseBlock();
        }
        packet = Copy(_frame);
        _frame += *(uint*)_frame;
        if (--_framesLeft == 0)
            ReleaseBlock();
        return true;
    }

    public void Dispose()
    {
        if (_ring is not null)
            _ = Libc.UnmapMemory(_ring, RingBytes);
        if (_fd >= 0)
            _ = Libc.Close(_fd);
        _ring = null;
        _fd = -1;
    }

    /// <param name="frame">struct tpacket3_hdr, followed by struct sockaddr_ll.</param>
    private static RingPacket Copy(byte* frame)
    {
        var (timeNs, length, status) =
            (*(uint*)(frame + 4) * 1_000_000_000L + *(uint*)(frame + 8), *(int*)(frame + 16), *(uint*)(frame + 20));
        var link = frame + FrameHeaderBytes;
        var isEthernet = *(ushort*)(link + 8) is (ushort)HardwareEthernet or (ushort)HardwareLoopback;
        var captured = new ReadOnlySpan<byte>(frame + *(ushort*)(frame + 24), *(int*)(frame + 12));
        var tag = isEthernet && (status & StatusVlan) != 0 && captured.Length >= MacsBytes ? TagBytes : 0;
        var data = GC.AllocateUninitializedArray<byte>(captured.Length + tag);
        if (tag == 0)
        {
            captured.CopyTo(data);
        }
        else
        {
            // The kernel has moved the VLAN tag out of the frame.
            captured[..MacsBytes].CopyTo(data);
            var protocol = (status & StatusVlanProtocol) != 0 ? *(ushort*)(frame + 36) : Vlan;
            BinaryPrimitives.WriteUInt16BigEndian(data.AsSpan(MacsBytes), protocol);
            BinaryPrimitives.WriteUInt16BigEndian(data.AsSpan(MacsBytes + 2), (ushort)*(uint*)(frame + 32));
            captured[MacsBytes..].CopyTo(data.AsSpan(MacsBytes + tag));
        }
        return new RingPacket(*(int*)(link + 4), isEthernet, link[10] == Outgoing, timeNs, length + tag, data);
    }

    private void ReleaseBlock()
    {
        Volatile.Write(ref *(uint*)(Block + 8), 0);
        _block = (_block + 1) % _blocks;
    }

    private void SetOption(int name, ReadOnlySpan<int> value, string what)
    {
        fixed (int* words = value)
        {
            if (Libc.SetSockOpt(_fd, SolPacket, name, words, (uint)value.Length * sizeof(int)) != 0)
                throw Libc.Failure(what);
        }
    }

    private void Bind(int interfaceIndex)
    {
        // struct sockaddr_ll: family, protocol (network order), interface.
        var address = stackalloc int[] { Libc.AF_PACKET | BinaryPrimitives.ReverseEndianness(AllProtocols) << 16, interfaceIndex, 0, 0, 0 };
        if (Libc.Bind(_fd, address, 5 * sizeof(int)) != 0)
            throw Libc.Failure("bind a packet socket");
    }
}
