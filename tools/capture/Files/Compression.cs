using System.IO.Compression;
using OverlayNet.Tools.Api;

namespace OverlayNet.Tools.Capture.Files;

/// <summary>Capture files as people send them: gzip is unpacked while it is read, other compressions are named.</summary>
internal static class Compression
{
    private static readonly (byte[] Start, string Name, string Unpack)[] Others =
    [
        ([0x28, 0xb5, 0x2f, 0xfd], "zstd", "zstd -dc"),
        ([0xfd, 0x37, 0x7a, 0x58], "xz", "xz -dc"),
        ([0x04, 0x22, 0x4d, 0x18], "lz4", "lz4 -dc"),
        ([0x42, 0x5a, 0x68], "bzip2", "bzip2 -dc"),
        ([0x50, 0x4b, 0x03, 0x04], "zip", "unzip -p"),
    ];

    /// <param name="start">The first octets, which have been read from <paramref name="rest"/>.</param>
    /// <returns>Null: it is not compressed with gzip.</returns>
    /// <exception cref="CaptureFileException">It is compressed with something else.</exception>
    public static Stream? Unpack(byte[] start, Stream rest, string name)
    {
        if (start is [0x1f, 0x8b, ..])
            return new GZipStream(new Rejoined(start, rest), CompressionMode.Decompress);
        if (Others.FirstOrDefault(other => start.AsSpan().StartsWith(other.Start)) is { Name: not null } other)
            throw new CaptureFileException(
                $"{name} is compressed with {other.Name}: decompress it first, " +
                    $"for example '{other.Unpack} FILE | overlaynet capture --read -'");
        return null;
    }

    /// <summary>A stream with the octets in front that were already taken from it; a pipe cannot be wound back.</summary>
    private sealed class Rejoined(byte[] start, Stream rest) : SequentialStream
    {
        private int _at;

        public override int Read(Span<byte> buffer)
        {
            if (_at == start.Length)
                return rest.Read(buffer);
            var count = Math.Min(buffer.Length, start.Length - _at);
            start.AsSpan(_at, count).CopyTo(buffer);
            _at += count;
            return count;
        }

        public override int Read(byte[] buffer, int offset, int count) => Read(buffer.AsSpan(offset, count));

        protected override void Dispose(bool disposing)
        {
            if (disposing)
                rest.Dispose();
            base.Dispose(disposing);
        }
    }
}
