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
            return ("a text goes over the end of its line", "close the quotation mark, or write \\n and \\t");
        var rest = body[at..].TrimStart(" \t\r\n"u8);
        var before = body[..at].TrimEnd(" \t\r\n"u8);
        if (rest.IsEmpty)
            return ("it ends in the middle", "close every brace, bracket and quotation mark");
        var next = Encoding.UTF8.GetString(rest[..Math.Min(rest.Length, 24)]);
        var isAfterComma = before.EndsWith(","u8);
        return next[0] switch
        {
            '}' or ']' when isAfterComma => ($"a comma stands before '{next[0]}'", "take out the comma after the last entry"),
            ',' when isAfterComma => ("two commas follow each other", "take one of them out"),
            '\'' => ("a text is in single quotation marks", "write \"...\""),
            '“' or '”' or '„' or '‘' or '’' => ("a text is in typographic quotation marks", "write plain ones: \"...\""),
            '/' or '#' => ("JSON has no comments", "take the comment out"),
            '"' => ("a comma is missing", "put a comma between two entries"),
            '=' => ("'=' stands where ':' belongs", "write \"field\": value"),
            '}' => ("a value is missing", "write \"field\": value"),
            _ when Word(next) is { Length: > 0 } word => word.ToLowerInvariant() switch
            {
                "true" or "false" => ($"'{word}' is not lower-case", "write true or false"),
                "yes" or "no" or "on" or "off" => ($"'{word}' is no word of JSON", "write true or false"),
                "nan" or "infinity" or "inf" => ($"'{word}' is no number of JSON", "write a number, or leave the field out"),
                "none" or "nil" or "null" or "undefined" => ($"'{word}' is no word of JSON", "write null, or leave the field out"),
                _ => ($"'{word}' is not in quotation marks", $"write \"{word}\""),
            },
            _ => ($"'{next[0]}' is not expected here", "write {\"field\": \"value\", ...}"),
        };
    }

    private static string Word(string text) => string.Concat(text.TakeWhile(c => char.IsLetterOrDigit(c) || c is '_' or '-' or '.'));
}
