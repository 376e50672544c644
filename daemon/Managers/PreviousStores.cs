using System.Globalization;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Managers;

/// <summary>Keeps the data of a store that was rebuilt from the other managers, in case it has changes that they lack.</summary>
internal sealed class PreviousStores(string stateDirectory, TimeProvider time)
{
    private const int MaxKept = 2;

    public string Folder { get; } = Path.Combine(stateDirectory, "previous-stores");

    /// <summary>The etcd data directory that was kept last; null: there is none.</summary>
    public string? NewestMember => Directory.Exists(Folder) && Directory.GetDirectories(Folder).Max(StringComparer.Ordinal) is { } newest
        ? Directory.GetDirectories(newest, "etcd-*").FirstOrDefault()
        : null;

    /// <param name="pattern">Matches the files or directories to move, within the state directory.</param>
    public void Keep(string pattern)
    {
        if (Directory.GetFileSystemEntries(stateDirectory, pattern) is not [_, ..] entries)
            return;
        var target = Path.Combine(Folder, time.GetUtcNow().ToString("yyyyMMdd'T'HHmmss.fff'Z'", CultureInfo.InvariantCulture));
        FileOps.CreateDirectory(Folder, FileOps.PrivateDirectory);
        foreach (var old in Directory.GetDirectories(Folder).OrderDescending(StringComparer.Ordinal).Skip(MaxKept - 1))
            Directory.Delete(old, recursive: true);
        FileOps.CreateDirectory(target, FileOps.PrivateDirectory);
        foreach (var entry in entries)
            FileOps.Rename(entry, Path.Combine(target, Path.GetFileName(entry)));
    }

    /// <summary>They hold the CA key, which only managers may have.</summary>
    public void Delete()
    {
        if (Directory.Exists(Folder))
            Directory.Delete(Folder, recursive: true);
    }
}
