namespace OverlayNet.Daemon.Managers;

/// <summary>Recognizes the files that people mistake for a backup, and what copying does to one. Pure.</summary>
internal static class BackupMistakes
{
    private const int TarMagicOffset = 257;

    private static readonly (byte[] Start, string Problem)[] Formats =
    [
        ([0x1f, 0x8b], "is compressed with gzip; decompress it first"),
        ([0x28, 0xb5, 0x2f, 0xfd], "is compressed with zstd; decompress it first"),
        ([0xfd, 0x37, 0x7a, 0x58], "is compressed with xz; decompress it first"),
        ([.. "BZh"u8], "is compressed with bzip2; decompress it first"),
        ([0x50, 0x4b, 0x03, 0x04], "is a zip archive; unpack it first"),
        ([.. "age-encryption.org/"u8], "is encrypted with age; decrypt it first"),
        ([.. "-----BEGIN PGP MESSAGE"u8], "is encrypted with OpenPGP; decrypt it first"),
        ([.. "Salted__"u8], "is encrypted with OpenSSL; decrypt it first"),
        ([.. "SQLite format 3"u8], "is a SQLite database, not a backup"),
    ];

    /// <param name="start">The file's first bytes.</param>
    /// <returns>Null: nothing is recognized.</returns>
    public static string? OfFile(byte[] start) =>
        start.Length > TarMagicOffset && start.AsSpan(TarMagicOffset).StartsWith("ustar"u8) && start.Contains((byte)0)
            ? "is a tar archive; unpack it first"
            : Array.Find(Formats, format => start.AsSpan().StartsWith(format.Start)).Problem;

    /// <param name="line">One that cannot be read.</param>
    /// <returns>Null: nothing is recognized.</returns>
    public static string? OfLine(ReadOnlySpan<byte> line) =>
        line.StartsWith("```"u8) || line.StartsWith("~~~"u8) ? "this is a Markdown code fence; remove it"
        : line.StartsWith("1. read "u8) ? "this is the output of 'overlaynet backup'; the backup is the file that its second line names"
        : !System.Text.Unicode.Utf8.IsValid(line) ? null
        : line.IndexOf("\u00a0"u8) >= 0 ? "the line contains a non-breaking space; copy the file itself instead of its text"
        : line.IndexOf("\u201c"u8) >= 0 ? "the line contains typographic quotation marks; copy the file itself instead of its text"
        : null;
}
