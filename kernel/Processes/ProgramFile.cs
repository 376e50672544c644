namespace OverlayNet.Kernel;

/// <summary>The file behind a program that a user supplied.</summary>
public static class ProgramFile
{
    private const int MaxLinks = 40;

    /// <summary>Why a program cannot be run; null: it can.</summary>
    /// <param name="program">An absolute path, or a name to look up in PATH.</param>
    /// <param name="rootOnly">Also refuse a program that anyone but root can replace, as keepalived's enable_script_security does.</param>
    public static string? Problem(string program, bool rootOnly)
    {
        var path = Tool.SearchPath.Select(directory => Path.Combine(directory, program))
            .FirstOrDefault(candidate => File.Exists(candidate) && Libc.IsExecutable(candidate));
        return path is null ? $"{program} does not exist or is not executable"
            : rootOnly && WritablePart(path, MaxLinks) is { } part ? $"{part} is writable by a user other than root"
            : null;
    }

    /// <summary>Whether the file at an absolute path is readable, and is neither an ELF program nor a script with <c>#!</c>.</summary>
    public static bool LacksInterpreter(string path)
    {
        try
        {
            if (!Path.IsPathRooted(path) || new FileInfo(path).Length == 0)
                return false;
            using var file = File.OpenRead(path);
            return (file.ReadByte(), file.ReadByte()) is not (('#', '!') or (0x7f, 'E'));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }

    /// <summary>The file or directory on the path, or behind one of its symbolic links, that others can change.</summary>
    private static string? WritablePart(string path, int linksLeft)
    {
        for (var part = path; part is not null; part = Path.GetDirectoryName(part))
        {
            if (linksLeft == 0 || IsWritableByOthers(part))
                return part;
            if (new FileInfo(part).LinkTarget is { } target
                && WritablePart(Path.Combine(Path.GetDirectoryName(part)!, target), linksLeft - 1) is { } behind)
                return behind;
        }
        return null;
    }

    private static bool IsWritableByOthers(string path)
    {
        var ((user, group), mode) = (Libc.Owner(path), File.GetUnixFileMode(path));
        // In a sticky directory, such as /tmp, only an entry's owner can replace it.
        return user != 0 || (!(Directory.Exists(path) && mode.HasFlag(UnixFileMode.StickyBit))
            && (mode.HasFlag(UnixFileMode.OtherWrite) || (group != 0 && mode.HasFlag(UnixFileMode.GroupWrite))));
    }
}
