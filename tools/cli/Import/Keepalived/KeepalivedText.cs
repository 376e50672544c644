using System.Globalization;
using System.IO.Enumeration;
using System.Text;
using System.Text.RegularExpressions;
using OverlayNet.Contracts;
using OverlayNet.Tools.Files;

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
    private const int MostDepth = 32, MostLines = 200_000;
    private readonly Dictionary<string, string> _parameters = new() { ["_HASH"] = "#", ["_BANG"] = "!" };

    public List<ConfigurationLine> Lines { get; } = [];

    public void Read(string file, string text, int depth = 0)
    {
        var folder = Path.GetDirectoryName(Path.GetFullPath(file)) ?? "/";
        _parameters["_PWD"] = folder;
        _parameters["_INSTANCE"] = id;
        var lines = text.ReplaceLineEndings("\n").Split('\n');
        for (var number = 0; number < lines.Length; number++)
        {
            var line = WithoutComment(lines[number]).Trim();
            var place = new Place(file, number + 1, lines[number].Length - lines[number].TrimStart().Length + 1);
            if (Include().Match(line) is { Success: true } include)
            {
                IncludeAll(place, folder, include.Groups[1].Value.Trim('"'), depth);
                _parameters["_PWD"] = folder;
                continue;
            }
            // A definition of several lines: each but the last ends in a backslash.
            if (line.EndsWith('\\') && Definition().IsMatch(Conditional(line) ?? ""))
            {
                var all = new List<string> { line[..^1].TrimEnd() };
                while (++number < lines.Length)
                {
                    var next = WithoutComment(lines[number]).Trim();
                    all.Add(next.TrimEnd('\\').TrimEnd());
                    if (!next.EndsWith('\\'))
                        break;
                }
                line = string.Join('\n', all);
            }
            Take(place, line, 0);
        }
    }

    private void IncludeAll(Place place, string folder, string pattern, int depth)
    {
        if (depth > MostDepth)
        {
            notes.Note(place, "this file includes itself", "remove the circular include");
            return;
        }
        var files = Glob(Path.Combine(folder, pattern)).ToList();
        if (files.Count == 0)
            notes.Note(place, $"no file matches the include pattern {pattern}",
                "run the import on the host that has the files, or ignore this note if they are not needed");
        foreach (var file in files)
            Read(file, SavedText.Read(File.ReadAllBytes(file)), depth + 1);
    }

    /// <summary>Files by a path with wildcards in any of its parts, and with <c>{a,b}</c>.</summary>
    internal static IEnumerable<string> Glob(string path)
    {
        if (Braces().Match(path) is { Success: true } braces)
            return braces.Groups[1].Value.Split(',').SelectMany(
                choice => Glob(path[..braces.Index] + choice + path[(braces.Index + braces.Length)..])).Distinct();
        IEnumerable<string> found = ["/"];
        var parts = path.Split('/', StringSplitOptions.RemoveEmptyEntries);
        for (var at = 0; at < parts.Length; at++)
        {
            var (part, isLast) = (parts[at], at == parts.Length - 1);
            found = part.IndexOfAny(['*', '?', '[']) < 0
                ? found.Select(folder => Path.Combine(folder, part)).Where(next => isLast ? File.Exists(next) : Directory.Exists(next))
                : found.SelectMany(folder => (isLast ? Directory.EnumerateFiles(folder) : Directory.EnumerateDirectories(folder))
                    .Where(next => Path.GetFileName(next)[0] != '.' && FileSystemName.MatchesSimpleExpression(part, Path.GetFileName(next),
                        ignoreCase: false)).Order(StringComparer.Ordinal));
        }
        return found;
    }

    private void Take(Place place, string line, int depth)
    {
        if (depth > MostDepth || Lines.Count > MostLines)
        {
            notes.Note(place,
                depth > MostDepth ? "this parameter refers to itself" : $"the configuration expands to more than {MostLines} lines",
                "replace the $parameter or the ~SEQ or ~LST sequence with literal lines");
            return;
        }
        if (Conditional(line) is not { } text || text.Length == 0)
            return;
        if (Definition().Match(text) is { Success: true } definition)
        {
            _parameters[definition.Groups[1].Value] = definition.Groups[2].Value.Trim();
            return;
        }
        if (text.StartsWith("~SEQ", StringComparison.Ordinal) || text.StartsWith("~LST", StringComparison.Ordinal))
        {
            Repeat(place, text, depth);
            return;
        }
        var replaced = Parameter().Replace(text,
            match => _parameters.GetValueOrDefault(match.Groups[1].Success ? match.Groups[1].Value : match.Groups[2].Value) ?? match.Value);
        if (text.Contains("${_RANDOM", StringComparison.Ordinal))
            notes.Note(place, "${_RANDOM} cannot be imported because its value changes each time", "replace it with a fixed number");
        if (replaced == text)
        {
            Lines.Add(new ConfigurationLine(place, text));
            return;
        }
        foreach (var part in replaced.Split('\n'))
            Take(place, part.Trim(), depth + 1);
    }

    /// <returns>Null: the line is not for this id.</returns>
    private string? Conditional(string line)
    {
        while (line.StartsWith('@'))
        {
            var end = line.IndexOfAny([' ', '\t', '\n']);
            var word = end < 0 ? line[1..] : line[1..end];
            var isFor = word.StartsWith('^') ? word[1..] != id : word == id;
            if (!isFor)
                return null;
            line = end < 0 ? "" : line[end..].TrimStart();
        }
        return line;
    }

    /// <summary><c>~SEQ(VAR, START, STEP, END) rest</c> and <c>~LST({A, B}, {1, 2}, ...) rest</c>.</summary>
    private void Repeat(Place place, string line, int depth)
    {
        var open = line.IndexOf('(', StringComparison.Ordinal);
        var close = line.IndexOf(')', StringComparison.Ordinal);
        if (open < 0 || close < open)
        {
            notes.Note(place, "this ~SEQ or ~LST sequence is not closed", "close it with ')'");
            return;
        }
        var (kind, rest) = (line[..open], line[(close + 1)..].TrimStart());
        var items = Items().Matches(line[(open + 1)..close]).Select(match => match.Value.Trim()).Where(item => item.Length > 0).ToList();
        var names = Split(items.FirstOrDefault() ?? "");
        IEnumerable<string[]> values = kind == "~LST"
            ? items.Skip(1).Select(Split)
            : Sequence(items, kind.EndsWith('x')).Select(value => new[] { value });
        foreach (var value in values.ToList())
        {
            for (var at = 0; at < Math.Min(names.Length, value.Length); at++)
                _parameters[names[at]] = value[at];
            Take(place, rest, depth + 1);
        }
        static string[] Split(string item) => item.Trim('{', '}').Split(',', StringSplitOptions.TrimEntries);
    }

    private static IEnumerable<string> Sequence(List<string> items, bool isHex)
    {
        var numbers = items.Skip(1).Select(Number).ToList();
        if (numbers.Count == 0 || numbers.Any(number => number is null))
            yield break;
        var end = numbers[^1]!.Value;
        var start = numbers.Count > 1 ? numbers[0]!.Value : Math.Sign(end);
        var step = numbers.Count > 2 ? numbers[1]!.Value : end >= start ? 1 : -1;
        for (var value = start; step != 0 && (step > 0 ? value <= end : value >= end); value += step)
            yield return value.ToString(isHex ? "x" : "D", CultureInfo.InvariantCulture);
    }

    private static long? Number(string text)
    {
        var (bare, sign) = text.StartsWith('-') ? (text[1..], -1) : (text, 1);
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

    /// <summary>Words between blanks; quotation marks keep blanks and go, and so does the backslash before a letter.</summary>
    public static List<string> Words(string line)
    {
        var words = new List<string>();
        var word = new StringBuilder();
        var (quote, isWord) = ('\0', false);
        for (var at = 0; at < line.Length; at++)
        {
            var c = line[at];
            if (c == '\\' && at + 1 < line.Length)
                Put(line[++at]);
            else if (quote != '\0' && c == quote)
                quote = '\0';
            else if (quote == '\0' && c is '"' or '\'')
                (quote, isWord) = (c, true);
            else if (quote == '\0' && char.IsWhiteSpace(c))
                End();
            // A brace is a word of its own, unless it belongs to a parameter that nobody has defined.
            else if (quote == '\0' && c is '{' or '}' && !word.ToString().Contains('$', StringComparison.Ordinal))
            {
                End();
                words.Add(c.ToString());
            }
            else
                Put(c);
        }
        End();
        return words;

        void Put(char letter)
        {
            word.Append(letter);
            isWord = true;
        }

        void End()
        {
            if (isWord)
                words.Add(word.ToString());
            word.Clear();
            isWord = false;
        }
    }

    [GeneratedRegex(@"^include[rmwba]?\s+(.+)$")]
    private static partial Regex Include();

    [GeneratedRegex(@"^\$([A-Za-z_][A-Za-z0-9_]*)=((?:.|\n)*)$")]
    private static partial Regex Definition();

    [GeneratedRegex(@"\$\{([A-Za-z_][A-Za-z0-9_]*)\}|\$([A-Za-z_][A-Za-z0-9_]*)(?=\s|$)")]
    private static partial Regex Parameter();

    [GeneratedRegex(@"\{[^}]*\}|[^,{}\s][^,{}]*")]
    private static partial Regex Items();

    [GeneratedRegex(@"\{([^{}]*)\}")]
    private static partial Regex Braces();
}
