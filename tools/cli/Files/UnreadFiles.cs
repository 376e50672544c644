using OverlayNet.Contracts.Input;

namespace OverlayNet.Tools.Files;

/// <summary>Finds the files in and below the folders of a command line that <see cref="InputFiles"/> does not read.</summary>
/// <param name="read">The files that it did read.</param>
/// <param name="all">Also hidden files and folders, and files with other extensions.</param>
internal sealed class UnreadFiles(IReadOnlyList<string> read, string[] endings, bool all)
{
    /// <summary>For a file whose name does not suggest a cluster file.</summary>
    private const int MaxOtherBytes = 1 << 20;

    private readonly HashSet<string> _visited = [.. read.Where(File.Exists).Select(RealPath)];
    private readonly HashSet<string> _originals = [.. read.Select(Path.GetFullPath)];

    /// <summary>Follows symbolic links, and visits each file and folder once.</summary>
    /// <param name="names">As given to <see cref="InputFiles.Read"/>.</param>
    /// <returns>Text is null for a file or folder that cannot be read.</returns>
    public IEnumerable<(string Path, string? Text)> Find(IEnumerable<string> names)
    {
        var pending = new Queue<string>(names.Where(Directory.Exists));
        while (pending.TryDequeue(out var path))
        {
            string? text = null;
            try
            {
                if (Directory.Exists(path))
                {
                    foreach (var entry in _visited.Add(RealPath(path)) ? Entries(path) : [])
                        pending.Enqueue(entry);
                    continue;
                }
                if (!IsCandidate(path))
                    continue;
                text = MentionsEnding(path) && Path.GetExtension(path) is ".gz" or ".xz" or ".zst" or ".bz2" or ".zip" or ".gpg" or ".age"
                    ? null
                    : TextFile.Read(path, InputLimit.Bytes);
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException or InputException)
            {
                // A dangling link without an extension may have led to a folder.
                if (!Directory.Exists(path) && !MentionsEnding(path) && (Path.HasExtension(path) || e is not FileNotFoundException))
                    continue;
            }
            yield return (path, text);
        }
    }

    /// <summary>True for web.yaml and for web.yaml.off.</summary>
    private bool MentionsEnding(string file) =>
        endings.Any(ending => Path.GetFileName(file).Contains(ending, StringComparison.OrdinalIgnoreCase));

    /// <summary>The folders in which version control and Kubernetes (..data, ..2026_01_01…) keep earlier versions.</summary>
    private static bool IsHistory(string name) => name is ".git" or ".hg" or ".svn" or "..data" or ['.', '.', '2', _, _, _, '_', ..];

    private List<string> Entries(string folder) =>
    [
        .. Directory.EnumerateFileSystemEntries(folder)
            .Where(path => all ? !IsHistory(Path.GetFileName(path)) : !InputFiles.IsHidden(path))
            .Order(StringComparer.Ordinal),
    ];

    /// <exception cref="IOException">It is a dangling link, or a loop.</exception>
    private bool IsCandidate(string file)
    {
        if ((!all && !InputFiles.HasEnding(file, endings)) || IsBackup(file))
            return false;
        // A pipe has no length, and opening it would block.
        var length = (File.ResolveLinkTarget(Path.GetFullPath(file), returnFinalTarget: true) as FileInfo ?? new FileInfo(file)).Length;
        return length > 0 && (length <= MaxOtherBytes || MentionsEnding(file)) && _visited.Add(RealPath(file));
    }

    /// <summary>An editor's copy of a file that was read: it describes exactly what the user has just deleted.</summary>
    private bool IsBackup(string file)
    {
        var original = Path.GetFileName(file) switch
        {
            ['.', '#', .. var name] => name,
            ['#', .. var name, '#'] => name,
            [.. var name, '~'] => name,
            var name when Path.GetExtension(name) is ".bak" or ".orig" or ".swp" => Path.GetFileNameWithoutExtension(name).TrimStart('.'),
            _ => null,
        };
        return original is not null && _originals.Contains(Path.GetFullPath(Path.Combine(Path.GetDirectoryName(file)!, original)));
    }

    /// <summary>As realpath(3), for a path that exists.</summary>
    private static string RealPath(string path)
    {
        var full = Path.TrimEndingDirectorySeparator(Path.GetFullPath(path));
        if (Path.GetDirectoryName(full) is not { } parent)
            return full;
        var realParent = RealPath(parent);
        var entry = Path.Combine(realParent, Path.GetFileName(full));
        return new FileInfo(entry).LinkTarget is { } target ? RealPath(Path.Combine(realParent, target)) : entry;
    }
}
