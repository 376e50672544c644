using OverlayNet.Contracts;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Managers;

/// <summary>How a manager asks another for a place in the store.</summary>
public delegate Task<StoreJoinResponse> StoreJoin(StoreJoinRequest request, CancellationToken cancel);

/// <summary>
/// A manager's store through its life: SQLite on the first manager, a supervised member of etcd from the second on; the changes from
/// one to the other, and from a lost cluster to a new one.
/// </summary>
/// <remarks>Everything that changes which store counts ends with the replacement of one file (<see cref="StoreRecord"/>).</remarks>
internal sealed partial class ManagerStore : IAsyncDisposable
{
    public const string DatabaseFile = "registry.db";
    private static readonly TimeSpan PromoteTimeout = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(200);
    private readonly DaemonOptions _options;
    private readonly IdentityHolder _identity;
    private readonly StoreJoin _join;
    private readonly TimeProvider _time;
    private readonly ILoggerFactory _loggers;
    private readonly ILogger _logger;
    private readonly SemaphoreSlim _gate = new(1, 1);
    private readonly EtcdReserve _reserve = new();
    private CancellationTokenSource _attempt = new();
    private readonly CancellationTokenSource _stop = new();
    private volatile bool _recovering, _rejoining;

    // Why the database or its record could not be read at the start.
    private string? _damage;

    // The last attempt to read the member's data from the disk, if it failed.
    private volatile FailedRead? _failedRead;

    public ManagerStore(DaemonOptions options, IdentityHolder identity, StoreJoin join, TimeProvider time, ILoggerFactory loggers)
    {
        _options = options;
        _identity = identity;
        _join = join;
        _time = time;
        _loggers = loggers;
        _logger = loggers.CreateLogger<ManagerStore>();
        Process = new EtcdProcess(() => Place);
        Archive = new StoreArchive(options.State, time, _logger);
        try
        {
            Record = StoreRecord.Load(options.State);
        }
        catch (InvalidDataException e)
        {
            Trouble = _damage = e.Message;
        }
    }

    public EtcdPlace Place => new(_options.State, _identity.Current.Membership.NodeId, _identity.Current.Membership.Address,
        _options.EtcdClientPort, _options.EtcdPeerPort, _options.StoreQuota, _identity.Current.Membership.LocalAddress);

    public EtcdProcess Process { get; }

    public StoreArchive Archive { get; }

    /// <summary>Null: SQLite.</summary>
    public StoreRecord? Record { get; private set; }

    /// <summary>Null until it is open.</summary>
    public StoreSwitch? Switch { get; private set; }

    public EtcdStore? Etcd => Switch?.Current as EtcdStore;

    /// <summary>The newest incarnation of the registry that another manager works with, a majority behind it; 0: none that is
    /// known.</summary>
    public Func<long> NewestElsewhere { get; init; } = () => 0;

    /// <inheritdoc cref="ClusterRegistryOptions.IsSuperseded"/>
    public Func<bool> IsSuperseded { get; init; } = () => false;

    /// <summary>The API addresses of the managers, as far as this node knows them.</summary>
    public Func<IEnumerable<Uri>> KnownManagers { get; init; } = () => [];

    /// <summary>This manager's etcd member has served before, and its data is neither missing nor damaged.</summary>
    public bool HasData => Record is { Incarnation: > 0 } record && !IsDataLost(record) && !Process.IsUnstable
        && (Switch is not null || record.DataDirectory != _failedRead?.DataDirectory);

    /// <summary>Some of the registry may be on this host's disk, usable or not.</summary>
    public bool HasFiles =>
        Record is not null || OwnFiles.Any(pattern => Directory.EnumerateFileSystemEntries(_options.State, pattern).Any());

    /// <summary>What hinders, or empty.</summary>
    public string Trouble { get; private set; } = "";

    private string[] OwnFiles => Record is { } record ? [record.DataDirectory] : [DatabaseFile + "*", "etcd-*"];

    private string DatabasePath => Path.Combine(_options.State, DatabaseFile);

    /// <summary>Whether the registry is in this machine's SQLite, which opens at once.</summary>
    public bool IsEmbedded => Record is null && _damage is null && !ExternalStore.IsUsed(_options) && File.Exists(DatabasePath);

    /// <summary>Somebody else runs the etcd.</summary>
    public bool IsExternal => ExternalStore.IsUsed(_options);

    /// <summary>Takes an SQLite store that is open, or opens the one that is there.</summary>
    /// <returns>False: it is damaged. The daemon then stays up, because containers need it and so does a restore.</returns>
    public async Task<bool> TryOpenEmbeddedAsync(SqliteStore? open)
    {
        // A conversion that was broken off before it counted: SQLite is what it was, and nothing of the other is left.
        await Process.StopAsync();
        RemoveData(except: null);
        try
        {
            open ??= SqliteStore.Open(SqliteOptions(DatabasePath), mustExist: true);
        }
        catch (DamagedStoreException e)
        {
            NoteDamage(e.Message);
            return false;
        }
        await open.SealAsync(false);
        Switch = new StoreSwitch(open);
        return true;
    }

    /// <summary>Closes an SQLite store that passes its own checks, but has a record that cannot be parsed.</summary>
    public async Task CloseDamagedAsync(string reason)
    {
        await Switch!.DisposeAsync();
        Switch = null;
        NoteDamage($"{DatabasePath} cannot be read: a record is damaged: {reason}");
    }

    private void NoteDamage(string damage)
    {
        Trouble = _damage = damage;
        Log.NotOpen(_logger, damage);
    }

    /// <summary>Brings the store up, however long that takes: starts etcd, joins the others' when there is no data, waits for a
    /// majority.</summary>
    /// <remarks>Without a majority it ends with a store that can only be read, and stale.</remarks>
    public async Task OpenAsync(CancellationToken cancel)
    {
        while (true)
        {
            cancel.ThrowIfCancellationRequested();
            await _gate.WaitAsync(cancel);
            try
            {
                if (Switch is not null)
                    return;
                _attempt = CancellationTokenSource.CreateLinkedTokenSource(cancel);
                if (_recovering)
                    continue;
                if (IsExternal)
                {
                    var external = await ConnectAsync(_attempt.Token);
                    Switch = new StoreSwitch(external);
                    Trouble = "";
                    Log.Open(_logger, external.Identity.ClusterId, external.Identity.Incarnation);
                    return;
                }
                if (Record is null || await MustRebuildAsync(Record, _attempt.Token))
                    await JoinStoreAsync(_attempt.Token);
                var store = await StartMemberAsync(Record!, _attempt.Token);
                Remember(store);
                Switch = new StoreSwitch(store);
                Trouble = "";
                RemoveData(except: Record!.DataDirectory);
                // Left by a conversion that was broken off after it counted.
                RemoveDatabase();
                Log.Open(_logger, store.Identity.ClusterId, store.Identity.Incarnation);
                return;
            }
            catch (Exception e) when (e is RegistryStoreException or RegistryException or HttpRequestException or IOException)
            {
                // A manager that is not ready answers with its own trouble, which may quote this one's.
                var reason = e is RegistryException { IsStoreNotOpen: true } ? "no manager has a working store" : e.Reason();
                if (Record is null && !IsExternal)
                    reason = _damage ?? $"it has neither {DatabaseFile} nor etcd data, and has not joined another manager yet: {reason}";
                if (Trouble != reason)
                    Log.NotOpen(_logger, reason);
                Trouble = reason;
            }
            catch (OperationCanceledException) when (!cancel.IsCancellationRequested)
            {
                // A recovery takes over.
            }
            finally
            {
                _gate.Release();
            }
            await Task.Delay(Pause * 2, _time, cancel);
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        // etcd goes on: the daemon's successor adopts it, and the others keep their majority meanwhile.
        if (Switch is not null)
            await Switch.DisposeAsync();
    }

    /// <summary>This node is no manager any more: ends its etcd and removes what it held of the registry.</summary>
    /// <param name="backupOccasion">Names the backup that is saved first; null: the other managers have all of the registry.</param>
    public async Task RemoveAsync(string? backupOccasion)
    {
        var keepsFiles = backupOccasion is not null && HasFiles && !await Archive.TrySaveAsync(backupOccasion,
            () => ExportAsync(_identity.Current.Membership.NodeName, isPolled: false, CancellationToken.None));
        await DisposeAsync();
        await Process.StopAsync();
        if (keepsFiles)
            Archive.KeepFiles(OwnFiles);
        // The record goes last: data without a record would be taken for a damaged store.
        RemoveData(except: null);
        RemoveDatabase();
        StoreRecord.Delete(_options.State);
        Record = null;
    }

    public EtcdClientOptions ClientOptions(IReadOnlyList<Uri>? members = null) => new()
    {
        Members = members ?? [new Uri(Place.ClientUrl)],
        Preferred = new Uri(Place.ClientUrl),
        ClientId = Place.Name,
        Handler = Handler,
        Discover = true,
        Logger = _loggers.CreateLogger<EtcdStore>(),
        Time = _time,
    };

    private SocketsHttpHandler Handler() => ClusterTls.CreateHandler(() => _identity.Current);

    private SqliteStoreOptions SqliteOptions(string path) =>
        new() { Path = path, Time = _time, Logger = _loggers.CreateLogger<SqliteStore>() };

    /// <summary>Connects to the external etcd, or to this manager's running member.</summary>
    private async Task<EtcdStore> ConnectAsync(CancellationToken cancel)
    {
        var store = await EtcdStore.OpenAsync(IsExternal
            ? ExternalStore.ClientOptions(_options, Place.Name, _loggers.CreateLogger<EtcdStore>(), _time)
            : ClientOptions(), cancel: cancel);
        if (store?.Identity.ClusterId == _identity.Current.Membership.ClusterId)
            return store;
        await (store?.DisposeAsync() ?? ValueTask.CompletedTask);
        throw new RegistryStoreException($"{(IsExternal ? "the external etcd (setting 'store')" : "etcd")} contains " +
            (store is null ? "no OverlayNet cluster state" : $"the state of another cluster, {store.Identity.ClusterId}"));
    }

    /// <summary>Becomes a new etcd member. The present data stays until another manager has agreed, and is then archived.</summary>
    private async Task JoinStoreAsync(CancellationToken cancel)
    {
        var version = await EtcdProgram.RequireAsync();
        await Process.StopAsync();
        var answer = await _join(new StoreJoinRequest
        {
            NodeId = Place.Name,
            PeerUrl = Place.PeerUrl,
            ClientUrl = Place.ClientUrl,
            Incarnation = NewestElsewhere(),
            EtcdVersion = version?.ToString(),
        }, cancel);
        var record = new StoreRecord
        {
            Token = answer.Token,
            DataDirectory = string.Create(System.Globalization.CultureInfo.InvariantCulture, $"etcd-{answer.MemberId:x}"),
            InitialCluster = answer.InitialCluster,
            InitialState = "existing",
        };
        // A member that has never served has nothing but a partial copy of the others' data.
        if (Record is not { Incarnation: 0 } && HasFiles)
        {
            Log.Rebuilding(_logger);
            if (!await Archive.TrySaveAsync("rebuild", () => ReadOwnAsync(cancel)))
                Archive.KeepFiles(OwnFiles);
        }
        record.Save(_options.State);
        Record = record;
        RemoveData(except: record.DataDirectory);
        RemoveDatabase();
    }

    /// <summary>Until this machine's member is a voter that serves.</summary>
    private async Task<EtcdStore> StartMemberAsync(StoreRecord record, CancellationToken cancel)
    {
        await StartProcessAsync(record);
        await ServesAsync(cancel);
        using (var channel = new OwnMember(this))
            await PromoteAsync(channel.Client, record, cancel);
        try
        {
            if (await EtcdStore.OpenAsync(ClientOptions(), cancel: cancel) is { } store)
                return store;
        }
        catch (RegistryStoreException e)
        {
            Log.Stale(_logger, e.Message);
            if (await EtcdStore.OpenAsync(ClientOptions(), stale: true, cancel: cancel) is { } store)
                return store;
        }
        throw new RegistryStoreException("etcd contains no cluster state: an import was interrupted, or this etcd " +
            "belongs to another program");
    }

    private async Task ServesAsync(CancellationToken cancel)
    {
        using var owner = new OwnMember(this);
        await Process.WaitUntilServingAsync(owner.Client, _time, cancel);
    }

    private async Task PromoteAsync(EtcdClient client, StoreRecord record, CancellationToken cancel)
    {
        var own = new Uri(Place.ClientUrl);
        var status = await client.StatusAsync(own, cancel);
        if (!status.IsLearner)
            return;
        var started = _time.GetTimestamp();
        // A learner does not answer questions about members; those it was started with do.
        var voters = OtherClients(record).ToList();
        if (voters.Count == 0)
            throw new RegistryStoreException("the local etcd member is a learner and knows no voting member that could promote it");
        for (var attempt = 0; ; attempt++)
        {
            try
            {
                await client.Channel(voters[attempt % voters.Count]).CallAsync(
                    EtcdMethods.MemberPromote, new Registry.Store.Etcd.Wire.MemberPromoteRequest { ID = status.Header.MemberId },
                    Registry.Store.Etcd.Wire.MemberPromoteResponse.Parser, EtcdMembership.AttemptTimeout, cancel);
                Log.Promoted(_logger);
                return;
            }
            catch (GrpcException e) when (e.Text.Contains("not a learner", StringComparison.Ordinal)
                || e.Text.Contains("only promote a learner member", StringComparison.Ordinal)
                    && !e.Text.Contains("in sync", StringComparison.Ordinal))
            {
                return;
            }
            catch (GrpcException) when (_time.GetElapsedTime(started) < PromoteTimeout)
            {
                // Not in sync with the leader yet, or no leader just now.
                await Task.Delay(Pause, _time, cancel);
            }
        }
    }

    /// <summary>The incarnation is known from now on also while the store cannot be read.</summary>
    private void Remember(EtcdStore store)
    {
        if (Record!.Incarnation == store.Identity.Incarnation)
            return;
        Record = Record with { Incarnation = store.Identity.Incarnation };
        Record.Save(_options.State);
    }

    private async Task StartProcessAsync(StoreRecord record)
    {
        // With an empty directory, the first manager's etcd would found a new, empty cluster.
        if (IsDataLost(record))
            throw new RegistryStoreException($"etcd's data in {Process.DataPath(record)} is missing");
        if (Process.Running is not null && Process.Trust != _identity.Current.TrustHash && !await AnswersAsync())
            await Process.StopAsync();
        await Process.StartAsync(record);
    }

    private async Task<bool> AnswersAsync()
    {
        using var own = new OwnMember(this);
        Task status = own.Client.StatusAsync(new Uri(Place.ClientUrl), _stop.Token);
        await status.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return status.IsCompletedSuccessfully;
    }

    private bool IsDataLost(StoreRecord record) => record.Incarnation > 0
        && new DirectoryInfo(Path.Combine(Process.DataPath(record), "member", "wal")) is var log
        && !(log.Exists && log.EnumerateFiles("*.wal").Any());

    private void RemoveData(string? except)
    {
        foreach (var directory in Directory.EnumerateDirectories(_options.State, "etcd-*"))
        {
            if (Path.GetFileName(directory) != except)
                Directory.Delete(directory, recursive: true);
        }
    }

    /// <summary>A client of this machine's own member, for a moment.</summary>
    private sealed class OwnMember(ManagerStore store) : IDisposable
    {
        public EtcdClient Client { get; } = new(store.ClientOptions() with { Discover = false });

        public void Dispose() => Client.DisposeAsync().AsTask().GetAwaiter().GetResult();
    }

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Information,
            "cluster database: connected to etcd, cluster {ClusterId}, cluster state generation {Incarnation}")]
        public static partial void Open(ILogger logger, string clusterId, long incarnation);

        [LoggerMessage(2, LogLevel.Warning, "cluster database: cannot be opened yet, retrying: {Reason}")]
        public static partial void NotOpen(ILogger logger, string reason);

        [LoggerMessage(3, LogLevel.Warning,
            "cluster database: etcd has no majority; reading possibly stale data from the local member: {Reason}")]
        public static partial void Stale(ILogger logger, string reason);

        [LoggerMessage(4, LogLevel.Information, "cluster database: this manager's etcd member was promoted from learner to voting member")]
        public static partial void Promoted(ILogger logger);

        [LoggerMessage(5, LogLevel.Warning, "cluster database: rebuilding this manager's store from the other managers")]
        public static partial void Rebuilding(ILogger logger);

        [LoggerMessage(6, LogLevel.Information, "cluster database: {Step}")]
        public static partial void Step(ILogger logger, string step);

        [LoggerMessage(7, LogLevel.Warning, "cluster database: etcd exited ({Words}); restarting it")]
        public static partial void Restarting(ILogger logger, string words);

        [LoggerMessage(8, LogLevel.Warning, "cluster database: {Duty} failed or was postponed: {Reason}")]
        public static partial void PutOff(ILogger logger, string duty, string reason);

        [LoggerMessage(9, LogLevel.Warning, "cluster database: removed etcd member {Name} at {Peer}: {Why}")]
        public static partial void MemberRemoved(ILogger logger, string name, string peer, string why);
    }
}
