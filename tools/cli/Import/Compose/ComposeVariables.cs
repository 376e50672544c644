using System.Text;
using OverlayNet.Tools.Files;

namespace OverlayNet.Tools.Import.Compose;

/// <summary>Substitutes <c>$NAME</c>, <c>${NAME:-default}</c> and Compose's other forms.</summary>
internal sealed class ComposeVariables(IReadOnlyDictionary<string, string> values, Imported notes, List<Problem> problems)
{
    /// <summary>The same variables, without notes or problems about unset ones.</summary>
    public ComposeVariables Quiet() => new(values, new Imported(), []);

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
                var length = char.IsAsciiDigit(text[at + 1]) ? 0 : text[(at + 1)..].TakeWhile(IsLetter).Count();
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
        var operation = isColon ? rest[1..] : rest;
        if (name.Length == 0 || char.IsAsciiDigit(name[0]) || (rest.Length > 0 && operation is not ['-' or '+' or '?', ..]))
            return Invalid(place, $"${{{expression}}}");
        switch (operation.FirstOrDefault())
        {
            case '-':
                return isThere ? value! : In(place, operation[1..]);
            case '+':
                return isThere ? In(place, operation[1..]) : "";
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
