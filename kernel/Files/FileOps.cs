using System.Text;

namespace OverlayNet.Kernel;

/// <summary>File operations whose result does not depend on the umask, and renames and deletions that survive a power loss.</summary>
public static class FileOps
{
    /// <summary>0600.</summary>
    public const UnixFileMode Private = UnixFileMode.UserRead | UnixFileMode.UserWrite;

    /// <summary>0644.</summary>
    public const UnixFileMode Public = Private | UnixFileMode.GroupRead | UnixFileMode.OtherRead;

    /// <summary>0700.</summary>
    public const UnixFileMode PrivateDirectory = Private | UnixFileMode.UserExecute;

    /// <summary>0755.</summary>
    public const UnixFileMode PublicDirectory = Public | UnixFileMode.UserExecute | UnixFileMode.GroupExecute | UnixFileMode.OtherExecute;

    /// <summary>Creates a directory with that mode, and missing parents with 0755. One that exists keeps its mode.</summary>
    public static void CreateDirectory(string path, UnixFileMode mode)
    {
        path = Path.TrimEndingDirectorySeparator(Path.GetFullPath(path));
        if (Directory.Exists(path))
            return;
        CreateDirectory(Path.GetDirectoryName(path)!, PublicDirectory);
        Directory.CreateDirectory(path, mode);
        // Not SetUnixFileMode(mode): a setgid bit that it inherited stays.
        File.SetUnixFileMode(path, File.GetUnixFileMode(path) | mode);
        SyncDirectoryOf(path);
    }

    /// <summary>Creates an empty file with mode 0600 unless there is one, for another program or library to fill.</summary>
    public static void EnsurePrivate(string path)
    {
        if (!File.Exists(path))
            Open(path, FileMode.OpenOrCreate, Private).Dispose();
    }

    /// <summary>
    /// Writes a small file in place, so that bind mounts of it see the change. Not atomic: state goes through <see cref="WholeFile"/>.
    /// </summary>
    public static void Write(string path, string text, UnixFileMode mode)
    {
        using var file = Open(path, FileMode.Create, mode);
        File.SetUnixFileMode(file.SafeFileHandle, mode);
        file.Write(Encoding.UTF8.GetBytes(text));
    }

    /// <exception cref="KernelException">There is no such path.</exception>
    public static ulong Inode(string path) => Libc.Status(path).Inode;

    /// <summary>The same for all paths that lead to one file; null: it leads nowhere.</summary>
    public static string? Identity(string path)
    {
        try
        {
            return Libc.Place(path).ToString();
        }
        catch (KernelException)
        {
            return null;
        }
    }

    /// <summary>False for a directory, pipe or device. Symbolic links are followed.</summary>
    public static bool IsRegular(string path) => Libc.RegularFileLength(path) is not null;

    public static bool IsPipe(string path) => Libc.IsPipe(path);

    /// <summary>As the shell matches a file name: a wildcard does not match a leading dot (FNM_PERIOD).</summary>
    public static bool NameMatches(string pattern, string name) => Libc.Fnmatch(pattern, name, flags: 4) == 0;

    /// <summary>Renames a file or directory within its directory, over an existing file, and waits until that is on disk.</summary>
    /// <exception cref="KernelException">What rename(2) or fsync(2) said.</exception>
    public static void Rename(string from, string to)
    {
        if (Libc.Rename(from, to) != 0)
            throw Libc.Failure($"rename {from} to {to}");
        SyncDirectoryOf(to);
    }

    /// <summary>Gives a file a second name.</summary>
    /// <returns>False: link(2) has failed, for example because the file is missing or the name is taken.</returns>
    public static bool TryLink(string path, string name) => Libc.Link(path, name) == 0;

    /// <summary>Deletes a file if it exists, and waits until that is on disk.</summary>
    public static void Delete(string path)
    {
        if (!File.Exists(path))
            return;
        File.Delete(path);
        SyncDirectoryOf(path);
    }

    /// <summary>Allocates disk space for a file's first bytes without changing its size or content, even if it is locked.</summary>
    /// <returns>False: there is no such file, the disk is full, or the file system cannot do it.</returns>
    public static bool TryAllocate(string path, long length)
    {
        var fd = Libc.Open(path, Libc.O_WRONLY | Libc.O_CLOEXEC, 0);
        if (fd < 0)
            return false;
        var isAllocated = Libc.AllocateKeepingSize(fd, length) == 0;
        Libc.Close(fd);
        return isAllocated;
    }

    private static FileStream Open(string path, FileMode how, UnixFileMode mode) =>
        new(path, new FileStreamOptions { Mode = how, Access = FileAccess.Write, Share = FileShare.ReadWrite, UnixCreateMode = mode });

    // A name belongs to the directory: fsync of the file does not store it (fsync(2)).
    private static void SyncDirectoryOf(string path)
    {
        var directory = Path.GetDirectoryName(Path.GetFullPath(path))!;
        var fd = Libc.Open(directory, Libc.O_RDONLY | Libc.O_CLOEXEC, 0);
        if (fd < 0)
            throw Libc.Failure($"open {directory}");
        var failure = Libc.Sync(fd) == 0 ? null : Libc.Failure($"fsync {directory}");
        Libc.Close(fd);
        // EINVAL: this file system cannot sync directories.
        if (failure is { Errno: not Libc.EINVAL })
            throw failure;
    }
}
