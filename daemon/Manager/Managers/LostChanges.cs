using OverlayNet.Contracts;
using OverlayNet.Daemon.Discovery;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Managers;

/// <summary>
/// A rolled-back manager and one that was off can form a majority, from which the only intact member is then rebuilt. This names the
/// restore that brings its changes and revocations back, from the backup that the rebuild has saved.
/// </summary>
internal sealed partial class LostChanges(StoreArchive archive, LostCopy copy, Membership self, TimeProvider time, ILogger logger)
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(2), Retry = TimeSpan.FromSeconds(15);

    // The node's report and the rebuild come in either order. A member that is not rebuilt within this time has the majority's data.
    private static readonly TimeSpan RebuildTime = TimeSpan.FromMinutes(10);

    private long? _waitingSince;

    public Loop Watch(ClusterRegistry registry) => new("lost changes", stop => TryExamineAsync(registry, stop)) { FirstWait = Period };

    private async Task<TimeSpan> TryExamineAsync(ClusterRegistry registry, CancellationToken stop)
    {
        try
        {
            await ExamineAsync(registry, stop);
            return Period;
        }
        catch (Exception e) when (e is RegistryException or IOException)
        {
            Log.Postponed(logger, e.Reason());
            return Retry;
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
        if (isRolledBack && archive.NewestBackup("rebuild")?.FullName is { } path
            && BackupFile.HeaderOf(path) is { } saved && !lost.IsAfter(new RegistryPosition(saved.Incarnation, saved.Revision)))
        {
            await registry.Reports.NoteAsync(self.NodeId, RestoreConflicts.Of(self.NodeName,
                $"manager {self.NodeName} had changes that the other managers lost in the rollback, and has saved them",
                $"to get them back, revocations included, use 'overlaynet restore --force {path}' on {self.NodeName}"), stop, onlyAfterRollback: true);
        }
        else if (time.GetElapsedTime(_waitingSince ??= time.GetTimestamp()) < RebuildTime)
        {
            return;
        }
        copy.Forget();
    }

    private static partial class Log
    {
        [LoggerMessage(2, LogLevel.Warning, "cluster database: could not save the changes that a rollback lost, retrying: {Reason}")]
        public static partial void Postponed(ILogger logger, string reason);
    }
}
