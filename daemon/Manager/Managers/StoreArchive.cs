using System.Globalization;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Managers;

/// <summary>
/// What remains of a store that was replaced or given up: a backup, or its files if no backup could be made. It may be the only copy of
/// some changes, so only the operator deletes it.
/// </summary>
internal sealed partial class StoreArchive(string stateDirectory, TimeProvider time, ILogger logger)
{
    private const string BackupPrefix = "before-";
    private static readonly TimeSpan NoticeTime = TimeSpan.FromDays(7);

    private string FilesFolder => Path.Combine(stateDirectory, "previous-stores");

    /// <param name="occasion">Becomes part of the file's name, such as <c>restore</c>.</param>
    /// <returns>The backup's path.</returns>
    /// <exception cref="IOException">It cannot be written.</exception>
    /// <exception cref="InvalidDataException"><c>restore</c> would not accept it.</exception>
    public string Save(string occasion, BackupFile backup)
    {
        backup.Try();
        var path = BackupSchedule.NewPath(stateDirectory, BackupPrefix + occasion, backup.Header);
        backup.Save(path);
        Log.Saved(logger, occasion, path);
        return path;
    }

    /// <returns>False: the store cannot be read or the backup cannot be written, so the caller must call <see cref="KeepFiles"/>.</returns>
    public async Task<bool> TrySaveAsync(string occasion, Func<Task<BackupFile>> read)
    {
        try
        {
            Save(occasion, await read());
            return true;
        }
        catch (Exception e) when (e is RegistryStoreException or RegistryException or InvalidDataException or System.Text.Json.JsonException
            or IOException or UnauthorizedAccessException)
        {
            Log.NotSaved(logger, occasion, FilesFolder, e.Reason());
            return false;
        }
    }

    /// <param name="patterns">Match the files or directories to move, within the state directory.</param>
    public void KeepFiles(params string[] patterns)
    {
        if (patterns.SelectMany(pattern => Directory.GetFileSystemEntries(stateDirectory, pattern)).ToList() is not [_, ..] entries)
            return;
        var target = Path.Combine(FilesFolder, time.GetUtcNow().ToString("yyyyMMdd'T'HHmmss.fff'Z'", CultureInfo.InvariantCulture));
        FileOps.CreateDirectory(FilesFolder, FileOps.PrivateDirectory);
        FileOps.CreateDirectory(target, FileOps.PrivateDirectory);
        foreach (var entry in entries)
            FileOps.Rename(entry, Path.Combine(target, Path.GetFileName(entry)));
    }

    /// <summary>Names the newest backup and discarded copy for a week, and kept files until they are deleted.</summary>
    public IEnumerable<PartStatus> Parts()
    {
        List<string> notes = [];
        var folder = new DirectoryInfo(BackupFolder.In(stateDirectory));
        if (Recent(folder.Exists ? folder.GetFiles($"{BackupPrefix}*.backup") : []) is { } backup)
            notes.Add($"this node's previous store is saved as {backup}");
        if (Recent(new DiscardedCopies(stateDirectory).All) is { } copy)
            notes.Add($"this node's previous copy of the cluster state is saved as {copy}");
        if (Directory.Exists(FilesFolder) && Directory.GetDirectories(FilesFolder).Max(StringComparer.Ordinal) is { } files)
            notes.Add($"the files of a store without a backup are in {files}; they contain the CA key, so delete them when unneeded");
        return notes.Count == 0 ? [] : [new PartStatus { Name = "previous-store", Ok = true, Detail = string.Join("; ", notes) }];
    }

    private string? Recent(IEnumerable<FileInfo> files) =>
        files.Where(file => time.GetUtcNow() - file.LastWriteTimeUtc < NoticeTime).MaxBy(file => file.LastWriteTimeUtc)?.FullName;

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Information, "cluster database: saved a backup before the {Occasion}: {Path}")]
        public static partial void Saved(ILogger logger, string occasion, string path);

        [LoggerMessage(2, LogLevel.Warning,
            "cluster database: cannot save a backup before the {Occasion}, so the store's files are kept in {Folder}: {Reason}")]
        public static partial void NotSaved(ILogger logger, string occasion, string folder, string reason);
    }
}
