using System.Text.RegularExpressions;
using OverlayNet.Contracts.Input;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>Finds the files of <c>include</c> lines, as glob(3) does with GLOB_BRACE. Each directory is listed once.</summary>
internal sealed partial class FilePatterns(InputBudget budget)
{
    private readonly Dictionary<string, string[]> _listings = [];

    /// <param name="directory">Where a relative pattern starts.</param>
    public List<string> Find(Place place, string directory, string pattern)
    {
        InputLimit.Depth.Check(place, pattern.Count(c => c == '{'));
        return [.. Choices(place, pattern).ToList().SelectMany(path => Matches(place, directory, path)).Distinct()];
    }

    private IEnumerable<string> Choices(Place place, string pattern)
    {
        budget.Spend(InputLimit.SearchedNames, place);
        budget.Spend(InputLimit.ExpandedText, place, pattern.Length);
        return Braces().Match(pattern) is { Success: true } braces
            ? braces.Groups[1].Value.Split(',')
                .SelectMany(choice => Choices(place, pattern[..braces.Index] + choice + pattern[(braces.Index + braces.Length)..]))
            : [pattern];
    }

    private List<string> Matches(Place place, string directory, string pattern)
    {
        List<string> found = [Path.IsPathRooted(pattern) ? "/" : directory];
        foreach (var part in pattern.Split('/', StringSplitOptions.RemoveEmptyEntries))
            found = [.. found.Where(Directory.Exists).SelectMany(parent => Names(place, parent, part), Path.Combine)];
        return found.FindAll(File.Exists);
    }

    private IEnumerable<string> Names(Place place, string directory, string pattern)
    {
        if (pattern.AsSpan().IndexOfAny(@"*?[\") is not (>= 0 and var wildcard))
            return [pattern];
        var (names, prefix) = (List(place, directory), pattern[..wildcard]);
        var at = Array.BinarySearch(names, prefix, StringComparer.Ordinal);
        var candidates = names.Skip(at < 0 ? ~at : at).TakeWhile(name => name.StartsWith(prefix, StringComparison.Ordinal)).ToList();
        budget.Spend(InputLimit.SearchedNames, place, candidates.Count);
        return candidates.Where(name => FileOps.NameMatches(pattern, name));
    }

    private string[] List(Place place, string directory)
    {
        if (_listings.TryGetValue(directory, out var names))
            return names;
        try
        {
            names = [.. Directory.EnumerateFileSystemEntries(directory).Take(InputLimit.SearchedNames.Max + 1)
                .Select(path => Path.GetFileName(path)).Order(StringComparer.Ordinal)];
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new InputException(place, $"the directory {directory} cannot be read: {e.Reason()}", "make it readable");
        }
        budget.Spend(InputLimit.SearchedNames, place, names.Length);
        return _listings[directory] = names;
    }

    [GeneratedRegex(@"\{([^{}]*)\}")]
    private static partial Regex Braces();
}
