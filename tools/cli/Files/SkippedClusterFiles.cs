using System.Text.RegularExpressions;
using OverlayNet.Contracts;

namespace OverlayNet.Tools.Files;

/// <summary>
/// Cluster files that <c>apply</c> does not read: in subfolders, hidden, or with other extensions. A file that was moved or renamed still
/// describes its objects, so <c>--prune</c> must not remove those. An empty file may be the output of a program that failed.
/// </summary>
internal sealed class SkippedClusterFiles
{
    /// <param name="Text">Null: the file or folder cannot be read.</param>
    private sealed record Skipped(string Path, string? Text, ClusterFile Content);

    private static readonly Regex SectionKey = new("""\b(?<kind>network|service|vip)s["']?\s*:"""), Word = new(@"[\w.-]+");

    // What a template leaves when its loop has no items.
    private static readonly Regex NoContent = new(@"^(\s|---|null|(networks|services|vips):)*$", RegexOptions.NonBacktracking);
    private readonly List<Skipped> _files = [];
    private readonly string[] _endings;

    /// <param name="names">The files and folders that are applied.</param>
    /// <param name="inputs">What was read from them.</param>
    /// <param name="forPrune">False: only search as far as <see cref="Folders"/> needs.</param>
    public SkippedClusterFiles(IReadOnlyList<string> names, List<(string File, string Text)> inputs, string[] endings,
        IReadOnlyList<FileSection> sections, bool forPrune)
    {
        _endings = endings;
        var unread = new UnreadFiles(inputs.ConvertAll(input => input.File), endings, forPrune);
        foreach (var (path, text) in unread.Find(names).Where(file => file.Text is null || SectionKey.IsMatch(file.Text))
            .OrderBy(file => file.Text is null))
        {
            var content = new ClusterFile(sections);
            content.Read(path, text ?? "");
            // A README that quotes a cluster file is none.
            if (text is null || content.Objects.Count > 0 || !IsProse(path))
                _files.Add(new Skipped(path, text, content));
        }
        _files.AddRange(inputs.Where(input => NoContent.IsMatch(input.Text))
            .Select(input => new Skipped(input.File, "", new ClusterFile(sections))));
    }

    public bool IsEmpty => _files.Count == 0;

    /// <summary>The folders with valid files that could be applied together with those of <paramref name="set"/>.</summary>
    public IEnumerable<string> Folders(string? set) => _files
        .Where(file => MayBelongTo(file, set) && HasUsualName(file.Path) && file.Content is { Problems.Count: 0, Objects.Count: > 0 })
        .Select(file => Path.GetDirectoryName(file.Path)!).Distinct();

    /// <summary>One problem for each removal of an object that a skipped file describes, or may describe.</summary>
    public IEnumerable<Problem> Conflicts(string? set, IEnumerable<ObjectChange> changes)
    {
        foreach (var removal in changes.Where(change => change.DroppedName() is not null))
        {
            if (_files.FirstOrDefault(file => MayBelongTo(file, set) && MayDescribe(file, removal)) is not { } found)
                continue;
            var (place, what) = (new Place(found.Path, 0, 0), $"{removal.Kind} '{removal.DroppedName()}'");
            var (why, add) = HasUsualName(found.Path) ? ("is in a subfolder and subfolders are", Path.GetDirectoryName(found.Path))
                : InputFiles.IsHidden(found.Path) ? ("is hidden and hidden files are", found.Path)
                : ($"does not end in {string.Join(", ", _endings)} and is", found.Path);
            yield return found.Text switch
            {
                null => new Problem(place, $"this file cannot be read and may still describe {what}, which --prune would remove",
                    "make the file readable, or list the files with -f instead of their folder"),
                "" => new Problem(place, $"this file is empty and may have described {what}, which --prune would remove",
                    "restore its content; if it is meant to be empty, delete it or write a comment in it"),
                _ => new Problem(place, $"--prune would remove {what}, because this file {why} not read",
                    $"to keep the object, add -f {add}; to remove it, delete it from this file or move the file away"),
            };
        }
    }

    private static bool IsProse(string file) => Path.GetExtension(file).ToLowerInvariant() is ".md" or ".rst" or ".adoc" or ".html"
        || Path.GetFileName(file).StartsWith("README", StringComparison.OrdinalIgnoreCase);

    private bool HasUsualName(string file) => !InputFiles.IsHidden(file) && InputFiles.HasEnding(file, _endings);

    private static bool MayBelongTo(Skipped file, string? set) =>
        // A template's name, such as ${APP}, may become any.
        file.Content.Names.Count == 0 || file.Content.Names.Any(name => name == set || Word.Match(name).Value != name);

    /// <summary>An object with a mistake is missing from what was parsed, so a file with mistakes is searched for the name.</summary>
    private static bool MayDescribe(Skipped file, ObjectChange removal) => file.Text is null or ""
        || file.Content.Objects.Any(item => item.Section.Kind == removal.Kind && IsNamed(NameOf(item.Wanted), removal))
        || (file.Content.Problems.Count > 0 && SectionKey.Matches(file.Text).Any(key => key.Groups["kind"].Value == removal.Kind)
            && Word.Matches(file.Text).Any(word => IsNamed(word.Value, removal)));

    private static bool IsNamed(string? name, ObjectChange removal) =>
        string.Equals(removal.DroppedName(), name, StringComparison.OrdinalIgnoreCase);

    private static string? NameOf(WantedObject wanted) => wanted.Network?.Name ?? wanted.Service?.Name ?? wanted.Vip?.Name;
}
