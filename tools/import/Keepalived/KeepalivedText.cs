using System.Globalization;
using System.Text;
using System.Text.RegularExpressions;
using OverlayNet.Contracts.Input;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>A line as keepalived takes it.</summary>
internal sealed record ConfigurationLine(Place Place, string Text);

/// <summary>
/// keepalived's configuration with comments gone, includes read, conditions decided, parameters put in and sequences written out, as
/// keepalived.conf(5) has it under CONFIGURATION PARSER and ADVANCED CONFIGURATION.
/// </summary>
/// <param name="id">keepalived's <c>--config-id</c>, which conditional lines are compared with.</param>
internal sealed partial class KeepalivedText(string id, Imported notes)
{
    private readonly Dictionary<string, string> _parameters = new() { ["_HASH"] = "#", ["_BANG"] = "!", ["_INSTANCE"] = id };
    private readonly FilePatterns _patterns = new(notes.Input.Budget);
    private readonly InputBudget _budget = notes.Input.Budget;

    public List<ConfigurationLine> Lines { get; } = [];

    /// <exception cref="InputException">It includes itself, or exceeds a limit.</exception>
    public void Read(string file, string text) => notes.Input.Include(file, new Place(file, 1, 1), () => ReadLines(file, text, 0));

    private static string DirectoryOf(string file) => Path.GetDirectoryName(Path.GetFullPath(file)) ?? "/";

    private void ReadLines(string file, string text, int depth)
    {
        _parameters["_PWD"] = DirectoryOf(file);
        using var lines = new TextLines(file, text, InputLimit.Items).All().GetEnumerator();
        while (lines.MoveNext())
        {
            var (place, line) = (lines.Current.Place, Content(lines.Current));
            if (Continues(lines.Current.Text) && Definition().IsMatch(Conditional(line) ?? ""))
            {
                var all = new List<string> { line };
                while (Continues(lines.Current.Text) && lines.MoveNext())
                    all.Add(Content(lines.Current));
                line = string.Join('\n', all.Select(part => part.TrimEnd('\\').TrimEnd()));
            }
            Take(place, line, depth);
        }
    }

    /// <summary>Each line of a definition but the last ends in a backslash, before or after its comment.</summary>
    private static bool Continues(string line) =>
        line.Contains('\\') && (line.AsSpan().TrimEnd().EndsWith('\\') || WithoutComment(line).AsSpan().TrimEnd().EndsWith('\\'));

    private string Content((Place Place, string Text) line)
    {
        var text = WithoutComment(line.Text);
        // keepalived takes such a character for part of a word, so the running configuration may differ from the imported one.
        if (PastedText.InText(line.Place, text.AsSpan(0, text.IndexOf('"') is >= 0 and var quote ? quote : text.Length)) is { } pasted)
            notes.Note(pasted.Place, pasted.Message, pasted.Remedy);
        return text.Trim();
    }

    private void IncludeAll(Place place, string pattern, int depth)
    {
        var files = _patterns.Find(place, DirectoryOf(place.File), pattern);
        if (files.Count == 0)
            notes.Note(place, $"no file matches the include pattern {pattern}",
                "run the import on the host that has the files, or ignore this note if they are not needed");
        foreach (var file in files)
        {
            var text = notes.Input.Read(file, place);
            notes.Input.CountUse(file, place);
            notes.Input.Include(file, place, () => ReadLines(file, text, depth + 1));
        }
        _parameters["_PWD"] = DirectoryOf(place.File);
    }

    /// <param name="depth">The number of includes, sequences and parameters that the line comes from.</param>
    private void Take(Place place, string line, int depth, long rounds = 1)
    {
        if (Conditional(line) is not { } text || text.Length == 0)
            return;
        InputLimit.Depth.Check(place, depth);
        if (text[0] == '$' && Definition().Match(text) is { Success: true } definition)
            _parameters[definition.Groups[1].Value] = definition.Groups[2].Value.Trim();
        else if (text.StartsWith("~SEQ", StringComparison.Ordinal) || text.StartsWith("~LST", StringComparison.Ordinal))
            Repeat(place, text, depth, text.Length == line.Length ? rounds : 1);
        else if (Substitute(place, text, depth) is var replaced && replaced != text)
            TakeReplacement(place, replaced, depth + 1);
        else if (text[0] == 'i' && Include().Match(text) is { Success: true } include)
            IncludeAll(place, include.Groups[1].Value.Trim('"'), depth);
        else if (DirectiveAfterBrace(text) is > 0 and var start)
        {
            Add(place, text[..start]);
            _budget.Repeat(place, 1, text.Length - start);
            Take(place, text[start..].TrimStart(), depth + 1);
        }
        else
            Add(place, text);
    }

    /// <summary>keepalived reads what follows a brace as a line of its own.</summary>
    /// <returns>The offset of a condition, sequence, definition or include there; 0: there is none.</returns>
    private static int DirectiveAfterBrace(string line) => line.AsSpan(..^1).ContainsAny('{', '}')
        ? LineSyntax.Parts(line).FirstOrDefault(part => part.Start > 0 && Directive().IsMatch(part.Text)).Start
        : 0;

    private void TakeReplacement(Place place, string lines, int depth)
    {
        _budget.Repeat(place, lines.AsSpan().Count('\n'), lines.Length);
        foreach (var line in lines.AsSpan().Split('\n'))
            Take(place, lines[line].Trim(), depth);
    }

    private void Add(Place place, string text)
    {
        if (text.Contains("${_RANDOM", StringComparison.Ordinal))
            notes.Note(place, "${_RANDOM} cannot be imported because its value changes each time", "replace it with a fixed number");
        var words = 1;
        for (var at = 1; at < text.Length; at++)
            words += !char.IsWhiteSpace(text[at]) && (char.IsWhiteSpace(text[at - 1]) || text[at - 1] is '{' or '}') ? 1 : 0;
        _budget.Spend(InputLimit.Words, place, words);
        Lines.Add(new ConfigurationLine(place, text));
    }

    private string Substitute(Place place, string text, int depth)
    {
        var (result, end) = (default(StringBuilder), 0);
        foreach (var match in Parameter().EnumerateMatches(text))
        {
            var reference = text.AsSpan(match.Index, match.Length);
            if (!_parameters.GetAlternateLookup<ReadOnlySpan<char>>().TryGetValue(reference.Trim("${}"), out var value))
                continue;
            if (depth == InputLimit.Depth.Max)
                throw new InputException(place, $"{reference} refers to itself, or is nested past the limit of {InputLimit.Depth}",
                    "define the parameter without using it");
            _budget.Repeat(place, 1, value.Length);
            (result ??= new()).Append(text, end, match.Index - end).Append(value);
            end = match.Index + match.Length;
        }
        return result?.Append(text.AsSpan(end)).ToString() ?? text;
    }

    /// <returns>Null: the line is not for this id.</returns>
    private string? Conditional(string line)
    {
        var rest = line.AsSpan();
        while (rest.StartsWith('@'))
        {
            var end = rest.IndexOfAny(" \t\n") is >= 0 and var found ? found : rest.Length;
            if (rest[1..end] is ['^', .. var other] ? other.SequenceEqual(id) : !rest[1..end].SequenceEqual(id))
                return null;
            rest = rest[end..].TrimStart();
        }
        return line[^rest.Length..];
    }

    /// <summary><c>~SEQ(VAR, START, STEP, END) rest</c> and <c>~LST({A, B}, {1, 2}, ...) rest</c>.</summary>
    /// <param name="rounds">How often the sequences before it on its line repeat it.</param>
    private void Repeat(Place place, string line, int depth, long rounds)
    {
        var open = line.IndexOf('(', StringComparison.Ordinal);
        var close = line.IndexOf(')', StringComparison.Ordinal);
        if (open < 0 || close < open)
        {
            notes.Note(place, "this ~SEQ or ~LST sequence is not closed", "close it with ')'");
            return;
        }
        var (kind, rest) = (line[..open].TrimEnd(), line[(close + 1)..].TrimStart());
        var items = Items().Matches(Substitute(place, line[(open + 1)..close], depth)).Select(match => match.Value.Trim()).ToList();
        var names = Split(items.FirstOrDefault() ?? "");
        var (count, values) = kind == "~LST"
            ? (Math.Max(0, items.Count - 1), items.Skip(1).Select(Split))
            : Sequence(place, items.Skip(1).Select(item => Number(Substitute(place, item, depth))).ToList(), kind.EndsWith('x'));
        _budget.Repeat(place, ((long)count * names.Length) + items.Count, (long)count * rest.Length);
        // Fixed sequences multiply, which is known before any of their lines is written out.
        rounds = count * (line.AsSpan(open..close).Contains('$') ? 1 : rounds);
        InputLimit.ExpandedValues.Check(place, rounds);
        foreach (var value in values)
        {
            for (var at = 0; at < names.Length; at++)
                _parameters[names[at]] = at < value.Length ? value[at] : "";
            Take(place, rest, depth + 1, rounds);
        }
        static string[] Split(string item) => item.Trim('{', '}').Split(',', StringSplitOptions.TrimEntries);
    }

    private (int Count, IEnumerable<string[]> Values) Sequence(Place place, List<long?> numbers, bool isHex)
    {
        var end = numbers.LastOrDefault() ?? 0;
        var start = numbers is [{ } first, _, ..] ? first : Math.Sign(end);
        var step = numbers is [_, { } given, _, ..] ? given : end >= start ? 1 : -1;
        var span = (Int128)end - start;
        if (numbers.Count == 0 || numbers.Contains(null) || step == 0 || Int128.Sign(span) * Math.Sign(step) < 0)
        {
            notes.Note(place, "this sequence is not valid, so its line is not imported", "write ~SEQ(NAME, START, STEP, END) with numbers");
            return (0, []);
        }
        InputLimit.ExpandedValues.Check(place, long.CreateSaturating((span / step) + 1));
        var count = (int)(span / step) + 1;
        return (count, Enumerable.Range(0, count)
            .Select(index => new[] { (start + (index * step)).ToString(isHex ? "x" : "D", CultureInfo.InvariantCulture) }));
    }

    private static long? Number(string text)
    {
        var (bare, sign) = text.StartsWith('-') ? (text[1..], -1) : (text, 1);
        if (bare is ['0', _, ..] and { Length: <= 21 } && bare.All(digit => digit is >= '0' and <= '7'))
            return sign * Convert.ToInt64(bare, 8);
        return bare.StartsWith("0x", StringComparison.OrdinalIgnoreCase)
            ? long.TryParse(bare.AsSpan(2), NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out var hex) ? sign * hex : null
            : long.TryParse(bare, NumberStyles.None, CultureInfo.InvariantCulture, out var number) ? sign * number : null;
    }

    /// <summary>From <c>#</c> or <c>!</c> on, unless it stands in double quotation marks or behind a backslash.</summary>
    private static string WithoutComment(string line)
    {
        var isQuoted = false;
        for (var at = 0; at < line.Length; at++)
        {
            if (line[at] == '\\')
                at++;
            else if (line[at] == '"')
                isQuoted = !isQuoted;
            else if (!isQuoted && line[at] is '#' or '!')
                return line[..at];
        }
        return line;
    }

    [GeneratedRegex(@"^(@|~SEQ|~LST|\$\w+=|include[rmwba]?\s)")]
    private static partial Regex Directive();

    [GeneratedRegex(@"^include[rmwba]?\s+(.+)$")]
    private static partial Regex Include();

    [GeneratedRegex(@"^\$([A-Za-z_][A-Za-z0-9_]*)=(.*)$", RegexOptions.Singleline)]
    private static partial Regex Definition();

    [GeneratedRegex(@"\$\{[A-Za-z_][A-Za-z0-9_]*\}|\$(?>[A-Za-z_][A-Za-z0-9_]*)(?=\s|$)")]
    private static partial Regex Parameter();

    [GeneratedRegex(@"\{[^{}]*\}|[^,{}\s][^,{}]*")]
    private static partial Regex Items();
}
