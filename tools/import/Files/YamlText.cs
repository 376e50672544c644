using System.Globalization;
using System.Text;

namespace OverlayNet.Tools.Files;

/// <summary>Texts as YAML has them: in quotation marks where any reader, an old one included, would take them for something else.</summary>
internal static class YamlText
{
    // YAML 1.1 takes these for switches, and 8080:80 for a number of base 60.
    private static readonly HashSet<string> Words = new(StringComparer.OrdinalIgnoreCase) { "true", "false", "yes", "no", "on", "off", "y",
        "n", "null" };

    public static string Plain(string text) => IsPlain(text) ? text : Quoted(text);

    private static bool IsPlain(string text)
    {
        if (text.Length == 0 || Words.Contains(text)
            || !text.All(c => char.IsAsciiLetterOrDigit(c) || c is '.' or '/' or '_' or '-' or ':' or '='))
            return false;
        if (text[^1] == ':' || text[0] is '-' or ':' or '=')
            return false;
        // A number that is meant as one, an address or a prefix; everything else that begins with a digit might be anything.
        return char.IsAsciiLetter(text[0]) || text[0] == '/' || (text.All(char.IsAsciiDigit) && (text[0] != '0' || text.Length == 1))
            || (text.All(c => char.IsAsciiDigit(c) || c is '.' or '/') && text.Count(c => c == '.') == 3)
            // 30s or 500ms, but not 0xff
            || (text.TrimStart([.. "0123456789"]) is [not 'x', ..] unit && unit.All(char.IsAsciiLetterLower));
    }

    public static string Quoted(string text)
    {
        var quoted = new StringBuilder("\"");
        foreach (var c in text)
        {
            quoted.Append(c switch
            {
                '"' => "\\\"",
                '\\' => "\\\\",
                '\n' => "\\n",
                '\t' => "\\t",
                '\r' => "\\r",
                < ' ' or (>= '\u007f' and <= '\u009f') or '\u2028' or '\u2029' or '\ufeff' or >= '\ufffe' =>
                    string.Create(CultureInfo.InvariantCulture, $"\\u{(int)c:x4}"),
                _ => c.ToString(),
            });
        }
        return quoted.Append('"').ToString();
    }
}
