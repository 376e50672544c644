namespace OverlayNet.Tools.Files;

/// <summary>Finds the files below the folders that a command line names, which <see cref="InputFiles"/> does not read.</summary>
internal static class Subfolders
{
    /// <summary>Follows symbolic links, visits each folder once, and skips hidden names such as .git and Kubernetes' ..data.</summary>
    /// <param name="names">As given to <see cref="InputFiles.Read"/>; the files that it reads are not returned.</param>
    /// <returns>Text is null for a file or folder that cannot be read.</returns>
    public static IEnumerable<(string Path, string? Text)> Read(IReadOnlyList<string> names, string[] endings)
    {
        var visited = names.Where(Directory.Exists).Select(RealPath).ToHashSet();
        var named = names.Where(File.Exists).Select(RealPath).ToHashSet();
        var pending = new Queue<string>(names.Where(Directory.Exists).SelectMany(Entries).Where(Directory.Exists));
        while (pending.TryDequeue(out var path))
        {
            string? text = null;
            try
            {
                if (Directory.Exists(path))
                {
                    foreach (var entry in visited.Add(RealPath(path)) ? Entries(path) : [])
                        pending.Enqueue(entry);
                    continue;
                }
                if (!InputFiles.HasEnding(path, endings) || !HasContent(path) || named.Contains(RealPath(path)))
                    continue;
                text = InputFiles.ReadOne(path);
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                // Returned without text: the caller decides whether it matters.
            }
            yield return (path, text);
        }
    }

    private static List<string> Entries(string folder) =>
        [.. Directory.EnumerateFileSystemEntries(folder).Where(path => !InputFiles.IsHidden(path)).Order(StringComparer.Ordinal)];

    /// <summary>False for a dangling link, for a pipe (opening it would block), and for a file too large to be applied.</summary>
    private static bool HasContent(string file) =>
        (File.ResolveLinkTarget(Path.GetFullPath(file), returnFinalTarget: true) ?? new FileInfo(file))
            is FileInfo { Exists: true, Length: > 0 and <= InputFiles.MaxBytes };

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
