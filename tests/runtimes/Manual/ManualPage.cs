using System.Text.RegularExpressions;
using OverlayNet.TestHarness;

namespace OverlayNet.RuntimeTests.Manual;

/// <summary>A line to type, with the machines that the manual names for it and whether it says that it is refused.</summary>
internal sealed record TypedLine(string Text, IReadOnlyList<int>? On, bool Refused)
{
    /// <summary>The output that the page shows under the command.</summary>
    public IReadOnlyList<string> Shown { get; init; } = [];

    /// <summary>Index in the page of the first line of <see cref="Shown"/>.</summary>
    public int ShownAt { get; init; }
}

/// <summary>A code block of a page.</summary>
/// <param name="PrintedIsTyped">The page goes on: what this prints is typed on the other machines.</param>
internal sealed record CodeBlock(string Page, string Text, IReadOnlyList<TypedLine> Lines, bool PrintedIsTyped)
{
    public override string ToString() => $"{Page}: {Text.Split('\n')[0]}";
}

/// <summary>A page of the operators' manual as its reader sees it. Where to type a line is taken from the page's own words.</summary>
internal static partial class ManualPage
{
    private const string Fence = "```", Prompt = "$ ";

    public static IEnumerable<string> All() => ManualFiles.ForOperators.Select(page => Path.Combine(Tree.Root, page));

    public static IReadOnlyList<CodeBlock> Blocks(string file)
    {
        var (name, lines) = (Path.GetRelativePath(Tree.Root, file), File.ReadAllLines(file));
        var blocks = new List<CodeBlock>();
        for (var at = 0; at < lines.Length; at++)
        {
            if (!lines[at].StartsWith(Fence, StringComparison.Ordinal))
                continue;
            var end = Array.FindIndex(lines, at + 1, line => line.StartsWith(Fence, StringComparison.Ordinal));
            var before = lines[..at].LastOrDefault(line => line.Length > 0) is { } lead && lead.EndsWith(':') ? lead : "";
            var after = lines[(end + 1)..].FirstOrDefault(line => line.Length > 0) ?? "";
            // A console block has commands after a prompt, each followed by its output. A text block is only to be read.
            if (lines[at] != Fence + "text")
                blocks.Add(new CodeBlock(name, string.Join('\n', lines[(at + 1)..end]),
                    lines[at] == Fence + "console" ? Session(lines, at + 1, end, Machines(before)) : [],
                    after.StartsWith("Run the printed command on the other hosts", StringComparison.Ordinal)));
            at = end;
        }
        return blocks;
    }

    /// <param name="on">The hosts to start on. A comment that names hosts also applies to the lines after it.</param>
    public static IEnumerable<TypedLine> Lines(IEnumerable<string> text, IReadOnlyList<int>? on = null)
    {
        foreach (var line in text.Where(line => line.Trim().Length > 0))
        {
            var comment = Comment().Match(line).Groups[1].Value;
            on = Machines(comment) ?? on;
            yield return new TypedLine(line.Trim(), on, comment.Contains("refused", StringComparison.Ordinal));
        }
    }

    private static List<TypedLine> Session(string[] page, int begin, int end, IReadOnlyList<int>? on)
    {
        var prompts = Enumerable.Range(begin, end - begin).Where(at => page[at].StartsWith(Prompt, StringComparison.Ordinal)).ToList();
        return [.. Lines(prompts.Select(at => page[at][Prompt.Length..]), on).Zip(prompts, prompts.Skip(1).Append(end))
            .Select(command => command.First with { Shown = page[(command.Second + 1)..command.Third], ShownAt = command.Second + 1 })];
    }

    /// <summary>The machines that a text sends its reader to; null: none, so he stays.</summary>
    private static IReadOnlyList<int>? Machines(string text) => OneHost().IsMatch(text)
        ? [1]
        : EveryHost().IsMatch(text)
            ? [1, 2, 3]
            : NamedHosts().Match(text) is { Success: true } named
                ? [.. Digits().Matches(named.Value).Select(digit => digit.Value[0] - '0')]
                : null;

    [GeneratedRegex(@"\s#\s(.*)$")]
    private static partial Regex Comment();

    [GeneratedRegex(@"\bon (every|each) (host|node)\b", RegexOptions.IgnoreCase)]
    private static partial Regex EveryHost();

    [GeneratedRegex(@"\bon (the first (host|node)|(a|the) manager|any (host|node))\b", RegexOptions.IgnoreCase)]
    private static partial Regex OneHost();

    [GeneratedRegex(@"\bon node\d((, | and )node\d)*")]
    private static partial Regex NamedHosts();

    [GeneratedRegex(@"\d")]
    private static partial Regex Digits();
}
