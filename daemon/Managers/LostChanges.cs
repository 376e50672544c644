using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.Sync;

namespace OverlayNet.Daemon.Managers;

/// <summary>
/// A rolled-back manager and one that was off can form a majority, from which the only intact member is then rebuilt. This turns that
/// member's old data into a backup, and names the restore that brings its changes and revocations back.
/// </summary>
internal sealed class LostChanges(
    PreviousStores previous, Membership self, SnapshotFollower follower, BackupSchedule backups, TimeProvider time)
{
    // The rebuild and the node's report come in either order.
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(2), RebuildTime = TimeSpan.FromMinutes(10);

    private string? _examined;
    private string? _unlisted;

    public async Task RunAsync(ClusterRegistry registry, CancellationToken stop)
    {
        using var timer = new PeriodicTimer(Period, time);
        while (await RegistryCore.TickAsync(timer, stop))
        {
            try
            {
                _unlisted ??= await SaveAsync(registry, stop);
                if (_unlisted is not { } path)
                    continue;
                await registry.Reports.NoteAsync(self.NodeId, ReportedObjects.Conflict(self.NodeName,
                    $"manager {self.NodeName} had changes that the other managers lost in the rollback, and has saved them",
                    $"to get them back, revocations included, use 'overlaynet restore --force {path}' on {self.NodeName}"), stop);
                _unlisted = null;
            }
            catch (Exception e) when (e is RegistryException or RegistryStoreException or InvalidDataException or IOException)
            {
                // Unreadable data stays in previous-stores. A backup that could not be listed is listed at the next tick.
            }
        }
    }

    /// <returns>The backup's path; null: there is nothing to save.</returns>
    private async Task<string?> SaveAsync(ClusterRegistry registry, CancellationToken stop)
    {
        if (follower.Lost is not { } lost || time.GetElapsedTime(lost.At) > RebuildTime
            || registry.Current.Incarnation != lost.ReportedTo || !RollbackRepair.HasRepaired(registry.Current)
            || previous.NewestMember is not { } data || data == _examined)
            return null;
        _examined = data;
        var stored = await new EtcdDataReader(self, time).ReadAsync(data, Path.Combine(Path.GetDirectoryName(data)!, "copy"), stop);
        if (lost.Position.IsAfter(stored.Try().Position))
            return null;
        var path = backups.NewPath("before-rebuild", stored.Header);
        stored.Save(path);
        return path;
    }
}
