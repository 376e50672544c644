using System.Text;
using OverlayNet.Tools.Files;

namespace OverlayNet.Tools.Import.Compose;

/// <summary><c>$NAME</c>, <c>${NAME:-otherwise}</c> and their kin, from the environment and the <c>.env</c> beside the file.</summary>
internal sealed class ComposeVariables(IReadOnlyDictionary<string, string> values, Imported notes)
{
    /// <summary>The environment comes first, as with compose.</summary>
    public static Dictionary<string, string> Read(string? dotEnv, IReadOnlyDictionary<string, string> environment)
    {
        var all = new Dictionary<string, string>(StringComparer.Ordinal);
        foreach (var line in (dotEnv ?? "").ReplaceLineEndings("\n").Split('\n').Select(line => line.Trim()))
        {
            var bare = line.StartsWith("export ", StringComparison.Ordinal) ? line[7..].TrimStart() : line;
            var equals = bare.IndexOf('=', StringComparison.Ordinal);
            if (equals < 1 || bare[0] == '#')
                continue;
            var value = bare[(equals + 1)..].Trim();
            if (value is ['"' or '\'', ..] && value.IndexOf(value[0], 1) is var end and > 0)
                value = value[1..end];
            else if (value.IndexOf(" #", StringComparison.Ordinal) is var comment and >= 0)
                value = value[..comment].TrimEnd();
            all[bare[..equals].Trim()] = value;
        }
        foreach (var (name, value) in environment)
            all[name] = value;
        return all;
    }

    public FileNode In(FileNode node) => node switch
    {
        TextNode text when text.Text.Contains('$', StringComparison.Ordinal) => text with { Text = In(text.Place, text.Text) },
        ListNode list => list with { Items = [.. list.Items.Select(In)] },
        MapNode map => map with { Entries = [.. map.Entries.Select(entry => entry with { Value = In(entry.Value) })] },
        _ => node,
    };

    private string In(Place place, string text)
    {
        var result = new StringBuilder();
        for (var at = 0; at < text.Length; at++)
        {
            if (text[at] != '$' || at + 1 == text.Length)
                result.Append(text[at]);
            else if (text[at + 1] == '$')
                result.Append(text[at++]);
            else if (text[at + 1] == '{' && End(text, at + 1) is var end and > 0)
            {
                result.Append(Value(place, text[(at + 2)..end]));
                at = end;
            }
            else
            {
                var length = text[(at + 1)..].TakeWhile(IsLetter).Count();
                result.Append(length == 0 ? "$" : Value(place, text.Substring(at + 1, length)));
                at += length;
            }
        }
        return result.ToString();
    }

    private string Value(Place place, string expression)
    {
        var name = string.Concat(expression.TakeWhile(IsLetter));
        var (rest, value) = (expression[name.Length..], values.GetValueOrDefault(name));
        var isColon = rest.StartsWith(':');
        var isThere = isColon ? value is { Length: > 0 } : value is not null;
        var otherwise = rest.Length > (isColon ? 2 : 1) ? In(place, rest[(isColon ? 2 : 1)..]) : "";
        switch (rest.TrimStart(':').FirstOrDefault())
        {
            case '-':
                return isThere ? value! : otherwise;
            case '+':
                return isThere ? otherwise : "";
            case '?' when !isThere:
                notes.Note(place, $"the variable {name} must be set{(otherwise.Length > 0 ? $": {otherwise}" : "")}",
                    $"set it: {name}=... overlaynet import compose ...");
                return "";
            default:
                if (value is null)
                    notes.Note(place, $"the variable {name} is not set, so an empty string is used",
                        "set the variable in the environment or in .env");
                return value ?? "";
        }
    }

    private static bool IsLetter(char c) => char.IsAsciiLetterOrDigit(c) || c == '_';

    /// <summary>The brace that closes one, others within it counted.</summary>
    private static int End(string text, int open)
    {
        var depth = 0;
        for (var at = open; at < text.Length; at++)
        {
            depth += text[at] switch { '{' => 1, '}' => -1, _ => 0 };
            if (depth == 0)
                return at;
        }
        return -1;
    }
}
