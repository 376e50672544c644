using System.Text.RegularExpressions;
using OverlayNet.Contracts;

namespace OverlayNet.Tools.Files;

/// <summary>
/// Cluster files in subfolders, which <c>apply</c> does not read: they may be drafts, or meant for another cluster. A file that was moved
/// there still describes its objects, so <c>--prune</c> must not remove those.
/// </summary>
internal sealed class SkippedClusterFiles
{
    /// <param name="Text">Null: the file or folder cannot be read.</param>
    private sealed record Skipped(string Path, string? Text, ClusterFile Content);

    private static readonly Regex SectionKey = new("""\b(?<kind>network|service|vip)s["']?\s*:"""), Word = new(@"[\w.-]+");
    private readonly List<Skipped> _files = [];

    /// <param name="names">The files and folders that are applied.</param>
    public SkippedClusterFiles(IReadOnlyList<string> names, string[] endings, IReadOnlyList<FileSection> sections)
    {
        foreach (var (path, text) in Subfolders.Read(names, endings).Where(file => file.Text is null || SectionKey.IsMatch(file.Text)))
        {
            var content = new ClusterFile(sections);
            content.Read(path, text ?? "");
            _files.Add(new Skipped(path, text, content));
        }
    }

    public bool IsEmpty => _files.Count == 0;

    /// <summary>The folders with valid files that could be applied together with those of <paramref name="set"/>.</summary>
    public IEnumerable<string> Folders(string? set) => _files
        .Where(file => MayBelongTo(file, set) && file.Content is { Problems.Count: 0, Objects.Count: > 0 })
        .Select(file => Path.GetDirectoryName(file.Path)!).Distinct();

    /// <summary>One problem for each removal of an object that a skipped file describes, or may describe.</summary>
    public IEnumerable<Problem> Conflicts(string? set, IEnumerable<ObjectChange> changes)
    {
        foreach (var removal in changes.Where(change => change.After is null))
        {
            if (_files.FirstOrDefault(file => MayBelongTo(file, set) && MayDescribe(file, removal)) is not { } found)
                continue;
            var (place, what) = (new Place(found.Path, 0, 0), $"{removal.Kind} '{removal.Name}'");
            yield return found.Text is null
                ? new Problem(place, $"this file cannot be read and may still describe {what}, which --prune would remove",
                    "make the file readable, or list the files with -f instead of their folder")
                : new Problem(place, $"--prune would remove {what}, because this file is in a subfolder and subfolders are not read",
                    $"to keep the object, add -f {Path.GetDirectoryName(found.Path)}; to remove it, " +
                        "delete it from this file or move the file away");
        }
    }

    private static bool MayBelongTo(Skipped file, string? set) => file.Content.Set is null || file.Content.Set == set;

    /// <summary>An object with a mistake is missing from what was parsed, so a file with mistakes is searched for the name.</summary>
    private static bool MayDescribe(Skipped file, ObjectChange removal) => file.Text is null
        || file.Content.Objects.Any(item => item.Section.Kind == removal.Kind && IsNamed(NameOf(item.Wanted), removal))
        || (file.Content.Problems.Count > 0 && SectionKey.Matches(file.Text).Any(key => key.Groups["kind"].Value == removal.Kind)
            && Word.Matches(file.Text).Any(word => IsNamed(word.Value, removal)));

    private static bool IsNamed(string? name, ObjectChange removal) => removal.Name.Equals(name, StringComparison.OrdinalIgnoreCase);

    private static string? NameOf(WantedObject wanted) => wanted.Network?.Name ?? wanted.Service?.Name ?? wanted.Vip?.Name;
}
