using System.Text.RegularExpressions;
using OverlayNet.Contracts;

namespace OverlayNet.Tools.Bundle;

/// <summary>Takes out of a text what lets somebody in: private keys, join tokens, parts of URLs, values of fields that are
/// named so. Pure.</summary>
internal static partial class Redaction
{
    public const string Removed = "REDACTED";

    public static string Of(string text)
    {
        text = PrivateKey().Replace(text, Removed);
        text = TokenText.Redact(text);
        text = UrlCredentials().Replace(text, Removed);
        text = JsonField().Replace(text, $"$1\"{Removed}\"");
        return YamlField().Replace(text, $"$1{Removed}");
    }

    /// <summary>PEM (RFC 7468) of any kind of private key; also one that breaks off.</summary>
    [GeneratedRegex("-----BEGIN [A-Z0-9 ]*PRIVATE KEY-----.*?(-----END [A-Z0-9 ]*PRIVATE KEY-----|\\z)", RegexOptions.Singleline)]
    private static partial Regex PrivateKey();

    /// <summary>The user information and the query.</summary>
    [GeneratedRegex("""(?<=://)[^\s/"]+(?=@)|(?<=\?)(?<=://[^\s"?]+\?)[^\s"\\]+(\\u[^\s"\\]+)*""")]
    private static partial Regex UrlCredentials();

    [GeneratedRegex("(\"[^\"\\\\]*(?:password|passwd|secret|token|private|credential)[^\"\\\\]*\"\\s*:\\s*)\"(?:[^\"\\\\]|\\\\.)*\"",
        RegexOptions.IgnoreCase)]
    private static partial Regex JsonField();

    [GeneratedRegex("^(\\s*[\\w.-]*(?:password|passwd|secret|token|private|credential)[\\w.-]*\\s*[:=]\\s*)\\S.*$",
        RegexOptions.IgnoreCase | RegexOptions.Multiline)]
    private static partial Regex YamlField();
}
