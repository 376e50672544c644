using System.CommandLine;

namespace OverlayNet.Tools.Parsing;

/// <summary><c>--filter KEY=VALUE</c> of commands that list, as Docker has it. The keys are the table's columns and <c>label</c>.</summary>
internal sealed class ListFilter
{
    private const string Label = "label";

    // Of ports such as *:8080->80/tcp, and of addresses with a prefix length.
    private static readonly string[] PartSeparators = ["*:", "->", "/"];
    private readonly string[] _columns;

    /// <param name="fields">The columns, by their names in templates.</param>
    public ListFilter(IEnumerable<string> fields, bool hasLabels)
    {
        _columns = [.. fields.Select(field => field.ToLowerInvariant())];
        string[] keys = hasLabels ? [Label, .. _columns] : _columns;
        Option = Inputs.Texts("--filter", $"List only what matches. The keys are {string.Join(", ", keys)}. Default: no filter.",
            "KEY=VALUE", "-f");
        Option.Validators.Add(result =>
        {
            foreach (var filter in result.Tokens.Select(token => token.Value))
            {
                if (filter.Split('=', 2) is not [var key, { Length: > 0 }] || !keys.Contains(key, StringComparer.OrdinalIgnoreCase))
                    result.AddError(Inputs.Complaint($"--filter '{filter}' is not a known KEY=VALUE",
                        $"give a value for one of the keys {string.Join(", ", keys)}"));
            }
        });
    }

    public Option<string[]> Option { get; }

    public bool IsGiven(ParseResult parsed) => parsed.GetValue(Option) is [_, ..];

    /// <summary>Every key must match. Of several values for one column, any does; of several labels, all must.</summary>
    /// <param name="cells">The row, with the whole ID.</param>
    public bool Accepts(ParseResult parsed, IReadOnlyList<string> cells, IReadOnlyDictionary<string, string>? labels) =>
        parsed.GetValue(Option)!.Select(filter => filter.Split('=', 2)).GroupBy(filter => filter[0].ToLowerInvariant(), filter => filter[1])
            .All(values => values.Key == Label
                ? values.All(label => HasLabel(labels!, label))
                : values.Any(value => Matches(values.Key, cells[Array.IndexOf(_columns, values.Key)], value)));

    private static bool HasLabel(IReadOnlyDictionary<string, string> labels, string label) =>
        label.Split('=', 2) is [var key, var value] ? labels.GetValueOrDefault(key) == value : labels.ContainsKey(label);

    private static bool Matches(string key, string cell, string value) => key switch
    {
        "id" => cell.StartsWith(value, StringComparison.OrdinalIgnoreCase),
        "name" => cell.Contains(value, StringComparison.OrdinalIgnoreCase),
        _ => cell.Split(", ").SelectMany(item => item.Split(PartSeparators, StringSplitOptions.None).Append(item)).Append(cell)
            .Contains(value, StringComparer.OrdinalIgnoreCase),
    };
}
