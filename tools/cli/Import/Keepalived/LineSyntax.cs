using System.Diagnostics.CodeAnalysis;
using System.Net;
using System.Text.RegularExpressions;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>Splits a line of keepalived's configuration.</summary>
internal static partial class LineSyntax
{
    /// <summary>The line's braces and the statements between them.</summary>
    public static IEnumerable<string> Parts(string line)
    {
        var (start, isLiteral, hasDollar) = (0, TakesFreeText().IsMatch(line), false);
        for (var at = 0; at < line.Length; at++)
        {
            var (letter, beginsWord) = (line[at], at == 0 || char.IsWhiteSpace(line[at - 1]));
            hasDollar = letter == '$' || (hasDollar && !beginsWord);
            var isAlone = beginsWord && (at + 1 == line.Length || char.IsWhiteSpace(line[at + 1]));
            if (letter == '\\')
                at++;
            else if (letter == '"' || (letter == '\'' && beginsWord))
                at += Quoted().Match(line, at).Length - 1;
            // A brace may also belong to a password, or to a parameter that nobody has defined.
            else if (letter is '{' or '}' && (isAlone || !(hasDollar || isLiteral)))
            {
                yield return line[start..at].Trim();
                yield return $"{letter}";
                start = at + 1;
            }
        }
        yield return line[start..].Trim();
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

    [GeneratedRegex(@"^(auth_pass|path|regex)\s")]
    private static partial Regex TakesFreeText();

    [GeneratedRegex("""\G(?:"(?>\\.|[^"\\]+)*"?|'(?>[^']*')?)""")]
    private static partial Regex Quoted();

    [GeneratedRegex("""["][^"]*"?|[^\s"]+""")]
    private static partial Regex Word();
}
