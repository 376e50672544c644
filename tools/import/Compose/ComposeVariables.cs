using System.Text;
using OverlayNet.Contracts.Input;

namespace OverlayNet.Tools.Import.Compose;

/// <summary>Substitutes <c>$NAME</c>, <c>${NAME:-default}</c> and Compose's other forms.</summary>
internal sealed class ComposeVariables(IReadOnlyDictionary<string, string> values, Imported notes, List<Problem> problems)
{
    private int _depth;

    /// <summary>The same variables, without notes or problems about unset ones.</summary>
    public ComposeVariables Quiet => field ??= new(values, new Imported { Input = notes.Input }, []);

    public FileNode In(FileNode node) => node switch
    {
        TextNode text when text.Text.Contains('$', StringComparison.Ordinal) =>
            text with { Text = In(text.Place, text.Text), IsQuoted = true },
        ListNode list => list with { Items = [.. list.Items.Select(In)] },
        MapNode map => map with { Entries = [.. map.Entries.Select(entry => entry with { Value = In(entry.Value) })] },
        _ => node,
    };

    public string In(Place place, string text)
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
            else if (text[at + 1] == '{')
                return Invalid(place, text);
            else
            {
                var length = char.IsAsciiDigit(text[at + 1]) ? 0 : NameLength(text.AsSpan(at + 1));
                result.Append(length == 0 ? "$" : Value(place, text.Substring(at + 1, length)));
                at += length;
            }
        }
        return result.ToString();
    }

    private string Value(Place place, string expression)
    {
        var name = expression[..NameLength(expression)];
        var (rest, value) = (expression[name.Length..], values.GetValueOrDefault(name));
        notes.Input.Budget.Spend(InputLimit.ExpandedText, place, value?.Length ?? 0);
        var isColon = rest.StartsWith(':');
        var isThere = isColon ? value is { Length: > 0 } : value is not null;
        var operation = isColon ? rest[1..] : rest;
        if (name.Length == 0 || char.IsAsciiDigit(name[0]) || (rest.Length > 0 && operation is not ['-' or '+' or '?', ..]))
            return Invalid(place, $"${{{expression}}}");
        switch (operation.FirstOrDefault())
        {
            case '-':
                return isThere ? value! : Nested(place, operation[1..]);
            case '+':
                return isThere ? Nested(place, operation[1..]) : "";
            case '?' when !isThere:
                problems.Add(new Problem(place, $"the variable {name} must be set{(operation.Length > 1 ? $": {operation[1..]}" : "")}",
                    "set the variable in the environment or in .env"));
                return "";
            default:
                if (value is null)
                    notes.Note(place, $"the variable {name} is not set, so an empty string is used",
                        "set the variable in the environment or in .env");
                return value ?? "";
        }
    }

    private string Invalid(Place place, string text)
    {
        problems.Add(new Problem(place, $"'{text}' is not a valid variable reference",
            "write ${NAME} or ${NAME:-default}, or $$ for a dollar sign"));
        return "";
    }

    private string Nested(Place place, string text)
    {
        InputLimit.Depth.Check(place, ++_depth);
        notes.Input.Budget.Spend(InputLimit.ExpandedText, place, text.Length);
        var result = In(place, text);
        _depth--;
        return result;
    }

    private static int NameLength(ReadOnlySpan<char> text)
    {
        var length = 0;
        while (length < text.Length && (char.IsAsciiLetterOrDigit(text[length]) || text[length] == '_'))
            length++;
        return length;
    }

    /// <summary>The matching closing brace. If the braces do not balance, Compose takes the last one.</summary>
    private static int End(string text, int open)
    {
        var depth = 0;
        for (var at = open; at < text.Length; at++)
        {
            depth += text[at] switch { '{' => 1, '}' => -1, _ => 0 };
            if (depth == 0)
                return at;
        }
        return text.LastIndexOf('}') is var last && last > open ? last : -1;
    }
}
