using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Managers;

/// <summary>
/// A rolled-back manager and one that was off can form a majority, from which the only intact member is then rebuilt. This turns that
/// member's old data into a backup, and names the restore that brings its changes and revocations back.
/// </summary>
internal sealed partial class LostChanges(
    PreviousStores previous, LostCopy copy, Membership self, BackupSchedule backups, TimeProvider time, ILogger logger)
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(2), Retry = TimeSpan.FromSeconds(15);

    // The node's report and the rebuild come in either order. A member that is not rebuilt within this time has the majority's data.
    private static readonly TimeSpan RebuildTime = TimeSpan.FromMinutes(10);

    private (string Data, string? Backup) _saved;
    private long? _waitingSince;

    public async Task RunAsync(ClusterRegistry registry, CancellationToken stop)
    {
        using var timer = new PeriodicTimer(Period, time);
        while (await RegistryCore.TickAsync(timer, stop))
        {
            try
            {
                await ExamineAsync(registry, stop);
                timer.Period = Period;
            }
            catch (Exception e) when (e is RegistryException or IOException)
            {
                Log.Postponed(logger, e.Reason());
                timer.Period = Retry;
            }
        }
    }

    private async Task ExamineAsync(ClusterRegistry registry, CancellationToken stop)
    {
        if (copy.Load() is not { } lost)
        {
            _waitingSince = null;
            return;
        }
        // Absent after a restore, and while this manager still reads its own old data.
        var isRolledBack = registry.Replica.ChangedAt(Keys.RolledBack) != 0;
        if (isRolledBack && previous.NewestMember is { } data && data != _saved.Data)
            _saved = (data, await SaveAsync(data, lost, stop));
        if (isRolledBack && _saved.Backup is { } path)
        {
            await registry.Reports.NoteAfterRollbackAsync(self.NodeId, ReportedObjects.Conflict(self.NodeName,
                $"manager {self.NodeName} had changes that the other managers lost in the rollback, and has saved them",
                $"to get them back, revocations included, use 'overlaynet restore --force {path}' on {self.NodeName}"), stop);
        }
        else if (time.GetElapsedTime(_waitingSince ??= time.GetTimestamp()) < RebuildTime)
        {
            return;
        }
        copy.Forget();
        _saved.Backup = null;
    }

    /// <returns>The backup's path; null: there is nothing to save.</returns>
    private async Task<string?> SaveAsync(string data, RegistryPosition lost, CancellationToken stop)
    {
        try
        {
            var stored = await new EtcdDataReader(self, time).ReadAsync(data, Path.Combine(Path.GetDirectoryName(data)!, "copy"), stop);
            if (lost.IsAfter(stored.Try().Position))
                return null;
            var path = backups.NewPath("before-rebuild", stored.Header);
            stored.Save(path);
            return path;
        }
        catch (Exception e) when (e is RegistryStoreException or InvalidDataException)
        {
            Log.Unreadable(logger, data, e.Reason());
            return null;
        }
    }

    private static partial class Log
    {
        [LoggerMessage(2, LogLevel.Warning, "cluster database: could not save the changes that a rollback lost, retrying: {Reason}")]
        public static partial void Postponed(ILogger logger, string reason);

        [LoggerMessage(3, LogLevel.Warning, "cluster database: cannot check {Folder} for changes that a rollback lost: {Reason}")]
        public static partial void Unreadable(ILogger logger, string folder, string reason);
    }
}
