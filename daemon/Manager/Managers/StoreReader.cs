using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Managers;

/// <summary>A store that its manager would give up, and what the other managers judge it by.</summary>
internal sealed record StoreOffer(BackupFile Data, RegistryCopy Description);

/// <summary>Reads all of a manager's store, with or without a majority.</summary>
internal sealed class StoreReader(StoreFiles files, LocalMember member, IdentityHolder identity, ManagerHost host, ILogger logger)
{
    /// <summary>After this long without a confirmation, a store counts as having no majority.</summary>
    public static readonly TimeSpan MaxUnconfirmed = TimeSpan.FromSeconds(10);

    private static readonly TimeSpan RereadAfter = TimeSpan.FromSeconds(30);
    private volatile FailedRead? _failedRead;
    private volatile SeenRevision? _seen;

    /// <summary>How far the data of this manager's own member has come; null: unknown.</summary>
    public RegistryPosition? Position => _seen is { } seen && files.Record is { } record && record.DataDirectory == seen.DataDirectory
        ? new(record.Incarnation, seen.Revision) : null;

    public void NoteRevision(StoreRecord record, long revision) => (_seen, _failedRead) = (new(record.DataDirectory, revision), null);

    /// <summary>Whether the last attempt to read this data from the disk has failed, and the member has not answered since.</summary>
    public bool HasFailed(StoreRecord record) => record.DataDirectory == _failedRead?.DataDirectory;

    /// <exception cref="RegistryStoreException">That attempt was a short time ago.</exception>
    public void ThrowIfJustFailed(StoreRecord record)
    {
        if (_failedRead is { } failed && failed.DataDirectory == record.DataDirectory && host.Time.GetElapsedTime(failed.At) < RereadAfter)
            throw new RegistryStoreException(failed.Reason);
    }

    /// <returns>Null: the open store cannot be read.</returns>
    public async Task<BackupFile?> ReadOpenAsync(CancellationToken cancel)
    {
        var store = files.Switch!.Current;
        try
        {
            if (store.SinceConfirmed <= MaxUnconfirmed)
                return await ReadAsync(store, cancel);
        }
        catch (Exception e) when (e is RegistryStoreException or ObjectDisposedException && store != files.Switch!.Current)
        {
            // This manager has rejoined the others meanwhile.
            return await ReadOpenAsync(cancel);
        }
        catch (RegistryStoreException e)
        {
            StoreLog.Stale(logger, e.Message);
        }
        try
        {
            return await member.ReadRunningAsync(cancel);
        }
        catch (RegistryStoreException e)
        {
            StoreLog.Stale(logger, e.Message);
            return null;
        }
    }

    /// <summary>Stops the member and reads what is on this host's disk. Nothing else may use the member meanwhile.</summary>
    /// <exception cref="RegistryStoreException">It is missing or damaged.</exception>
    public async Task<BackupFile> ReadOwnAsync(CancellationToken cancel)
    {
        if (files.Record is not { } record || member.IsDataMissing(record))
            return files.Record is null && files.Database is { } database ? await ReadAsync(database, cancel)
                : throw new RegistryStoreException(files.Damage ?? "this manager has no complete copy of the cluster state");
        // A missing or outdated etcd says nothing about the data.
        await host.Etcd.RequireAsync();
        await member.StopAsync();
        try
        {
            _failedRead = null;
            var data = await host.Etcd.ReadAsync(record, cancel);
            NoteRevision(record, data.Header.Revision);
            return data;
        }
        catch (RegistryStoreException e)
        {
            _failedRead = new FailedRead(record.DataDirectory, e.Message, host.Time.GetTimestamp());
            throw;
        }
    }

    /// <param name="asOpened">See <see cref="ManagerStore.AsOpened"/>.</param>
    /// <returns>Null: the data is missing or damaged.</returns>
    public async Task<StoreOffer?> TryReadOfferAsync(RegistryCopy? asOpened, CancellationToken cancel)
    {
        try
        {
            var data = await ReadOwnAsync(cancel);
            var description = data.Describe();
            return new(data, asOpened?.Digest == description.Digest ? asOpened : description);
        }
        catch (Exception e) when (e is RegistryStoreException or InvalidDataException or JsonException)
        {
            return null;
        }
    }

    private async Task<BackupFile> ReadAsync(IRegistryStore store, CancellationToken cancel) =>
        BackupFile.Of(store.Identity, await store.RangeAsync("", cancel: cancel),
            identity.Current.Membership.NodeName, confirmed: true, host.Time.GetUtcNow());

    private sealed record FailedRead(string DataDirectory, string Reason, long At);

    private sealed record SeenRevision(string DataDirectory, long Revision);
}
