using System.Text.RegularExpressions;
using OverlayNet.Tools.Files;

namespace OverlayNet.Tools.Import.Compose;

/// <summary>Reads Compose's <c>.env</c> files.</summary>
internal static partial class DotEnv
{
    /// <param name="files">Later ones take precedence. None: the directory's <c>.env</c>, if it has one.</param>
    /// <param name="environment">It takes precedence over the files.</param>
    /// <returns>The variables of both.</returns>
    public static Dictionary<string, string> Read(IReadOnlyList<string> files, string directory,
        IReadOnlyDictionary<string, string> environment, List<Problem> problems)
    {
        var all = new Dictionary<string, string>(environment);
        // Most of these variables are for the containers, so an unset one gets no note.
        var variables = new ComposeVariables(all, new Imported(), problems);
        foreach (var file in files.Count > 0 ? files : new[] { Path.Combine(directory, ".env") }.Where(File.Exists))
        {
            var text = InputFiles.ReadOne(file).Replace("\r\n", "\n", StringComparison.Ordinal).Replace('\r', '\n');
            foreach (Match entry in Entry().Matches(text))
            {
                var place = new Place(file, text.AsSpan(0, entry.Index).Count('\n') + 1, 1);
                var name = entry.Groups["name"].Value;
                if (entry.Groups["invalid"].Success)
                    problems.Add(new Problem(place, "this line does not set a variable",
                        "write NAME=VALUE, and close any quotation marks"));
                else if (!environment.ContainsKey(name) && Value(entry, value => variables.In(place, value)) is { } value)
                    all[name] = value;
            }
        }
        return all;
    }

    /// <returns>Null: the line is a comment, or only names a variable of the environment.</returns>
    private static string? Value(Match entry, Func<string, string> substitute)
    {
        if (entry.Groups["single"] is { Success: true } single)
            return single.Value.Replace(@"\'", "'", StringComparison.Ordinal);
        if (entry.Groups["double"] is { Success: true } quoted)
            return substitute(Escape().Replace(quoted.Value, escape => escape.Value == @"\$" ? "$$" : Regex.Unescape(escape.Value)));
        return entry.Groups["bare"] is { Success: true } bare ? substitute(bare.Value.Split(" #")[0].TrimEnd()) : null;
    }

    [GeneratedRegex("""
        \#.*
        | (?:export[^\S\n]+)? (?<name>[\w.\[\]-]+) [^\S\n]*
          (?: $ | [=:] (?>[^\S\n]*) (?: '(?<single>(?:\\[\s\S]|[^'\\])*)' | "(?<double>(?:\\[\s\S]|[^"\\])*)" | (?!['"])(?<bare>.*) ) )
        | (?<invalid>\S.*)
        """, RegexOptions.IgnorePatternWhitespace | RegexOptions.Multiline)]
    private static partial Regex Entry();

    [GeneratedRegex("""\\[abfnrtv$"\\]""")]
    private static partial Regex Escape();
}
