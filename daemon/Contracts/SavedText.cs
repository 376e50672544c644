using System.Text;

namespace OverlayNet.Contracts;

/// <summary>Text as editors and shells save it.</summary>
public static class SavedText
{
    private static readonly UTF8Encoding Strict = new(encoderShouldEmitUTF8Identifier: false, throwOnInvalidBytes: true);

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

    /// <summary>The text, whatever it was saved as; what is not UTF-8 is taken for Latin-1, as old comments are.</summary>
    public static string Read(byte[] text)
    {
        var utf8 = ToUtf8(text);
        try
        {
            return Strict.GetString(utf8);
        }
        catch (DecoderFallbackException)
        {
            return Encoding.Latin1.GetString(utf8);
        }
    }
}
