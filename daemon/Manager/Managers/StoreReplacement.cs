using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Managers;

/// <summary>A registry that is to take the place of this manager's.</summary>
/// <param name="IsBackedUp">False: the files of the present store are kept.</param>
/// <param name="Step">Is told of the progress.</param>
internal sealed record NextRegistry(StoreIdentity Identity, IReadOnlyList<Put> Content, bool IsBackedUp, Action<string> Step);

/// <summary>
/// Puts a new store in the place of this manager's. When that fails with a <see cref="RegistryStoreException"/> or an
/// <see cref="IOException"/>, the old store stays in use. Not for concurrent use.
/// </summary>
internal sealed class StoreReplacement(StoreFiles files, LocalMember member, StoreArchive archive, ManagerHost host, ILogger logger)
{
    /// <summary>A registry's content with some records added or replaced.</summary>
    public static IReadOnlyList<Put> With(IEnumerable<Put> content, params IReadOnlyList<Put> records) =>
        [.. content.ExceptBy(records.Select(put => put.Key), put => put.Key), .. records];

    /// <summary>
    /// Moves the registry from SQLite to an etcd of one member. The content is copied while writes go on. Then SQLite is sealed, writes
    /// wait, and the changes since the copy follow.
    /// </summary>
    /// <param name="node">This node's name.</param>
    public async Task ConvertAsync(IEmbeddedStore database, string node, CancellationToken cancel)
    {
        var content = await database.RangeAsync("", cancel: cancel);
        ThrowIfTooLarge(Puts(content.Items));
        var record = StoreRecord.NewCluster(member.Place, StoreIdentity.Next(database.Identity.Incarnation, host.Time.GetUtcNow()));
        StoreLog.Step(logger, "migrating the cluster state from SQLite to etcd: starting a single-member etcd cluster");
        await member.StopAsync();
        member.RemoveData();
        BackupFile? last = null;
        EtcdStore etcd;
        bool isBackedUp;
        try
        {
            await member.FoundAsync(record, cancel);
            etcd = await member.FillAsync(database.Identity with { Incarnation = record.Incarnation }, async import =>
            {
                await import.PutAsync(Puts(content.Items), cancel);
                var revision = await database.SealAsync(true, cancel);
                StoreLog.Step(logger, $"migrating the cluster state to etcd: copied {content.Items.Count} keys; " +
                    $"SQLite is read-only from revision {revision}");
                var now = await database.RangeAsync("", cancel: cancel);
                last = BackupFile.Of(database.Identity, now, node, confirmed: true, host.Time.GetUtcNow());
                await import.PutAsync(Puts(now.Items.Where(item => item.ModRevision > content.Revision)), cancel);
                await import.PutAsync([new ConversionRecord(record.Incarnation, last.Header.History!, member.Place.Name).ToPut()], cancel);
                await import.DeleteAsync(content.Items.Select(item => item.Key).Except(now.Items.Select(item => item.Key)), cancel);
            }, cancel);
            isBackedUp = await archive.TrySaveAsync("conversion", () => Task.FromResult(last!));
            files.Commit(record);
        }
        catch
        {
            // First the room that etcd took: a full disk may be why it failed, and it would not let SQLite go on either.
            await member.StopAsync();
            member.RemoveData();
            await UnsealAsync(database);
            throw;
        }
        await files.UseAsync(etcd);
        StoreLog.Step(logger, $"finished migrating the cluster state from SQLite to etcd (generation {record.Incarnation})");
        if (!isBackedUp)
            archive.KeepFiles(StoreFiles.DatabaseFile + "*");
        files.RemoveDatabase();
    }

    /// <summary>Makes this manager the only member of a new store.</summary>
    public Task ReplaceAsync(NextRegistry next, CancellationToken cancel) =>
        // etcd cannot listen on an address that is gone. SQLite needs none, and lets the manager move.
        files.Record is { } record && host.Etcd.HasAddress ? ReplaceClusterAsync(record, next, cancel) : ReplaceDatabaseAsync(next, cancel);

    /// <summary>Replaces the content of an etcd that somebody else runs, in one transaction.</summary>
    public static async Task RewriteAsync(EtcdStore etcd, NextRegistry next, CancellationToken cancel)
    {
        var present = (await etcd.RangeAsync("", cancel: cancel)).Items.ToDictionary(item => item.Key, item => item.Value);
        var change = new Transaction
        {
            Puts = [.. next.Content.Where(put =>
                !present.TryGetValue(put.Key, out var value) || !value.Span.SequenceEqual(put.Value.Span))],
            Deletes = [.. present.Keys.Except(next.Content.Select(put => put.Key))],
        };
        if (change.Puts.Count + change.Deletes.Count >= etcd.MaxKeys)
            throw new TooLargeException($"an external etcd takes at most {Names.Text(etcd.MaxKeys)} changed keys at once");
        await etcd.RaiseIncarnationAsync(next.Identity.Incarnation, change, cancel);
        next.Step($"changed {change.Puts.Count + change.Deletes.Count} keys in the external etcd");
    }

    /// <summary>Gives the registry a new incarnation and keeps its content, including writes that are under way.</summary>
    /// <param name="change">Written together with the new incarnation.</param>
    public async Task RaiseIncarnationAsync(long incarnation, Transaction change, CancellationToken cancel)
    {
        if (files.Database is not { } database)
        {
            await files.Etcd!.RaiseIncarnationAsync(incarnation, change, cancel);
            return;
        }
        try
        {
            await database.SealAsync(true, cancel);
            var all = await database.RangeAsync("", cancel: cancel);
            var content = With(Puts(all.Items).ExceptBy(change.Deletes, put => put.Key), change.Puts);
            await ReplaceDatabaseAsync(new(database.Identity with { Incarnation = incarnation }, content, true, _ => { }), cancel);
        }
        catch when (files.Database == database)
        {
            await UnsealAsync(database);
            throw;
        }
    }

    private static IEnumerable<Put> Puts(IEnumerable<StoredValue> items) => items.Select(item => new Put(item.Key, item.Value));

    private static async Task UnsealAsync(IEmbeddedStore database) =>
        await ((Task)database.SealAsync(false)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    private static void ThrowIfTooLarge(IEnumerable<Put> content)
    {
        if (ObjectSize.Problem(content) is { } problem)
            throw new TooLargeException($"{problem}; make the object smaller or remove it, then try again");
    }

    private async Task ReplaceClusterAsync(StoreRecord old, NextRegistry next, CancellationToken cancel)
    {
        ThrowIfTooLarge(next.Content);
        var record = StoreRecord.NewCluster(member.Place, next.Identity.Incarnation);
        EtcdStore etcd;
        try
        {
            await member.StopAsync();
            next.Step("stopped this manager's etcd; its data is kept until the new etcd is running");
            await member.FoundAsync(record, cancel);
            next.Step($"started a new single-member etcd cluster (cluster token {record.Token}), separate from the old one");
            etcd = await member.FillAsync(next.Identity, import => import.PutAsync(next.Content, cancel), cancel);
            next.Step($"wrote {next.Content.Count} keys to the new etcd (cluster state generation {next.Identity.Incarnation})");
            if (!next.IsBackedUp)
                archive.KeepFiles(old.DataDirectory);
            files.Commit(record);
        }
        catch
        {
            await ReturnToAsync(old);
            next.Step("replacing etcd failed; removed the new etcd and went back to the previous etcd with its data intact");
            throw;
        }
        await files.UseAsync(etcd);
        member.RemoveData(except: record);
        next.Step("switched to the new etcd; all nodes reload the cluster state");
    }

    /// <summary>Whatever of it fails is done by the supervision, which starts the etcd of the record that counts.</summary>
    private async Task ReturnToAsync(StoreRecord old)
    {
        try
        {
            await member.StopAsync();
            member.RemoveData(except: old);
            await member.StartAsync(old, CancellationToken.None);
        }
        catch (Exception e) when (e is RegistryStoreException or IOException)
        {
            StoreLog.PutOff(logger, "rollback to the previous etcd", e.Reason());
        }
    }

    private async Task ReplaceDatabaseAsync(NextRegistry next, CancellationToken cancel)
    {
        if (files is { Switch: null, Record: null })
        {
            archive.KeepFiles(files.Patterns);
            files.Commit(null);
        }
        var path = files.DatabasePath + StoreFiles.RestoredEnding;
        SqliteStore.Remove(path);
        await host.Databases.CreateAsync(path, next.Identity, next.Content, cancel);
        next.Step($"created a new cluster database with {next.Content.Count} keys (cluster state generation {next.Identity.Incarnation})");
        if (files.Database is { } old)
        {
            try
            {
                await old.SealAsync(true, cancel);
            }
            catch
            {
                SqliteStore.Remove(path);
                await UnsealAsync(old);
                throw;
            }
            await old.DisposeAsync();
        }
        if (files.Record is not null)
        {
            await LeaveEtcdAsync(path, next.IsBackedUp);
            next.Step("switched from etcd to SQLite, because this host no longer has the manager's address");
            return;
        }
        try
        {
            if (!next.IsBackedUp)
                archive.KeepFiles(StoreFiles.DatabaseFile, StoreFiles.DatabaseFile + "-wal");
            // With the old one's log beside it, the new one would be damaged; closed, it has none, unless it could not be opened at all.
            File.Delete(files.DatabasePath + "-wal");
            File.Delete(files.DatabasePath + "-shm");
            FileOps.Rename(path, files.DatabasePath);
            SqliteStore.Remove(path);
        }
        finally
        {
            // Whichever is there: the new one, or the old one that stays in use.
            await files.UseAsync(await OpenDatabaseAsync());
        }
        next.Step("switched to the new database; all nodes reload the cluster state");
    }

    private async Task LeaveEtcdAsync(string database, bool isBackedUp)
    {
        await member.StopAsync();
        if (!isBackedUp)
            archive.KeepFiles(files.Patterns);
        SqliteStore.Remove(files.DatabasePath);
        FileOps.Rename(database, files.DatabasePath);
        SqliteStore.Remove(database);
        var store = await OpenDatabaseAsync();
        files.Commit(null);
        await files.UseAsync(store);
        member.RemoveData();
    }

    private async Task<IEmbeddedStore> OpenDatabaseAsync()
    {
        var store = host.Databases.Open(files.DatabasePath);
        await store.SealAsync(false);
        return store;
    }
}
