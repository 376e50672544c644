using System.Buffers.Binary;
using System.Text;
using OverlayNet.Tools.Capture.Decode;

namespace OverlayNet.Tools.Capture.Files;

/// <summary>pcapng: section, interface, statistics, enhanced and simple packet blocks; others are passed over.</summary>
internal sealed class PcapNgReader : CaptureFileReader
{
    internal const uint SectionHeader = 0x0a0d0d0a;
    private const uint InterfaceDescription = 1, SimplePacket = 3, InterfaceStatistics = 5, EnhancedPacket = 6;
    private const int Overhead = 12, MaxInterfaces = 100_000, MaxTextBytes = 2048;
    private readonly List<Interface> _interfaces = [];
    private bool _bigEndian;
    private byte[] _block = new byte[4096];

    internal PcapNgReader(Stream input, CaptureOrigin origin) : base(input, origin) => Section();

    /// <summary>Gets each interface that is read, and returns the one that its packets are to have.</summary>
    public Func<CaptureInterface, CaptureInterface> Describing { get; set; } = point => point;

    /// <summary>A statistics block has been read: what its interface had received and dropped at a time.</summary>
    public event Action<CaptureCounts>? Counted;

    /// <summary>Asked before each block. True ends the input, which may have only statistics to send for a long time.</summary>
    public Func<bool>? IsEnough { get; set; }

    public override bool TryRead(out CaptureRecord record)
    {
        Span<byte> head = stackalloc byte[8];
        while (true)
        {
            record = default;
            if (IsEnough?.Invoke() == true || !Fill(head[..4]))
                return false;
            var type = U32(head);
            if (type == SectionHeader)
            {
                Section();
                continue;
            }
            if (!Fill(head[4..]))
                throw BreaksOff();
            var body = Body(U32(head[4..]), already: 0);
            switch (type)
            {
                case InterfaceDescription:
                    Describe(body.Span);
                    break;
                case InterfaceStatistics:
                    Count(body.Span);
                    break;
                case EnhancedPacket:
                    record = Enhanced(body);
                    return true;
                case SimplePacket when body.Length >= 4 && _interfaces.Count > 0:
                    var length = U32(body.Span);
                    record = new CaptureRecord(_interfaces[0].Point, 0, (int)Math.Min(length, int.MaxValue),
                        body.Slice(4, (int)Math.Min(length, (uint)(body.Length - 4))).ToArray());
                    return true;
            }
        }
    }

    /// <summary>Reads the rest of a section header, whose type was read.</summary>
    private void Section()
    {
        Span<byte> head = stackalloc byte[8];
        if (!Fill(head))
            throw BreaksOff();
        _bigEndian = BinaryPrimitives.ReadUInt32LittleEndian(head[4..]) switch
        {
            0x1a2b3c4d => false,
            0x4d3c2b1a => true,
            _ => throw Broken("pcapng section without a byte-order mark"),
        };
        _interfaces.Clear();
        Body(U32(head), already: 4);
    }

    private ReadOnlyMemory<byte> Body(uint total, int already)
    {
        if (total < Overhead + already || total > LongestBlock || total % 4 != 0)
            throw Broken($"invalid pcapng block length ({total} bytes)");
        var rest = (int)total - 8 - already;
        if (_block.Length < rest)
            _block = new byte[Math.Max(rest, _block.Length * 2)];
        if (!Fill(_block.AsSpan(0, rest)))
            throw BreaksOff();
        return _block.AsMemory(0, rest - 4);
    }

    private void Describe(ReadOnlySpan<byte> body)
    {
        if (body.Length < 8)
            throw Broken("truncated pcapng interface block");
        if (_interfaces.Count >= MaxInterfaces)
            throw Broken($"more than {MaxInterfaces} interfaces in one section");
        var link = (LinkType)U16(body);
        string? comment = null;
        string name = "", description = "", filter = "";
        long perSecond = 1_000_000, offsetNs = 0;
        var options = body[8..];
        while (Option(ref options, out var code, out var value))
        {
            if (code == 1)
                comment = Text(value);
            else if (code == 2)
                name = Text(value);
            else if (code == 3)
                description = Text(value);
            else if (code == 9 && value.Length == 1)
                perSecond = (value[0] & 0x80) != 0 ? 1L << Math.Min(value[0] & 0x7f, 62) : (long)Math.Pow(10, Math.Min((int)value[0], 18));
            else if (code == 11 && value.Length > 1 && value[0] == 0)
                filter = Text(value[1..]);
            else if (code == 14 && value.Length == 8)
                offsetNs = I64(value) * 1_000_000_000;
        }
        _interfaces.Add(new Interface(
            Describing(new CaptureInterface(Origin, name, link) { Description = description, Filter = filter, Comment = comment }),
                perSecond, offsetNs));
    }

    /// <summary>Without control characters, because it may reach a terminal.</summary>
    private static string Text(ReadOnlySpan<byte> value) => string.Concat(
        Encoding.UTF8.GetString(value[..Math.Min(value.Length, MaxTextBytes)]).Where(letter => !char.IsControl(letter)));

    private void Count(ReadOnlySpan<byte> body)
    {
        if (body.Length < 12)
            throw Broken("truncated pcapng statistics block");
        var at = Of(U32(body));
        var timeNs = Nanoseconds(at, body[4..]);
        long received = 0, dropped = 0;
        string? comment = null;
        var options = body[12..];
        while (Option(ref options, out var code, out var value))
        {
            if (code == 1)
                comment = Text(value);
            if (value.Length != 8 || code is not (4 or 5))
                continue;
            var count = I64(value);
            if (code == 4)
                received = count;
            else
                dropped = count;
        }
        Counted?.Invoke(new CaptureCounts(at.Point, timeNs, received, dropped, comment));
    }

    /// <summary>Takes the next option off the front; false at the end of the list.</summary>
    private bool Option(ref ReadOnlySpan<byte> options, out int code, out ReadOnlySpan<byte> value)
    {
        code = 0;
        value = default;
        if (options.Length < 4)
            return false;
        code = U16(options);
        int length = U16(options[2..]);
        if (code == 0 || length > options.Length - 4)
            return false;
        value = options.Slice(4, length);
        options = options[Math.Min(options.Length, 4 + (length + 3 & ~3))..];
        return true;
    }

    private Interface Of(uint number) => number < _interfaces.Count
        ? _interfaces[(int)number]
        : throw Broken($"pcapng block refers to undefined interface {number}");

    /// <summary>The time stamp of a block, whose upper half comes first.</summary>
    private long Nanoseconds(Interface at, ReadOnlySpan<byte> halves)
    {
        var time = (ulong)U32(halves) << 32 | U32(halves[4..]);
        return at.OffsetNs + (at.PerSecond == 1_000_000_000 ? (long)time : (long)((UInt128)time * 1_000_000_000 / (UInt128)at.PerSecond));
    }

    private CaptureRecord Enhanced(ReadOnlyMemory<byte> body)
    {
        var span = body.Span;
        if (span.Length < 20)
            throw Broken("truncated pcapng packet block");
        var at = Of(U32(span));
        var captured = U32(span[12..]);
        if (captured > span.Length - 20)
            throw Broken($"packet of {captured} bytes does not fit its pcapng block of {span.Length} bytes");
        return new CaptureRecord(at.Point, Nanoseconds(at, span[4..]),
            (int)Math.Min(Math.Max(U32(span[16..]), captured), int.MaxValue), body.Slice(20, (int)captured).ToArray());
    }

    private ushort U16(ReadOnlySpan<byte> span) =>
        _bigEndian ? BinaryPrimitives.ReadUInt16BigEndian(span) : BinaryPrimitives.ReadUInt16LittleEndian(span);

    private uint U32(ReadOnlySpan<byte> span) =>
        _bigEndian ? BinaryPrimitives.ReadUInt32BigEndian(span) : BinaryPrimitives.ReadUInt32LittleEndian(span);

    private long I64(ReadOnlySpan<byte> span) =>
        _bigEndian ? BinaryPrimitives.ReadInt64BigEndian(span) : BinaryPrimitives.ReadInt64LittleEndian(span);

    private sealed record Interface(CaptureInterface Point, long PerSecond, long OffsetNs);
}
