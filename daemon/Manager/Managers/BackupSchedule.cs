using System.Collections.Concurrent;
using System.Globalization;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Managers;

/// <param name="Header">Null: it cannot be read.</param>
internal sealed record SavedBackup(FileInfo File, BackupHeader? Header)
{
    public DateTime TakenAt => Header?.TakenAt.UtcDateTime ?? File.LastWriteTimeUtc;
}

/// <summary>Takes a backup at every interval, for each generation and whenever another CA signs, and keeps the newest.</summary>
/// <param name="backUp">Writes one into <see cref="Folder"/>.</param>
internal sealed partial class BackupSchedule(
    DaemonOptions options, string clusterId, Func<CancellationToken, Task> backUp, TimeProvider time, ILogger logger)
{
    public const string Kind = "registry";
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(1), Retry = TimeSpan.FromMinutes(1);
    private LastBackup? _saved;

    private readonly ConcurrentDictionary<(string Path, long Length, DateTime WrittenAt), bool> _intact = new();

    /// <summary>The newest that is not damaged; null: there is none. Backups from before a recovery or restore do not count.</summary>
    /// <remarks>One that a wrong clock has dated in the future counts only if there is no other.</remarks>
    public SavedBackup? Newest => Files().OrderBy(backup => backup.TakenAt > time.GetUtcNow().UtcDateTime).FirstOrDefault(IsIntact);

    /// <summary>Why the last attempt failed; null: it did not.</summary>
    public string? Failure { get; private set; }

    /// <summary>Zero: no scheduled backups.</summary>
    public TimeSpan Interval => options.BackupInterval;

    private string Folder => BackupFolder.In(options.State);

    public static string NewPath(string stateDirectory, string kind, BackupHeader header)
    {
        FileOps.CreateDirectory(BackupFolder.In(stateDirectory), FileOps.PrivateDirectory);
        var stem = Path.Combine(BackupFolder.In(stateDirectory), string.Create(CultureInfo.InvariantCulture,
            $"{kind}-{header.TakenAt:yyyyMMdd'T'HHmmss'Z'}-i{header.Incarnation}-r{header.Revision}"));
        // A cluster that this host has just left may have been at the same revision in the same second.
        return BackupFile.HeaderOf($"{stem}.backup") is { } other && other.ClusterId != header.ClusterId
            ? $"{stem}-{header.ClusterId}.backup"
            : $"{stem}.backup";
    }

    /// <param name="trust">The cluster's CAs; null while they cannot be read.</param>
    public Loop Watch(Func<TrustState?> trust, Func<long> generation) => new("backups", async stop =>
    {
        var saved = _saved ?? (Newest is { } newest ? new(newest.TakenAt, newest.Header?.Trust, newest.Header?.Incarnation) : new());
        var current = trust() is { Phase: not AuthorityPhase.Trusting } signing ? signing.Hash : saved.Trust;
        _saved = saved = saved with { Trust = saved.Trust ?? trust()?.Hash };
        current ??= saved.Trust;
        var number = generation();
        // A backup from the future, after the clock was corrected, must not postpone the next one.
        var isDue = Interval > TimeSpan.Zero
            && (number != saved.Generation || !((time.GetUtcNow().UtcDateTime - saved.TakenAt)?.Duration() < Interval));
        if ((isDue || current != saved.Trust) && await TryAsync(stop))
            _saved = new(time.GetUtcNow().UtcDateTime, current, number);
        if (Failure is not null)
            await Task.Delay(Retry, time, stop);
        return Period;
    })
    { IsFixedRate = true };

    private async Task<bool> TryAsync(CancellationToken stop)
    {
        try
        {
            await backUp(stop);
            foreach (var old in Files().Skip(options.BackupKeep))
                old.File.Delete();
            _intact.Clear();
            Failure = null;
        }
        catch (Exception e) when (e is RegistryException or IOException)
        {
            Log.Failed(logger, Failure = e.Reason());
        }
        return Failure is null;
    }

    /// <summary>Newest first. Backups of a cluster that this host has left are neither offered nor deleted.</summary>
    private IEnumerable<SavedBackup> Files() =>
        (new DirectoryInfo(Folder) is { Exists: true } folder ? folder.GetFiles($"{Kind}-*.backup") : [])
        .Select(file => new SavedBackup(file, BackupFile.HeaderOf(file.FullName)))
        .Where(backup => (backup.Header?.ClusterId ?? clusterId) == clusterId).OrderByDescending(backup => backup.TakenAt);

    private bool IsIntact(SavedBackup backup) => backup.File is { Exists: true } file
        && _intact.GetOrAdd((file.FullName, file.Length, file.LastWriteTimeUtc), key => BackupFile.IsIntact(key.Path));

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Error, "backup: the scheduled backup of the cluster state failed: {Reason}")]
        public static partial void Failed(ILogger logger, string reason);
    }

    private sealed record LastBackup(DateTime? TakenAt = null, string? Trust = null, long? Generation = null);
}
