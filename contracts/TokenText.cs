using System.Text.RegularExpressions;

namespace OverlayNet.Contracts;

/// <summary>Keeps join tokens out of text that quotes its input, where a token may have been put in the wrong place.</summary>
public static partial class TokenText
{
    public static string Redact(string text) => Token().Replace(text, "REDACTED");

    [GeneratedRegex("ONTKN-[0-9]+-[A-Za-z0-9]+-[A-Za-z0-9]+")]
    private static partial Regex Token();
}
