using System.Collections.Immutable;
using System.Text.RegularExpressions;
using OverlayNet.Contracts.Input;

namespace OverlayNet.Tools.Import.Compose;

/// <summary>Reads Compose's <c>.env</c> files.</summary>
internal static partial class DotEnv
{
    /// <param name="files">Later ones take precedence. None: the directory's <c>.env</c>, if it has one.</param>
    /// <param name="environment">It takes precedence over the files.</param>
    /// <param name="referrer">The <c>include</c> entry that the files belong to, if any.</param>
    /// <returns>The variables of both.</returns>
    public static ImmutableDictionary<string, string> Read(IReadOnlyList<string> files, string directory,
        IReadOnlyDictionary<string, string> environment, InputReader input, List<Problem> problems, Place? referrer = null)
    {
        var all = environment.ToImmutableDictionary().ToBuilder();
        // Most of these variables are for the containers, so an unset one gets no note.
        var variables = new ComposeVariables(all, new Imported { Input = input }, problems);
        foreach (var file in files.Count > 0 ? files : new[] { Path.Combine(directory, ".env") }.Where(File.Exists))
        {
            var text = input.Read(file, referrer);
            var lines = new TextLines(file, text, InputLimit.Items);
            input.CountUse(file, new Place(file, 1, 1));
            for (var entry = Entry().Match(text); entry.Success; entry = entry.NextMatch())
            {
                var place = lines.At(entry.Index);
                var name = entry.Groups["name"].Value;
                if (entry.Groups["invalid"].Success)
                    problems.Add(new Problem(place,
                        $"this line does not set a variable{(entry.Value.Split('=')[0].Contains('\t') ? ": the name has a tab" : "")}",
                        "write NAME=VALUE, and close any quotation marks"));
                else if (!environment.ContainsKey(name) && Value(entry, value => variables.In(place, value)) is { } value)
                    all[name] = value;
            }
        }
        return all.ToImmutable();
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
        [\#=].*
        | (?:export[^\S\n]+)? (?<name>[\w.\[\]-]+) [^\S\n]*
          (?: $ | [=:] (?>[^\S\n]*)
            (?: '(?<single>(?>\\[\s\S]|[^'\\]+)*)' | "(?<double>(?>\\[\s\S]|[^"\\]+)*)" | (?!['"])(?<bare>.*) ) )
        | (?<invalid>\S.*)
        """, RegexOptions.IgnorePatternWhitespace | RegexOptions.Multiline)]
    private static partial Regex Entry();

    [GeneratedRegex("""\\[abfnrtv$"\\]""")]
    private static partial Regex Escape();
}
