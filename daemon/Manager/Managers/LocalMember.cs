using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Daemon.Registry.Store.Etcd.Wire;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Managers;

/// <summary>Starts, stops and opens this manager's etcd member. Its methods throw <see cref="RegistryStoreException"/>.</summary>
internal sealed class LocalMember(DaemonOptions options, IdentityHolder identity, ManagerHost host, ILogger logger)
{
    private static readonly TimeSpan StartTimeout = TimeSpan.FromSeconds(20), PromoteTimeout = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(200);
    private volatile bool _isStarted;

    public EtcdPlace Place => EtcdPlace.Of(options, identity.Current.Membership);

    /// <summary>It was started, and has exited by itself.</summary>
    public bool HasExited => _isStarted && !host.Etcd.IsRunning;

    /// <summary>The running process was started with other CAs than this node trusts now.</summary>
    public bool HasOldTrust => host.Etcd.IsRunning && host.Etcd.Trust != identity.Current.TrustHash;

    private Uri Address => new(Place.ClientUrl);

    public string DataPath(StoreRecord record) => Path.Combine(options.State, record.DataDirectory);

    public bool IsDataMissing(StoreRecord record) => record.Incarnation > 0
        && new DirectoryInfo(Path.Combine(DataPath(record), "member", "wal")) is var log
        && !(log.Exists && log.EnumerateFiles("*.wal").Any());

    /// <summary>Starts the process unless it runs.</summary>
    public async Task StartAsync(StoreRecord record, CancellationToken cancel)
    {
        // With an empty directory, the first manager's etcd would found a new, empty cluster.
        if (IsDataMissing(record))
            throw new RegistryStoreException($"etcd's data in {DataPath(record)} is missing");
        if (HasOldTrust && !await AnswersAsync(cancel))
            await StopAsync();
        _isStarted = false;
        await host.Etcd.StartAsync(record);
        _isStarted = true;
    }

    public Task StopAsync()
    {
        _isStarted = false;
        return host.Etcd.StopAsync();
    }

    /// <summary>Starts the process, and waits until it answers.</summary>
    public async Task ServeAsync(StoreRecord record, CancellationToken cancel)
    {
        await StartAsync(record, cancel);
        await using var client = OwnClient();
        await WaitUntilServingAsync(client, () => host.Etcd.IsRunning ? null : host.Etcd.ExitReason, host.Time, cancel);
    }

    /// <summary>The same for the first member of a new cluster, which has no data yet.</summary>
    public Task FoundAsync(StoreRecord record, CancellationToken cancel) => ServeAsync(record with { Incarnation = 0 }, cancel);

    /// <param name="exitReason">Gives null while etcd runs.</param>
    public static async Task WaitUntilServingAsync(EtcdClient client, Func<string?> exitReason, TimeProvider time, CancellationToken cancel)
    {
        var started = time.GetTimestamp();
        while (true)
        {
            try
            {
                await client.StatusAsync(client.Home, cancel);
                return;
            }
            catch (GrpcException e) when (time.GetElapsedTime(started) < StartTimeout)
            {
                if (exitReason() is { } reason)
                    throw new RegistryStoreException($"etcd exited: {reason}", e);
                await Task.Delay(Pause, time, cancel);
            }
        }
    }

    /// <summary>Waits until the member is a voter that serves. Without a majority, the store can only be read, and is stale.</summary>
    public async Task<EtcdStore> OpenAsync(StoreRecord record, CancellationToken cancel)
    {
        await ServeAsync(record, cancel);
        await PromoteAsync(record, cancel);
        try
        {
            if (await EtcdStore.OpenAsync(ClientOptions(), cancel: cancel) is { } store)
                return store;
        }
        catch (RegistryStoreException e)
        {
            StoreLog.Stale(logger, e.Message);
            if (await EtcdStore.OpenAsync(ClientOptions(), stale: true, cancel: cancel) is { } store)
                return store;
        }
        throw new RegistryStoreException(
            "etcd contains no cluster state: an import was interrupted, or this etcd belongs to another program");
    }

    /// <summary>Reads what the running member has, whether or not it has a majority.</summary>
    /// <returns>Null: it has no registry.</returns>
    public async Task<BackupFile?> ReadRunningAsync(CancellationToken cancel)
    {
        await using var own = await EtcdStore.OpenAsync(ClientOptions() with { Discover = false }, stale: true, cancel: cancel);
        return own is null ? null : BackupFile.Of(own.Identity, await own.RangeAsync("", stale: true, cancel: cancel),
            identity.Current.Membership.NodeName, confirmed: false, host.Time.GetUtcNow());
    }

    /// <summary>Puts a registry into a new and empty member that serves.</summary>
    /// <param name="fill">Imports the content.</param>
    public async Task<EtcdStore> FillAsync(StoreIdentity registry, Func<EtcdImport, Task> fill, CancellationToken cancel)
    {
        try
        {
            await using (var client = OwnClient())
            {
                var import = new EtcdImport(client, EtcdStore.DefaultPrefix);
                await fill(import);
                await import.FinishAsync(registry, cancel);
            }
            return await EtcdStore.OpenAsync(ClientOptions(), cancel: cancel)
                ?? throw new RegistryStoreException("the cluster state is missing from etcd right after it was imported");
        }
        catch (GrpcException e) when (e.IsOutOfSpace)
        {
            throw new RegistryStoreException(
                $"the cluster state exceeds this manager's etcd quota of {options.StoreQuota >> 20} MiB (manager.storeQuota)", e);
        }
        catch (GrpcException e) when (!host.Etcd.IsRunning)
        {
            throw new RegistryStoreException($"etcd exited: {host.Etcd.ExitReason}", e);
        }
    }

    /// <summary>Makes the member a voter, if it is a learner.</summary>
    public async Task PromoteAsync(StoreRecord record, CancellationToken cancel)
    {
        await using var client = OwnClient();
        var status = await client.StatusAsync(Address, cancel);
        if (!status.IsLearner)
            return;
        // etcd takes whichever place has its address. A delayed request of this manager may have replaced the one that it was given.
        if (!record.IsOfMember(status.Header.MemberId))
            throw new RegistryStoreException("the local etcd member has taken another place than this manager was given");
        var started = host.Time.GetTimestamp();
        // A learner does not answer questions about members; those it was started with do.
        if (OtherClients(record).ToList() is not [_, ..] voters)
            throw new RegistryStoreException("the local etcd member is a learner and knows no voting member that could promote it");
        for (var attempt = 0; ; attempt++)
        {
            try
            {
                await client.Channel(voters[attempt % voters.Count]).CallAsync(EtcdMethods.MemberPromote,
                    new MemberPromoteRequest { ID = status.Header.MemberId }, MemberPromoteResponse.Parser, EtcdMembership.AttemptTimeout,
                    cancel);
                StoreLog.Promoted(logger);
                return;
            }
            catch (GrpcException e) when (e.Text.Contains("not a learner", StringComparison.Ordinal)
                || e.Text.Contains("only promote a learner member", StringComparison.Ordinal)
                    && !e.Text.Contains("in sync", StringComparison.Ordinal))
            {
                return;
            }
            catch (GrpcException) when (host.Time.GetElapsedTime(started) < PromoteTimeout)
            {
                // Not in sync with the leader yet, or no leader just now.
                await Task.Delay(Pause, host.Time, cancel);
            }
        }
    }

    /// <summary>What a majority of the other etcd members says about this one.</summary>
    /// <param name="managers">The API addresses of the managers, as far as this node knows them.</param>
    public Task<MemberStanding> AskOthersAsync(StoreRecord record, IEnumerable<Uri> managers, CancellationToken cancel)
    {
        var others = managers.Select(api => new UriBuilder(api) { Port = options.EtcdClientPort }.Uri).Concat(OtherClients(record));
        return MemberStanding.AskAsync(ClientOptions() with { Members = [.. others.Except([Address])] }, Place, record, cancel);
    }

    /// <summary>Deletes the data of this manager's members, except one.</summary>
    public void RemoveData(StoreRecord? except = null)
    {
        foreach (var directory in Directory.EnumerateDirectories(options.State, "etcd-*"))
        {
            if (Path.GetFileName(directory) != except?.DataDirectory)
                Directory.Delete(directory, recursive: true);
        }
    }

    public EtcdClientOptions ClientOptions() => new()
    {
        Members = [Address],
        Preferred = Address,
        ClientId = Place.Name,
        Connect = host.Etcd.Connect,
        Discover = true,
        Logger = host.Loggers.CreateLogger<EtcdStore>(),
        Time = host.Time,
    };

    private EtcdClient OwnClient() => new(ClientOptions() with { Discover = false });

    private async Task<bool> AnswersAsync(CancellationToken cancel)
    {
        await using var client = OwnClient();
        try
        {
            await client.StatusAsync(Address, cancel);
            return true;
        }
        catch (GrpcException)
        {
            return false;
        }
    }

    /// <summary>Client addresses of the others, from their peer addresses: all managers use the same pair of ports.</summary>
    private IEnumerable<Uri> OtherClients(StoreRecord record) => record.InitialCluster.Split(',')
        .Select(entry => entry[(entry.IndexOf('=', StringComparison.Ordinal) + 1)..])
        .Where(peer => peer != Place.PeerUrl)
        .Select(peer => new UriBuilder(peer) { Port = options.EtcdClientPort }.Uri);
}
