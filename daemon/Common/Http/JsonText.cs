using System.Buffers;
using System.Text;
using System.Text.Unicode;

namespace OverlayNet.Daemon.Http;

/// <summary>In plain words, what breaks a text that was meant to be JSON.</summary>
internal static class JsonText
{
    /// <summary>The first byte that is not UTF-8, as of a file that was saved in Latin-1; -1: there is none.</summary>
    public static int Foreign(ReadOnlySpan<byte> body)
    {
        if (Utf8.IsValid(body))
            return -1;
        var at = 0;
        while (at < body.Length)
        {
            if (Rune.DecodeFromUtf8(body[at..], out _, out var length) != OperationStatus.Done)
                return at;
            at += length;
        }
        return -1;
    }

    /// <summary>What is wrong at the place where a reader gave up, and what to write instead.</summary>
    public static (string Problem, string Remedy) Explain(ReadOnlySpan<byte> body, int at)
    {
        at = Math.Clamp(at, 0, body.Length);
        if (at < body.Length && body[at] < ' ')
            return ("a string contains a line break or control character", "close the quotation mark, or escape it as \\n or \\t");
        var rest = body[at..].TrimStart(" \t\r\n"u8);
        var before = body[..at].TrimEnd(" \t\r\n"u8);
        if (rest.IsEmpty)
            return ("the JSON ends unexpectedly", "close every brace, bracket and quotation mark");
        var next = Encoding.UTF8.GetString(rest[..Math.Min(rest.Length, 24)]);
        var isAfterComma = before.EndsWith(","u8);
        return next[0] switch
        {
            '}' or ']' when isAfterComma => ($"trailing comma before '{next[0]}'", "remove the comma after the last entry"),
            ',' when isAfterComma => ("two commas in a row", "remove one comma"),
            '\'' => ("a string is in single quotation marks", "use double quotation marks: \"...\""),
            '“' or '”' or '„' or '‘' or '’' => ("a string is in typographic quotation marks", "use plain quotation marks: \"...\""),
            '/' or '#' => ("JSON does not allow comments", "remove the comment"),
            '"' => ("a comma is missing", "put a comma between two entries"),
            '=' => ("expected ':' but found '='", "write \"field\": value"),
            '}' => ("a value is missing", "write \"field\": value"),
            _ when Word(next) is { Length: > 0 } word => word.ToLowerInvariant() switch
            {
                "true" or "false" => ($"'{word}' is not lower-case", "write true or false"),
                "yes" or "no" or "on" or "off" => ($"'{word}' is not a JSON value", "write true or false"),
                "nan" or "infinity" or "inf" => ($"'{word}' is not a valid JSON number", "write a number, or leave the field out"),
                "none" or "nil" or "null" or "undefined" => ($"'{word}' is not a JSON value", "write null, or leave the field out"),
                _ => ($"'{word}' is not in quotation marks", $"write \"{word}\""),
            },
            _ => ($"'{next[0]}' is not expected here", "write {\"field\": \"value\", ...}"),
        };
    }

    private static string Word(string text) => string.Concat(text.TakeWhile(c => char.IsLetterOrDigit(c) || c is '_' or '-' or '.'));
}
