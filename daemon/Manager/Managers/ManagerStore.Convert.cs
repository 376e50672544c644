using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Managers;

internal sealed partial class ManagerStore
{
    /// <summary>
    /// Moves the registry from SQLite to an etcd of one member, under way: what there is is copied while writing goes on; then writing
    /// ends (sealed), what is waiting waits, and the changes since then follow; the record is replaced; everybody reads the whole again.
    /// </summary>
    /// <exception cref="RegistryStoreException">It could not be done; SQLite goes on as before.</exception>
    public async Task ConvertAsync(CancellationToken cancel)
    {
        if (Switch?.Current is not SqliteStore sqlite)
            return;
        var content = await sqlite.RangeAsync("", cancel: cancel);
        ThrowIfTooLarge(Puts(content.Items));
        var record = StoreRecord.NewCluster(Place, StoreIdentity.Next(sqlite.Identity.Incarnation, _time.GetUtcNow()));
        Log.Step(_logger, "migrating the cluster state from SQLite to etcd: starting a single-member etcd cluster");
        await Process.StopAsync();
        RemoveData(except: null);
        var isBackedUp = false;
        try
        {
            await Process.StartAsync(record);
            await ServesAsync(cancel);
            var etcd = await FillAsync(sqlite.Identity with { Incarnation = record.Incarnation }, Puts(content.Items), async import =>
            {
                var last = await sqlite.SealAsync(true, cancel);
                Log.Step(_logger,
                    $"migrating the cluster state to etcd: copied {content.Items.Count} keys; SQLite is read-only from revision {last}");
                var now = await sqlite.RangeAsync("", cancel: cancel);
                await import.PutAsync(Puts(now.Items.Where(item => item.ModRevision > content.Revision)), cancel);
                var conversion = new ConversionRecord(record.Incarnation, HistorySummary.Of(sqlite.Identity, now), Place.Name);
                await import.PutAsync([conversion.ToPut()], cancel);
                await import.DeleteAsync(content.Items.Select(item => item.Key).Except(now.Items.Select(item => item.Key)), cancel);
            }, cancel);
            isBackedUp = await Archive.TrySaveAsync("conversion", () => ReadOwnAsync(cancel));
            record.Save(_options.State);
            Record = record;
            Switch.Replace(etcd);
            Log.Step(_logger, $"finished migrating the cluster state from SQLite to etcd (generation {record.Incarnation})");
        }
        catch
        {
            // First the room that etcd took: a full disk may be why it failed, and it would not let SQLite go on either.
            await Process.StopAsync();
            RemoveData(except: null);
            await ((Task)sqlite.SealAsync(false, CancellationToken.None)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }
        await sqlite.DisposeAsync();
        if (!isBackedUp)
            Archive.KeepFiles(DatabaseFile + "*");
        RemoveDatabase();
    }

    /// <summary>Copies a registry into a new etcd of one member, in the place of this manager's present one, which goes on when that
    /// fails.</summary>
    private async Task ReplaceClusterAsync(StoreRecord old, StoreIdentity identity, IReadOnlyList<Put> content, bool isBackedUp,
        Action<string> step, CancellationToken cancel)
    {
        var record = StoreRecord.NewCluster(Place, identity.Incarnation);
        EtcdStore etcd;
        try
        {
            await Process.StopAsync();
            step("stopped this manager's etcd; its data is kept until the new etcd is running");
            await Process.StartAsync(record);
            await ServesAsync(cancel);
            step($"started a new single-member etcd cluster (cluster token {record.Token}), separate from the old one");
            etcd = await FillAsync(identity, content, null, cancel);
            step($"wrote {content.Count} keys to the new etcd (cluster state generation {identity.Incarnation})");
            if (!isBackedUp)
                Archive.KeepFiles(old.DataDirectory);
            record.Save(_options.State);
        }
        catch
        {
            await ReturnToAsync(old);
            step("replacing etcd failed; removed the new etcd and went back to the previous etcd with its data intact");
            throw;
        }
        Record = record;
        if (Switch is null)
            Switch = new StoreSwitch(etcd);
        else
            await Switch.Replace(etcd).DisposeAsync();
        RemoveData(except: record.DataDirectory);
        step("switched to the new etcd; all nodes reload the cluster state");
    }

    /// <summary>Whatever of it fails is done by the supervision, which starts the etcd of the record that counts.</summary>
    private async Task ReturnToAsync(StoreRecord old)
    {
        try
        {
            await Process.StopAsync();
            RemoveData(except: old.DataDirectory);
            await StartProcessAsync(old);
        }
        catch (Exception e) when (e is RegistryStoreException or IOException)
        {
            Log.PutOff(_logger, "rollback to the previous etcd", e.Reason());
        }
    }

    /// <summary>Puts a registry into this machine's new and empty member.</summary>
    /// <param name="complete">What is still to be done before it is one.</param>
    private async Task<EtcdStore> FillAsync(StoreIdentity identity, IEnumerable<Put> content, Func<EtcdImport, Task>? complete,
        CancellationToken cancel)
    {
        try
        {
            using (var owner = new OwnMember(this))
            {
                var import = new EtcdImport(owner.Client, EtcdStore.DefaultPrefix);
                await import.PutAsync(content, cancel);
                if (complete is not null)
                    await complete(import);
                await import.FinishAsync(identity, cancel);
            }
            return await EtcdStore.OpenAsync(ClientOptions(), cancel: cancel)
                ?? throw new RegistryStoreException("the cluster state is missing from etcd right after it was imported");
        }
        catch (GrpcException e) when (e.IsOutOfSpace)
        {
            throw new RegistryStoreException("the cluster state exceeds this manager's etcd quota of " +
                $"{_options.StoreQuota >> 20} MiB (manager.storeQuota)",
                e);
        }
        catch (GrpcException e) when (Process.Running is null)
        {
            throw new RegistryStoreException($"etcd exited: {Process.Log.ExitReason()}", e);
        }
    }

    private static IEnumerable<Put> Puts(IEnumerable<StoredValue> items) => items.Select(item => new Put(item.Key, item.Value));

    /// <exception cref="RegistryStoreException">etcd would refuse an object: said before anything is changed.</exception>
    private static void ThrowIfTooLarge(IEnumerable<Put> content)
    {
        if (ObjectSize.Problem(content) is { } problem)
            throw new TooLargeException($"{problem}; make the object smaller or remove it, then try again");
    }

    private void RemoveDatabase()
    {
        foreach (var file in Directory.EnumerateFiles(_options.State, DatabaseFile + "*"))
            File.Delete(file);
    }
}
