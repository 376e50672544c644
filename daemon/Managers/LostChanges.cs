using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Managers;

/// <summary>
/// A rolled-back manager and one that was off can form a majority, from which the only intact member is then rebuilt. This turns that
/// member's old data into a backup, and names the restore that brings its changes and revocations back.
/// </summary>
internal sealed partial class LostChanges(
    PreviousStores previous, Membership self, BackupSchedule backups, TimeProvider time, ILogger logger)
{
    // Beside the old data, so that a restart neither misses it nor lists it twice.
    private const string ExaminedFile = "examined";
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(2), Retry = TimeSpan.FromSeconds(15);

    private (string Data, string? Backup) _saved;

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
        if (registry.Replica.State.RolledBack is not { } rollback || previous.NewestMember is not { } data)
            return;
        var marker = Path.Combine(Path.GetDirectoryName(data)!, ExaminedFile);
        if (File.Exists(marker))
            return;
        if (_saved.Data != data)
            _saved = (data, await SaveAsync(data, rollback, stop));
        if (_saved.Backup is { } path)
            await registry.Reports.NoteAsync(self.NodeId, ReportedObjects.Conflict(self.NodeName,
                $"manager {self.NodeName} had changes that the other managers lost in the rollback, and has saved them",
                $"to get them back, revocations included, use 'overlaynet restore --force {path}' on {self.NodeName}"), stop);
        FileOps.Write(marker, "", FileOps.Private);
    }

    /// <returns>The backup's path; null: there is nothing to save.</returns>
    private async Task<string?> SaveAsync(string data, Succession rollback, CancellationToken stop)
    {
        try
        {
            var stored = await new EtcdDataReader(self, time).ReadAsync(data, Path.Combine(Path.GetDirectoryName(data)!, "copy"), stop);
            if (!rollback.HasLost(stored.Header.History!.End))
                return null;
            stored.Try();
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
