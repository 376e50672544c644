using System.Text.RegularExpressions;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;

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
            try
            {
                content.Read(path, text ?? "");
            }
            catch (InputException e)
            {
                content.Problems.Add(e.Problem);
            }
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
        var candidates = _files.FindAll(file => MayBelongTo(file, set));
        var described = candidates.SelectMany(Described, (file, key) => (file, key))
            .ToLookup(one => one.key, one => one.file, StringComparer.OrdinalIgnoreCase);
        var unknown = candidates.Find(file => file.Text is null or "");
        foreach (var removal in changes.Where(change => change.DroppedName() is not null))
        {
            if ((described[$"{removal.Kind} {removal.DroppedName()}"].FirstOrDefault() ?? unknown) is not { } found)
                continue;
            var (place, what) = (new Place(found.Path), $"{removal.Kind} '{removal.DroppedName()}'");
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

    /// <summary>Each object as "KIND NAME". One with a mistake is not parsed, so any word in such a file may be a name.</summary>
    private static IEnumerable<string> Described(Skipped file) => file.Content.Objects
        .Select(item => $"{item.Section.Kind} {NameOf(item.Wanted)}").Union(file.Content.Problems.Count == 0 ? [] :
            from kind in SectionKey.Matches(file.Text!).Select(key => key.Groups["kind"].Value).Distinct()
            from word in WordsOf(file.Text!)
            select $"{kind} {word}");

    private static HashSet<string> WordsOf(string text)
    {
        var words = new HashSet<string>();
        foreach (var word in Word.EnumerateMatches(text))
            words.Add(text.Substring(word.Index, word.Length));
        return words;
    }

    private static string? NameOf(WantedObject wanted) => wanted.Network?.Name ?? wanted.Service?.Name ?? wanted.Vip?.Name;
}
