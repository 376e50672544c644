using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.Managers;

internal sealed partial class ManagerStore
{
    /// <summary>Of a database that is being put together, in the place of which a crash leaves the old one.</summary>
    public const string RestoredEnding = ".restored";

    private static readonly TimeSpan RereadAfter = TimeSpan.FromSeconds(30);

    private sealed record FailedRead(string DataDirectory, string Reason, long At);

    /// <summary>Everything the store has: confirmed by a majority when there is one, else what this machine's member has, running or
    /// not.</summary>
    /// <param name="isPolled">The caller asks every second. Each read from disk starts an etcd, so a failure is then reused.</param>
    /// <exception cref="RegistryStoreException">Nothing can be read.</exception>
    public async Task<BackupFile> ExportAsync(string node, bool isPolled, CancellationToken cancel)
    {
        if (Switch?.Current is { } store)
        {
            try
            {
                if (!(store.SinceConfirmed > TimeSpan.FromSeconds(10)))
                    return BackupFile.Of(store.Identity, await store.RangeAsync("", cancel: cancel), node, confirmed: true,
                        _time.GetUtcNow());
            }
            catch (Exception e) when (e is RegistryStoreException or ObjectDisposedException && store != Switch.Current)
            {
                // This manager has rejoined the others meanwhile.
                return await ExportAsync(node, isPolled, cancel);
            }
            catch (RegistryStoreException e)
            {
                Log.Stale(_logger, e.Message);
            }
            try
            {
                // This machine's own member: the others are gone, or it would have been confirmed.
                await using var own = await EtcdStore.OpenAsync(ClientOptions() with { Discover = false }, stale: true, cancel: cancel);
                if (own is not null)
                    return BackupFile.Of(own.Identity, await own.RangeAsync("", stale: true, cancel: cancel), node, confirmed: false,
                        _time.GetUtcNow());
            }
            catch (RegistryStoreException e)
            {
                Log.Stale(_logger, e.Message);
            }
        }
        if (Record is not { } record || !Directory.Exists(Process.DataPath(record)) || IsDataLost(record))
            throw new RegistryStoreException("this manager has no local copy of the cluster state");
        if (isPolled && _failedRead is { } failed && failed.DataDirectory == record.DataDirectory
            && _time.GetElapsedTime(failed.At) < RereadAfter)
            throw new RegistryStoreException(failed.Reason);
        return await ExportFromDiskAsync(record, cancel);
    }

    /// <summary>Takes the store's place in a new cluster of one member.</summary>
    /// <param name="content">What it shall hold.</param>
    /// <param name="isBackedUp">False: the files of the present store are kept.</param>
    public async Task ReplaceAsync(StoreIdentity identity, IReadOnlyList<Put> content, bool isBackedUp, Action<string> step,
        CancellationToken cancel)
    {
        if (Record is not null)
            ThrowIfTooLarge(content);
        await WithGateAsync(async () =>
        {
            // etcd cannot listen on an address that is gone. SQLite needs none, and lets the manager move.
            if (Record is { } record && RouteAddresses.HostHas(Place.OnHost().Address))
                await ReplaceClusterAsync(record, identity, content, isBackedUp, step, cancel);
            else
                await ReplaceDatabaseAsync(identity, content, isBackedUp, step, cancel);
            Trouble = "";
        }, cancel);
    }

    /// <summary>A registry's content with some records added or replaced.</summary>
    public static IReadOnlyList<Put> With(IEnumerable<Put> content, params IReadOnlyList<Put> records) =>
        [.. content.ExceptBy(records.Select(put => put.Key), put => put.Key), .. records];

    /// <summary>Gives the registry a new incarnation and keeps its content, including writes that are under way.</summary>
    /// <param name="from">Nothing is done unless the registry still has this incarnation.</param>
    /// <param name="records">Written together with the new incarnation.</param>
    public async Task RaiseIncarnationAsync(long from, long to, IReadOnlyList<Put> records, CancellationToken cancel)
    {
        await WithGateAsync(async () =>
        {
            if (Switch?.Identity.Incarnation != from)
                return;
            if (Switch.Current is not SqliteStore sqlite)
            {
                await Etcd!.RaiseIncarnationAsync(to, records, cancel);
                return;
            }
            try
            {
                await sqlite.SealAsync(true, cancel);
                var content = Puts((await sqlite.RangeAsync("", cancel: cancel)).Items);
                await ReplaceDatabaseAsync(sqlite.Identity with { Incarnation = to }, With(content, records), isBackedUp: true, _ => { },
                    cancel);
            }
            catch when (Switch.Current == sqlite)
            {
                await ((Task)sqlite.SealAsync(false, CancellationToken.None)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                throw;
            }
        }, cancel);
        await RefreshAsync(cancel);
    }

    /// <summary>Opens etcd again if another manager raised the incarnation, or its operator restored it.</summary>
    /// <exception cref="RegistryStoreException">No majority.</exception>
    public async Task RefreshAsync(CancellationToken cancel)
    {
        if (!await _gate.WaitAsync(TimeSpan.Zero, cancel))
            return;
        try
        {
            if (Etcd is not { } store || Record is { Incarnation: 0 } || !await store.IsOutdatedAsync(cancel))
                return;
            Trouble = IsExternal ? "the external etcd no longer has this cluster's state" : Trouble;
            await UseAsync(await ConnectAsync(cancel));
        }
        finally
        {
            _gate.Release();
        }
    }

    private async Task UseAsync(EtcdStore store)
    {
        await Switch!.Replace(store).DisposeAsync();
        Trouble = "";
        Log.Open(_logger, store.Identity.ClusterId, store.Identity.Incarnation);
        if (Record is not null)
            Remember(store);
    }

    private async Task ReplaceDatabaseAsync(StoreIdentity identity, IReadOnlyList<Put> content, bool isBackedUp, Action<string> step,
        CancellationToken cancel)
    {
        if (Switch is null && Record is null)
        {
            Archive.KeepFiles(OwnFiles);
            StoreRecord.Delete(_options.State);
            _damage = null;
        }
        var next = DatabasePath + RestoredEnding;
        SqliteStore.Remove(next);
        var made = await SqliteStore.CreateAsync(SqliteOptions(next), identity, content, cancel);
        await made.DisposeAsync();
        step($"created a new cluster database with {content.Count} keys (cluster state generation {identity.Incarnation})");
        if (Switch?.Current is SqliteStore old)
        {
            try
            {
                await old.SealAsync(true, cancel);
            }
            catch
            {
                SqliteStore.Remove(next);
                await ((Task)old.SealAsync(false, CancellationToken.None)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                throw;
            }
            await old.DisposeAsync();
        }
        if (Record is not null)
        {
            await LeaveEtcdAsync(next, isBackedUp);
            step("switched from etcd to SQLite, because this host no longer has the manager's address");
            return;
        }
        SqliteStore store;
        try
        {
            if (!isBackedUp)
                Archive.KeepFiles(DatabaseFile, DatabaseFile + "-wal");
            // With the old one's log beside it, the new one would be damaged; closed, it has none, unless it could not be opened at all.
            File.Delete(DatabasePath + "-wal");
            File.Delete(DatabasePath + "-shm");
            FileOps.Rename(next, DatabasePath);
            SqliteStore.Remove(next);
        }
        finally
        {
            // Whichever is there: the new one, or the old one that goes on.
            store = SqliteStore.Open(SqliteOptions(DatabasePath));
            await store.SealAsync(false, CancellationToken.None);
            if (Switch is null)
                Switch = new StoreSwitch(store);
            else
                Switch.Replace(store);
        }
        step("switched to the new database; all nodes reload the cluster state");
    }

    /// <summary>The database counts from the moment that the record is gone.</summary>
    private async Task LeaveEtcdAsync(string database, bool isBackedUp)
    {
        await Process.StopAsync();
        if (!isBackedUp)
            Archive.KeepFiles(OwnFiles);
        SqliteStore.Remove(DatabasePath);
        FileOps.Rename(database, DatabasePath);
        SqliteStore.Remove(database);
        var store = SqliteStore.Open(SqliteOptions(DatabasePath));
        await store.SealAsync(false, CancellationToken.None);
        StoreRecord.Delete(_options.State);
        Record = null;
        if (Switch is null)
            Switch = new StoreSwitch(store);
        else
            await Switch.Replace(store).DisposeAsync();
        RemoveData(except: null);
    }

    private async Task WithGateAsync(Func<Task> action, CancellationToken cancel)
    {
        // An attempt to bring up a store that cannot come up holds the gate for long.
        _recovering = true;
        await _attempt.CancelAsync();
        await _gate.WaitAsync(cancel);
        try
        {
            await action();
        }
        finally
        {
            _recovering = false;
            _gate.Release();
        }
    }

    /// <summary>Reads what is on this host's disk, whatever the other managers have. Its etcd must be stopped.</summary>
    /// <exception cref="RegistryStoreException">It is missing or damaged.</exception>
    private async Task<BackupFile> ReadOwnAsync(CancellationToken cancel)
    {
        var self = _identity.Current.Membership;
        if (Record is { } record && !IsDataLost(record))
            return await new EtcdDataReader(self, _time)
                .ReadAsync(Process.DataPath(record), Path.Combine(_options.State, "etcd-export"), cancel);
        return Record is null && Switch?.Current is SqliteStore sqlite
            ? BackupFile.Of(sqlite.Identity, await sqlite.RangeAsync("", cancel: cancel), self.NodeName, confirmed: true, _time.GetUtcNow())
            : throw new RegistryStoreException(_damage ?? "this manager has no complete copy of the cluster state");
    }

    /// <summary>A member that has been started without a majority serves nobody.</summary>
    private async Task<BackupFile> ExportFromDiskAsync(StoreRecord record, CancellationToken cancel)
    {
        BackupFile? backup = null;
        await WithGateAsync(async () =>
        {
            await Process.StopAsync();
            try
            {
                backup = await ReadOwnAsync(cancel);
                _failedRead = null;
            }
            catch (RegistryStoreException e)
            {
                // A missing or outdated etcd says nothing about the data.
                if (await EtcdProgram.ProblemAsync() is null)
                    _failedRead = new FailedRead(record.DataDirectory, e.Message, _time.GetTimestamp());
                throw;
            }
        }, cancel);
        return backup!;
    }
}
