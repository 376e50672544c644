using System.Diagnostics.CodeAnalysis;
using System.Net;
using System.Text.RegularExpressions;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>Splits a line of keepalived's configuration.</summary>
internal static partial class LineSyntax
{
    /// <summary>The line's braces and the statements between them, each with its offset.</summary>
    public static IEnumerable<(int Start, string Text)> Parts(string line)
    {
        var start = 0;
        for (var at = 0; at < line.Length; at++)
        {
            if (line.AsSpan(at) is ['\\', not ('{' or '}'), ..])
                at++;
            else if (line[at] is '"' or '$' || (line[at] == '\'' && (at == 0 || char.IsWhiteSpace(line[at - 1]))))
                at += Enclosed().Match(line, at).Length - 1;
            else if (line[at] is '{' or '}')
            {
                yield return (start, line[start..at].Trim());
                yield return (at, line[at] == '{' ? "{" : "}");
                start = at + 1;
            }
        }
        yield return (start, line[start..].Trim());
    }

    /// <summary>Only double quotes hold a word together. Single quotes and backslashes are special only in commands.</summary>
    public static List<string> Words(string statement)
    {
        var words = new List<string>();
        foreach (var word in Word().EnumerateMatches(statement))
            words.Add(statement.AsSpan(word.Index, word.Length).Trim('"').ToString());
        return words;
    }

    /// <summary>Like inet_pton(3), it refuses short IPv4 addresses, and leading zeros, which .NET takes for octal.</summary>
    public static bool IsAddress(string? text, [NotNullWhen(true)] out IPAddress? address) =>
        IPAddress.TryParse(text, out address) && (text.Contains(':') || address.ToString() == text);

    /// <summary>Text in quotes, or a parameter that nobody has defined.</summary>
    [GeneratedRegex("""\G(?:"(?>\\.|[^"\\]+)*"?|'(?>[^']*')?|\$(?:\{(?>[^{}]*)\})?)""")]
    private static partial Regex Enclosed();

    [GeneratedRegex("""["][^"]*"?|[^\s"]+""")]
    private static partial Regex Word();
}
