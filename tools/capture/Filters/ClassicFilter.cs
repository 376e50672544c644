using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;
using OverlayNet.Tools.Capture.Decode;

namespace OverlayNet.Tools.Capture.Filters;

/// <summary>A classic BPF program that accepts or rejects a frame (linux/filter.h), and the ways to combine such programs.</summary>
internal sealed unsafe class ClassicFilter
{
    public const int MaxSnapLength = 262144;

    // linux/bpf_common.h.
    private const ushort LoadWord = 0x20, LoadHeaderLength = 0xb1, JumpAlways = 0x05, JumpEqual = 0x15, Return = 0x06;
    private const ushort LoadLength = 0x80, CopyToIndex = 0x07, JumpAtLeast = 0x35;
    private const int ClassMask = 0x07, ClassLoad = 0x00, ClassLoadIndex = 0x01, ModeMask = 0xe0, Absolute = 0x20, Indexed = 0x40,
        Length = 0x80;

    // SKF_AD_OFF, and the facts about a frame that the kernel offers from there on.
    private const uint Ancillary = 0xfffff000, PacketType = 4, InterfaceIndex = 8, HardwareType = 28, VlanPresent = 48;
    private const uint PacketOutgoing = 4;

    private static readonly Lock CompilerLock = new();
    private readonly SocketFilterInstruction[] _code;

    private ClassicFilter(SocketFilterInstruction[] code) => _code = code;

    public static ClassicFilter Everything { get; } = new([Verdict(true)]);

    public static ClassicFilter Nothing { get; } = new([Verdict(false)]);

    /// <summary>It asks the kernel about the frame, which <see cref="Accepts"/> cannot.</summary>
    public bool NeedsKernel => Array.Exists(_code, one => (one.Code & (ClassMask | ModeMask)) == Absolute && one.Value >= Ancillary);

    /// <summary>These four run only in the kernel.</summary>
    public static ClassicFilter IsOutgoing => WordIn(Ancillary + PacketType, [PacketOutgoing]);

    public static ClassicFilter HasVlanTag => WordIn(Ancillary + VlanPresent, [0]).Not();

    public static ClassicFilter IsEthernet => WordIn(Ancillary + HardwareType, [PacketRing.HardwareEthernet, PacketRing.HardwareLoopback]);

    public static ClassicFilter IsOnLink(IEnumerable<int> indexes) =>
        WordIn(Ancillary + InterfaceIndex, indexes.Select(index => (uint)index));

    /// <summary>Whether the bytes at an offset are one of the addresses of that family.</summary>
    public static ClassicFilter AddressIn(uint offset, AddressFamily family, IEnumerable<IPAddress> addresses)
    {
        // For each address: compare word by word, the last one first because it differs most often. Any difference skips to the next
        // address.
        var code = new List<SocketFilterInstruction>();
        foreach (var bytes in addresses.Where(address => address.AddressFamily == family).Select(address => address.GetAddressBytes()))
        {
            for (var word = bytes.Length / 4 - 1; word >= 0; word--)
            {
                code.Add(new(LoadWord, 0, 0, offset + 4 * (uint)word));
                code.Add(new(JumpEqual, 0, (byte)(2 * word + 1), BinaryPrimitives.ReadUInt32BigEndian(bytes.AsSpan(4 * word))));
            }
            code.Add(Verdict(true));
        }
        return new([.. code, Verdict(false)]);
    }

    /// <summary>Compiles an expression of pcap-filter(7).</summary>
    /// <returns>Null, with libpcap's reason: it is invalid, or has no meaning for this link type.</returns>
    public static ClassicFilter? Compile(string expression, LinkType link, out string problem)
    {
        lock (CompilerLock)
        {
            var handle = LibPcap.OpenDead(LibPcap.ToDataLink(link), MaxSnapLength);
            try
            {
                LibPcap.Program program;
                var failed = LibPcap.Compile(handle, &program, expression, 1, netmask: 0) != 0;
                problem = failed ? LibPcap.ErrorOf(handle) : "";
                if (failed)
                    return null;
                var code = new ReadOnlySpan<SocketFilterInstruction>(program.Instructions, (int)program.Length).ToArray();
                LibPcap.FreeCode(&program);
                return new(code);
            }
            finally
            {
                LibPcap.Close(handle);
            }
        }
    }

    /// <summary>For an expression of this program's own, which is valid.</summary>
    public static ClassicFilter Compile(string expression, LinkType link) =>
        Compile(expression, link, out var problem) ?? throw new InvalidOperationException($"filter '{expression}': {problem}");

    public ClassicFilter And(ClassicFilter next) => Continue(next, whenAccepted: true);

    public ClassicFilter Or(ClassicFilter next) => Continue(next, whenAccepted: false);

    public ClassicFilter Not() => new(Array.ConvertAll(_code, one => one.Code == Return ? Verdict(one.Value == 0) : one));

    public ClassicFilter Choose(ClassicFilter ifAccepted, ClassicFilter otherwise) => And(ifAccepted).Or(Not().And(otherwise));

    /// <summary>The same test of a frame that starts this many bytes into the packet. A test of the length accepts everything.</summary>
    public ClassicFilter ShiftedBy(uint offset) =>
        Array.Exists(_code, one => (one.Code & ClassMask) is ClassLoad or ClassLoadIndex && (one.Code & ModeMask) == Length)
            ? Everything
            : new(Array.ConvertAll(_code, one => ReadsPacket(one) ? one with { Value = one.Value + offset } : one));

    /// <summary>
    /// For use before <see cref="Or"/>. Reading past a packet's end rejects it without trying the alternative, so a program that looks
    /// beyond the headers accepts packets that may be too short for it.
    /// </summary>
    /// <param name="offset">Where the frame starts that it tests.</param>
    public ClassicFilter AcceptingShortPackets(uint offset)
    {
        const uint udpHeaderEnd = 22, ip6UdpHeaderEnd = 62, maxHeaderLengths = 124;
        var reads = Array.FindAll(_code, ReadsPacket);
        var looksAtPayload = Array.Exists(_code, one => one.Code == CopyToIndex)
            || Array.Exists(reads, one => one.Value >= offset + ((one.Code & ModeMask) == Indexed ? udpHeaderEnd : ip6UdpHeaderEnd));
        return !looksAtPayload || reads.Length == 0 ? this
            : new([new(LoadLength, 0, 0, 0), new(JumpAtLeast, 1, 0, reads.Max(one => one.Value) + maxHeaderLengths), Verdict(true),
                .. _code]);
    }

    /// <summary>As a socket filter that keeps this many bytes of an accepted frame.</summary>
    public SocketFilterInstruction[] Keeping(int snapLength) =>
        Array.ConvertAll(_code, one => one is { Code: Return, Value: not 0 } ? one with { Value = (uint)snapLength } : one);

    /// <param name="length">On the wire.</param>
    public bool Accepts(ReadOnlySpan<byte> frame, int length)
    {
        var header = new LibPcap.PacketHeader { Captured = (uint)frame.Length, Length = (uint)length };
        fixed (SocketFilterInstruction* code = _code)
        fixed (byte* data = frame)
        {
            var program = new LibPcap.Program { Length = (uint)_code.Length, Instructions = code };
            return LibPcap.OfflineFilter(&program, &header, data) != 0;
        }
    }

    private static SocketFilterInstruction Verdict(bool accepts) => new(Return, 0, 0, accepts ? 1u : 0);

    private static bool ReadsPacket(SocketFilterInstruction one) => one.Code == LoadHeaderLength
        || ((one.Code & ClassMask) == ClassLoad && (one.Code & ModeMask) is Absolute or Indexed && one.Value < Ancillary);

    private static ClassicFilter WordIn(uint offset, IEnumerable<uint> values) => new(
    [
        new(LoadWord, 0, 0, offset),
        .. values.SelectMany(value => (SocketFilterInstruction[])[new(JumpEqual, 0, 1, value), Verdict(true)]),
        Verdict(false),
    ]);

    /// <summary>Replaces one kind of verdict with a jump to the next program. No other jump changes, because nothing is inserted.</summary>
    private ClassicFilter Continue(ClassicFilter next, bool whenAccepted) => new(
    [
        .. _code.Select((one, at) => one.Code == Return && one.Value != 0 == whenAccepted
            ? new SocketFilterInstruction(JumpAlways, 0, 0, (uint)(_code.Length - at - 1))
            : one),
        .. next._code,
    ]);
}
