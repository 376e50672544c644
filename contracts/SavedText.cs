using System.Buffers;
using System.Text;
using System.Text.Unicode;

namespace OverlayNet.Contracts;

/// <summary>Text as editors and shells save it.</summary>
public static class SavedText
{
    // The characters 0x80 to 0x9f, in which it differs from Latin-1.
    private const string Windows1252 = "€?‚ƒ„…†‡ˆ‰Š‹Œ?Ž??‘’“”•–—˜™š›œ?žŸ";

    /// <summary>What a text's first bytes say it is. RFC 4627 section 3 has the patterns of zeros.</summary>
    public static (Encoding Encoding, int MarkBytes) EncodingOf(ReadOnlySpan<byte> start) => start switch
    {
        [0xEF, 0xBB, 0xBF, ..] => (Encoding.UTF8, 3),
        [0xFF, 0xFE, 0, 0, ..] => (Encoding.UTF32, 4),
        [0, 0, 0xFE, 0xFF, ..] => (new UTF32Encoding(bigEndian: true, byteOrderMark: false), 4),
        [0xFF, 0xFE, ..] => (Encoding.Unicode, 2),
        [0xFE, 0xFF, ..] => (Encoding.BigEndianUnicode, 2),
        [not 0, 0, ..] => (Encoding.Unicode, 0),
        [0, not 0, ..] => (Encoding.BigEndianUnicode, 0),
        _ => (Encoding.UTF8, 0),
    };

    /// <summary>UTF-8 without a byte-order mark.</summary>
    public static byte[] ToUtf8(byte[] text) => EncodingOf(text) switch
    {
        (UTF8Encoding, 0) => text,
        (UTF8Encoding, var mark) => text[mark..],
        var (other, mark) => Encoding.Convert(other, Encoding.UTF8, text, mark, text.Length - mark),
    };

    /// <summary>The text, whatever it was saved as. A byte that is not UTF-8 is taken for Windows-1252, as in old comments.</summary>
    public static string Read(byte[] text)
    {
        ReadOnlySpan<byte> rest = ToUtf8(text);
        if (Utf8.IsValid(rest))
            return Encoding.UTF8.GetString(rest);
        var (characters, length) = (new char[rest.Length], 0);
        while (Rune.DecodeFromUtf8(rest, out var rune, out var size) is var status && size > 0)
        {
            if (status != OperationStatus.Done)
                (rune, size) = (new Rune(rest[0] < 0xa0 ? Windows1252[rest[0] - 0x80] : (char)rest[0]), 1);
            length += rune.EncodeToUtf16(characters.AsSpan(length));
            rest = rest[size..];
        }
        return new string(characters, 0, length);
    }

    /// <summary>UTF-8 follows UTF-16, as when a shell appends to a file that PowerShell wrote.</summary>
    /// <remarks>Without a final newline, the UTF-8 must begin a line: a UTF-16 line may end in letters without a zero byte.</remarks>
    public static bool IsMixed(ReadOnlySpan<byte> text) => EncodingOf(text).Encoding is UnicodeEncoding
        && text.LastIndexOf((byte)0) is > 0 and var zero && text[(zero + 1)..] is [_, _, ..] tail && Utf8.IsValid(tail)
        && (tail is [_, _, _, _, .., (byte)'\n'] || text.Length % 2 == 1 || (zero % 2 == 1 && text[zero - 1] == '\n')
            || tail[..2].Contains((byte)'\n'));
}
