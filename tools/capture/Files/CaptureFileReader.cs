using System.Buffers.Binary;
using System.Globalization;
using OverlayNet.Tools.Capture.Decode;

namespace OverlayNet.Tools.Capture.Files;

/// <summary>
/// Reads pcap (both byte orders, microseconds and nanoseconds) and pcapng (several sections and interfaces) as a stream, also
/// compressed with gzip: memory is bounded by the longest block, not by the file.
/// </summary>
internal abstract class CaptureFileReader : IDisposable
{
    private protected const int LongestBlock = 16 * 1024 * 1024;
    private const int MaxCompressions = 4;
    private readonly Stream _input;

    private protected CaptureFileReader(Stream input, CaptureOrigin origin) => (_input, Origin) = (input, origin);

    protected CaptureOrigin Origin { get; }

    private string Name => Origin.Name;

    /// <summary>Octets read so far.</summary>
    public long Position { get; private set; }

    /// <summary>Tells the format by the first four octets.</summary>
    /// <exception cref="CaptureFileException">The file is neither.</exception>
    /// <exception cref="IOException">It cannot be read.</exception>
    public static CaptureFileReader Open(Stream input, string name) => Open(input, new CaptureOrigin(name, isLive: false));

    /// <inheritdoc cref="Open(Stream, string)"/>
    public static CaptureFileReader Open(Stream input, CaptureOrigin origin, int compressions = MaxCompressions)
    {
        var name = origin.Name;
        Span<byte> magic = stackalloc byte[4];
        if (Take(input, name, magic) < magic.Length)
            throw new CaptureFileException($"{name}: too short to be a capture file");
        if (compressions > 0 && Compression.Unpack(magic.ToArray(), input, name) is { } unpacked)
            return Open(unpacked, origin, compressions - 1);
        return BinaryPrimitives.ReadUInt32LittleEndian(magic) switch
        {
            PcapNgReader.SectionHeader => new PcapNgReader(input, origin),
            0xa1b2c3d4 => new PcapReader(input, origin, bigEndian: false, nanoseconds: false),
            0xa1b23c4d => new PcapReader(input, origin, bigEndian: false, nanoseconds: true),
            0xd4c3b2a1 => new PcapReader(input, origin, bigEndian: true, nanoseconds: false),
            0x4d3cb2a1 => new PcapReader(input, origin, bigEndian: true, nanoseconds: true),
            var other => throw new CaptureFileException(
                string.Create(CultureInfo.InvariantCulture, $"{name}: starts with 0x{other:x8}, so it is neither pcap nor pcapng")),
        };
    }

    /// <summary>The next packet; false at the end.</summary>
    /// <exception cref="CaptureFileException">The file breaks off or contradicts itself.</exception>
    public abstract bool TryRead(out CaptureRecord record);

    public void Dispose() => _input.Dispose();

    private protected CaptureFileException Broken(string what) =>
        new(string.Create(CultureInfo.InvariantCulture, $"{Name}: {what} at byte {Position}"));

    private protected CaptureFileException BreaksOff() =>
        new(string.Create(CultureInfo.InvariantCulture, $"{Name}: the file is truncated at byte {Position}"), breaksOff: true);

    /// <summary>Fills a span; false when the file ends right here.</summary>
    private protected bool Fill(Span<byte> span)
    {
        var read = Take(_input, Name, span);
        Position += read;
        if (read == 0 && span.Length > 0)
            return false;
        return read == span.Length ? true : throw BreaksOff();
    }

    private static int Take(Stream input, string name, Span<byte> span)
    {
        try
        {
            return input.ReadAtLeast(span, span.Length, throwOnEndOfStream: false);
        }
        catch (InvalidDataException e)
        {
            throw new CaptureFileException($"{name}: the compressed data is truncated or corrupt: {e.Message}", breaksOff: true);
        }
    }
}

/// <summary>The classic format (draft-ietf-opsawg-pcap).</summary>
internal sealed class PcapReader : CaptureFileReader
{
    private readonly bool _bigEndian, _nanoseconds;
    private readonly CaptureInterface _interface;

    internal PcapReader(Stream input, CaptureOrigin origin, bool bigEndian, bool nanoseconds) : base(input, origin)
    {
        (_bigEndian, _nanoseconds) = (bigEndian, nanoseconds);
        Span<byte> header = stackalloc byte[20];
        if (!Fill(header))
            throw Broken("missing pcap file header");
        _interface = new CaptureInterface(origin, "", (LinkType)(U32(header[16..]) & 0xffff));
    }

    public override bool TryRead(out CaptureRecord record)
    {
        record = default;
        Span<byte> header = stackalloc byte[16];
        if (!Fill(header))
            return false;
        long seconds = U32(header), fraction = U32(header[4..]);
        var captured = U32(header[8..]);
        var length = U32(header[12..]);
        if (captured > LongestBlock || length > int.MaxValue)
            throw Broken($"invalid packet length ({captured} bytes)");
        var data = GC.AllocateUninitializedArray<byte>((int)captured);
        if (!Fill(data))
            throw BreaksOff();
        record = new CaptureRecord(_interface, seconds * 1_000_000_000 + fraction * (_nanoseconds ? 1 : 1000),
            (int)Math.Max(length, captured), data);
        return true;
    }

    private uint U32(ReadOnlySpan<byte> span) =>
        _bigEndian ? BinaryPrimitives.ReadUInt32BigEndian(span) : BinaryPrimitives.ReadUInt32LittleEndian(span);
}
