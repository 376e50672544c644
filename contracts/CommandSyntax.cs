using System.Text;

namespace OverlayNet.Contracts;

/// <summary>
/// Command lines with keepalived's quoting (keepalived.conf(5), "Quoted strings"): white space separates words, single and double quotes
/// group them, and a backslash escapes both inside and outside quotes. Nothing is expanded.
/// </summary>
public static class CommandSyntax
{
    private const string EscapeLetters = "abEfnrtv", EscapeValues = "\a\b\e\f\n\r\t\v";

    /// <returns>Null: a quote is not closed, or the text ends in a backslash.</returns>
    public static List<string>? Split(string text)
    {
        var words = new List<string>();
        StringBuilder? word = null;
        char? quote = null;
        for (var at = 0; at < text.Length; at++)
        {
            var c = text[at];
            if (quote is null && c is ' ' or (>= '\t' and <= '\r'))
            {
                if (word is not null)
                    words.Add(word.ToString());
                word = null;
                continue;
            }
            word ??= new StringBuilder();
            if (c == '\\')
            {
                if (++at == text.Length)
                    return null;
                word.Append(Unescape(text, ref at));
            }
            else if (c == quote)
                quote = null;
            else if (quote is null && c is '"' or '\'')
                quote = c;
            else
                word.Append(c);
        }
        if (word is not null)
            words.Add(word.ToString());
        return quote is null ? words : null;
    }

    /// <summary>The inverse of <see cref="Split"/>. Commas are quoted, so settings can follow.</summary>
    public static string Join(IEnumerable<string> words) => string.Join(' ', words.Select(Quote));

    public static string Quote(string word) =>
        word.Length > 0 && word.All(c => char.IsAsciiLetterOrDigit(c) || "/._-+:=@%".Contains(c, StringComparison.Ordinal))
            ? word
            : $"'{string.Concat(word.Select(Escape))}'";

    /// <summary>Splits <c>COMMAND,SETTING,...</c> at the commas that are neither quoted nor escaped.</summary>
    public static List<string> SplitSettings(string text)
    {
        var (parts, start) = (new List<string>(), 0);
        char? quote = null;
        for (var at = 0; at < text.Length; at++)
        {
            if (text[at] == '\\')
                at++;
            else if (text[at] == quote)
                quote = null;
            else if (quote is null && text[at] is '"' or '\'')
                quote = text[at];
            else if (quote is null && text[at] == ',')
            {
                parts.Add(text[start..at]);
                start = at + 1;
            }
        }
        return [.. parts, text[start..]];
    }

    /// <summary>Whether useradd accepts the name for a user or group.</summary>
    public static bool IsUserName(string name) => name is [(>= 'a' and <= 'z') or '_', ..] and { Length: <= 32 }
        && name.All(c => char.IsAsciiLetterOrDigit(c) || c is '_' or '-' or '.');

    /// <summary>Whether the text is <c>USER</c> or <c>USER:GROUP</c>.</summary>
    public static bool IsAccount(string text) => text.Split(':', 2).All(IsUserName);

    private static string Escape(char c) => c is '\\' or '\'' ? $"\\{c}" : c < ' ' ? $"\\0{c / 8}{c % 8}" : $"{c}";

    /// <param name="at">The character after the backslash; afterwards the last one of the escape.</param>
    private static char Unescape(string text, ref int at)
    {
        var (first, value) = (text[at], 0);
        if (first == 'x' && at + 1 < text.Length && char.IsAsciiHexDigit(text[at + 1]))
        {
            while (at + 1 < text.Length && char.IsAsciiHexDigit(text[at + 1]))
                value = (byte)((value << 4) | Convert.ToInt32(text[++at].ToString(), 16));
            return (char)value;
        }
        if (first == 'c' && at + 1 < text.Length)
            return (char)(text[++at] & 0x1f);
        if (first is < '0' or > '7')
            return EscapeLetters.IndexOf(first, StringComparison.Ordinal) is >= 0 and var index ? EscapeValues[index] : first;
        value = first - '0';
        for (var digits = 1; digits < 3 && at + 1 < text.Length && text[at + 1] is >= '0' and <= '7'; digits++)
            value = (value << 3) + (text[++at] - '0');
        return (char)(byte)value;
    }
}
