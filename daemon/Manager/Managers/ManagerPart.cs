using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Discovery;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Managers;

/// <summary>What a node runs because it is a manager: the store, the registry over it, the listener's services, the talk with the
/// others.</summary>
internal sealed class ManagerPart : IAsyncDisposable
{
    private static readonly TimeSpan SupervisePeriod = TimeSpan.FromSeconds(1), StuckAfter = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan OpenRetry = TimeSpan.FromMilliseconds(400), StalledAfter = TimeSpan.FromMinutes(2);
    private readonly DaemonOptions _options;
    private readonly IdentityHolder _identity;
    private readonly IManagersNode _node;
    private readonly EventLog _events;
    private readonly ManagerHost _host;
    private readonly TimeProvider _time;
    private readonly HttpClient _http;
    private readonly LoopGroup _loops;
    private readonly TaskCompletionSource _ready = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly ManagerDirectory _directory;
    private readonly MemberDivergence _divergence;
    private readonly StoreHandover _handover;
    private ManagerApiServices? _services;
    private TrustState? _trust;
    private long _servedAt, _outsideSince;
    private int _missedStatuses;
    private long? _timelineLoadedAt;
    private Registry.Store.Etcd.Wire.StatusResponse? _status;

    public ManagerPart(DaemonOptions options, IdentityHolder identity, IManagersNode node, ManagerDirectory directory, EventLog events,
        ManagerHost host)
    {
        (_options, _identity, _node, _directory, _events, _host) = (options, identity, node, directory, events, host);
        var (time, clusterId) = (_time = host.Time, identity.Current.Membership.ClusterId);
        (_divergence, _loops) = (new MemberDivergence(time), new LoopGroup(time));
        _servedAt = _outsideSince = time.GetTimestamp();
        _http = new HttpClient(host.Transport.ToManagers()) { Timeout = Timeout.InfiniteTimeSpan };
        Peers = new ManagerPeers(() => Known, Report, (beats, relayed) => Registry?.Heartbeats.HeardElsewhere(beats, relayed), _http, time);
        Others = new OtherManagers(clusterId, Peers, directory, node, _http, () => Store!, () => Known);
        Store = new ManagerStore(options, identity, host, Others);
        Health = new HealthSharing(() => Known, NodeId, _http, time, _loops.Stopping);
        Propagation = new Propagation(() => Peers.ExchangeSoon(_loops.Stopping), time);
        Rollback = new RollbackRepair(Store, Peers, Others, time);
        Admission = new CopyAdmission(Store, Others, Rollback, time);
        Copies = new DivergedCopies(NodeId, node, host.Transport, time);
        Recovery = new RegistryRecovery(this, options, identity, node, directory, host);
        Backups = new BackupSchedule(
            options, clusterId, cancel => Recovery.BackupAsync(null, cancel), time, host.Loggers.CreateLogger<ManagerPart>());
        Compaction = new CompactionCheck(time);
        _handover = new StoreHandover(Store, () => Known, () => StoreProblem is not null && Others.Serve, time);
    }

    /// <summary>Adds to the API's services, and starts what works on them, once the registry is open.</summary>
    public Func<ManagerApiServices, LoopGroup, ManagerApiServices> StartDuties { get; init; } = (services, _) => services;

    public ManagerStore Store { get; }

    public OtherManagers Others { get; }

    public RegistryRecovery Recovery { get; }

    public Convergence Convergence => new(this, _identity.Current.Membership, _time);

    public EventLog Events => _events;

    /// <summary>The CAs that this node trusts.</summary>
    public IReadOnlyList<X509Certificate2> Authorities => _identity.Current.Authorities;

    /// <inheritdoc cref="SummaryWriter.TimeoutOf"/>
    public TimeSpan HeartbeatTimeout => SummaryWriter.TimeoutOf(_options.HeartbeatInterval);

    public ManagerPeers Peers { get; }

    public Propagation Propagation { get; }

    public RollbackRepair Rollback { get; }

    public CopyAdmission Admission { get; }

    public DivergedCopies Copies { get; }

    public BackupSchedule Backups { get; }

    public CompactionCheck Compaction { get; }

    /// <summary>Why this manager's own store does not work, even if it uses the others' meanwhile; null: it works.</summary>
    public string? StoreProblem => Store.Trouble.Length > 0 ? Store.Trouble
        : Registry is null ? "the manager is still opening the cluster database"
        : Store.Etcd?.Client.DeniesWrites == true ? "etcd denies this manager's writes; its user needs readwrite permission on /overlaynet/"
        : Others.Newer is not null || _divergence.IsBehindHalf ? "another manager has newer cluster state"
        : Store.IsExternal ? IsWorking ? null : $"the external etcd does not answer: {Store.Etcd?.Client.Trouble}"
        : Store.Record is null ? null
        : !Store.Process.IsRunning ? $"etcd exited: {Store.Process.ExitReason}"
        : _missedStatuses > 2 ? _status is null ? "etcd does not answer" : "etcd has no contact with a majority of its members"
        : null;

    /// <summary>No manager that this one can reach has had a majority for much longer than an election takes.</summary>
    public bool IsStuck => !IsWorking && _time.GetElapsedTime(Volatile.Read(ref _servedAt)) > StuckAfter;

    /// <inheritdoc cref="ManagersView.Stalled"/>
    public bool IsStalled => StoreProblem is not null && _time.GetElapsedTime(Volatile.Read(ref _outsideSince)) > StalledAfter;

    /// <inheritdoc cref="ManagerStore.IsWorking"/>
    public bool IsWorking => Store.IsWorking;

    /// <summary>Passes health reports on to the other managers.</summary>
    public HealthSharing Health { get; }

    /// <summary>Null until the store is open.</summary>
    public ClusterRegistry? Registry { get; private set; }

    /// <summary>Null until the store is open.</summary>
    public ManagerApiServices? Services => Volatile.Read(ref _services);

    /// <summary>Completes when the registry is up.</summary>
    public Task Ready => _ready.Task;

    /// <summary>The registry, or the node's copy until that is open.</summary>
    public Snapshot Known => Registry?.Current ?? _node.Current;

    /// <summary>How far this manager has come. While its store does not work, <see cref="Known"/> may be from another manager's.</summary>
    public RegistryPosition Position => (IsWorking && StoreProblem is null ? null : Store.Position) ?? Known.Position;

    private string NodeId => _identity.Current.Membership.NodeId;

    /// <summary>Opens an embedded store before it returns; one of several managers comes up in the background, and the node serves its last
    /// snapshot meanwhile.</summary>
    /// <param name="embedded">An SQLite store that is open already.</param>
    public async Task StartAsync(IEmbeddedStore? embedded)
    {
        if ((embedded is null && !Store.IsEmbedded) || !await TryOpenEmbeddedAsync(embedded))
        {
            _loops.StartJob("store", "opening the cluster database", async stop =>
            {
                await Store.Opened.WaitAsync(stop);
                try
                {
                    await OpenRegistryAsync();
                }
                catch (JsonException)
                {
                    _divergence.NoteUnreadable(Store);
                    throw;
                }
            });
        }
        _loops.Start(Peers.Watch(NodeId), new Loop("store supervision", SuperviseAsync) { IsFixedRate = true },
            Loop.Every("store health", SupervisePeriod, CheckStoreAsync));
    }

    /// <summary>Whether a node may be a manager that has gone on without this one.</summary>
    public bool MustProbe(Node node) => Registry is { } registry
        && (registry.Heartbeats.Silence(node.Id) > ManagerPeers.Fresh || Rollback.IsNamedAsManager(registry, node.Name));

    /// <summary>Whether this node, which is no manager any more, may give up its store now.</summary>
    public async Task<StoreDisposal> DecideDisposalAsync(CancellationToken cancel) =>
        _services?.Removal?.IsRunning == true ? StoreDisposal.Keep : await _handover.DecideAsync(cancel);

    /// <inheritdoc cref="ManagerStore.RemoveAsync"/>
    public async Task RemoveAsync(string? backupOccasion)
    {
        await StopAsync();
        await Store.RemoveAsync(backupOccasion);
        _http.Dispose();
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        await Store.DisposeAsync();
        _http.Dispose();
    }

    /// <summary>The managers and the store's members as they are now.</summary>
    public async Task<ManagersReport> ReportAsync(CancellationToken cancel)
    {
        var snapshot = Known;
        var self = Report();
        IReadOnlyList<MemberState> members = [];
        if (Store.Etcd is { } etcd)
        {
            try
            {
                members = await EtcdMembers.ListAsync(etcd, cancel);
            }
            catch (RegistryStoreException)
            {
                // Then none is reachable, and that is what is shown.
            }
        }
        return QuorumReport.Of(snapshot, self, _identity.Current.Membership.NodeName, Peers, members, isEmbedded: Store.Etcd is null);
    }

    /// <exception cref="RegistryException">This manager or the node cannot run etcd, or not together.</exception>
    public async Task CheckPromotionAsync(Node node, CancellationToken cancel)
    {
        if (Store.IsExternal || node.Role == NodeRole.Manager)
            return;
        var version = EtcdPreflightRoute.RequireAsync(node, _host.Transport, cancel);
        await Task.WhenAll(CheckConversionAsync(cancel), version);
        await EtcdCompatibility.RequireAsync(Store, node.Name, await version, cancel);
    }

    private async Task CheckJoinAsync(JoinRequest request, CancellationToken cancel)
    {
        await CheckConversionAsync(cancel);
        await EtcdCompatibility.RequireAsync(Store, request.NodeName, request.EtcdVersion, cancel);
    }

    /// <exception cref="RegistryException">The registry cannot be in etcd, which several managers need.</exception>
    private async Task CheckConversionAsync(CancellationToken cancel)
    {
        if (Store.Switch?.Current is not IEmbeddedStore sqlite)
            return;
        var all = await sqlite.RangeAsync("", cancel: cancel);
        if (ObjectSize.Problem(all.Items.Select(item => new Put(item.Key, item.Value))) is { } problem)
            throw Refuse.Conflict("too-large", "registry", null,
                $"a second manager moves the cluster state into etcd, and an object is too large for etcd: {problem}",
                "make that object smaller, or remove it");
        await _host.Etcd.PreflightAsync(cancel);
    }

    private async Task StopAsync()
    {
        await _loops.DisposeAsync();
        if (_services?.Health is { } health)
            await health.DisposeAsync();
        if (Registry is { } registry)
            await registry.DisposeAsync();
    }

    private async Task<bool> TryOpenEmbeddedAsync(IEmbeddedStore? embedded)
    {
        if (!await Store.TryOpenEmbeddedAsync(embedded))
            return false;
        try
        {
            await OpenRegistryAsync();
            return true;
        }
        catch (JsonException e) when (Registry is null)
        {
            await Store.CloseDamagedAsync(e.Reason());
            return false;
        }
    }

    private async Task OpenRegistryAsync()
    {
        var store = Store.Switch!;
        Registry = await ClusterRegistry.StartAsync(store, new ClusterRegistryOptions
        {
            Time = _time,
            Logger = _host.Loggers.CreateLogger<ClusterRegistry>(),
            Events = _events,
            NodeTimeout = _options.UnmanagedAfter,
            IsStoreShared = Store.IsExternal,
            IsRolledBack = incarnation => Rollback.IsPending(incarnation) || Store.DivergedData is not null || _divergence.IsBehindHalf
                || _node.Committed.Incarnation > incarnation,
            IsBeingReplaced = () => Recovery.IsBeingReplaced,
            IsSuperseded = () => Others.IsSuperseded,
            IsRunningManager = id => id == NodeId || Peers.Reports.Any(report => report.NodeId == id),
        }, _loops.Stopping);
        await TryAsync(async () => Store.AsOpened = await Registry.Divergence.DescribeAsync(_loops.Stopping));
        await TryAsync(() => BeginTimelineAsync(Registry));
        var secrets = new ClusterSecrets(store, _time, _options.CertificateLife);
        if (IsWorking)
            await TryAsync(async () => _trust = await secrets.TrustAsync(_loops.Stopping));
        var logger = _host.Loggers.CreateLogger<ManagerApiServices>();
        var services = new ManagerApiServices(Registry, secrets,
            new JoinService(Registry, secrets, _events, logger, CheckJoinAsync, needsEtcd: !Store.IsExternal))
        {
            Part = this,
            Removal = new ManagerRemoval(Store, Registry, NodeId, id => id == NodeId ? IsWorking : Others.IsServing(id), _time),
            NoticeLostNode = Admission.Notice,
            Time = _time,
            Logger = logger,
        };
        Volatile.Write(ref _services, StartDuties(services, _loops));
        _loops.Start(Copies.Watch(Registry), Backups.Watch(() => _trust, () => Registry.Current.Incarnation));
        _ready.TrySetResult();
    }

    /// <summary>Apart from the supervision, which a rebuild can hold up for a minute.</summary>
    private async Task CheckStoreAsync(CancellationToken stop)
    {
        Others.Observe();
        if (IsWorking || Others.Serve)
            Volatile.Write(ref _servedAt, _time.GetTimestamp());
        if (StoreProblem is null || !Others.Serve || Store.IsExternal)
            Volatile.Write(ref _outsideSince, _time.GetTimestamp());
        if (Store.Record is { } record)
            Supervisor.Guard("store health", "etcd's log", () => Store.Process.Maintain(record));
        if (Store.Etcd is not { } etcd)
            return;
        if (Store.IsExternal)
            await TryAsync(() => Compaction.RunAsync(etcd, stop));
        else if (!await TryAsync(async () => _status = await Store.StatusAsync(etcd, stop)))
            _status = null;
        _missedStatuses = _status is { Leader: not 0 } ? 0 : _missedStatuses + 1;
    }

    private async Task<TimeSpan> SuperviseAsync(CancellationToken stop)
    {
        await TryAsync(() => Store.RefreshAsync(stop));
        await _divergence.CheckAsync(Store, Registry, _directory.Views, stop);
        var managers = (Registry?.Current.Managers ?? [])
            .Select(node => $"https://{HostPort.Format(node.Address, _options.EtcdPeerPort)}").ToHashSet();
        var isDiverged = _divergence.IsCertain || (_divergence.IsUnreadable(Store) && Registry is null && Others.Serve);
        await Store.SuperviseAsync(new MemberPlan(managers, isDiverged, IsTurn), stop);
        if (Registry is { } registry && IsWorking && !_divergence.IsSuspected)
            await MaintainRegistryAsync(registry, stop);
        return Store.Switch is null ? OpenRetry : SupervisePeriod;
    }

    private async Task MaintainRegistryAsync(ClusterRegistry registry, CancellationToken stop)
    {
        await TryAsync(() => Rollback.BreakTieAsync(registry, stop));
        await TryAsync(() => Admission.TakeLostNodesAsync(registry, stop));
        await TryAsync(() => Rollback.TryAsync(registry, [], stop));
        await TryAsync(() => registry.Reports.UpdateConflictsAsync(stop));
        await TryAsync(() => BeginTimelineAsync(registry));
        await AdvanceAuthorityAsync(registry);
    }

    /// <summary>For duties that are repeated every second, and fail while the store has no majority or is being replaced.</summary>
    private static async Task<bool> TryAsync(Func<Task> duty)
    {
        try
        {
            await duty();
            return true;
        }
        catch (Exception e) when (e is RegistryException or RegistryStoreException or ObjectDisposedException or IOException)
        {
            return false;
        }
    }

    private async Task BeginTimelineAsync(ClusterRegistry registry)
    {
        // An external etcd is read again after each interruption. Until the next write, agents then have no digest to show a rollback.
        var loadedAt = Store.IsExternal ? registry.Replica.LoadedAt : 0;
        if (_timelineLoadedAt == loadedAt || registry.IsStale)
            return;
        await registry.History.BeginTimelineAsync(_loops.Stopping);
        _timelineLoadedAt = loadedAt;
    }

    /// <summary>The managers before this one, by id, have restarted their members already.</summary>
    private bool IsTurn() => Registry is { } registry && registry.Current.Managers
        .Where(n => string.CompareOrdinal(n.Id, NodeId) < 0)
        .All(n => registry.Heartbeats.NodeTrusts().Any(t => t.Name == n.Name && t.Said?.Trust == _identity.Current.TrustHash));

    /// <summary>Goes on with the replacement of the CA when no node is waited for any more. Every manager does; the store lets
    /// one.</summary>
    private async Task AdvanceAuthorityAsync(ClusterRegistry registry)
    {
        if (Services?.Secrets is not { } secrets)
            return;
        try
        {
            var trust = _trust = await secrets.TrustAsync(_loops.Stopping);
            if (trust.Phase == AuthorityPhase.Stable || registry.HasDiverged()
                || AuthorityRotation.WaitsFor(trust.Phase, trust.Hash, trust.Signer, registry.Heartbeats.NodeTrusts()).Count > 0)
                return;
            await secrets.AdvanceAuthorityAsync(trust.Phase, _loops.Stopping);
            _events.Append("ca", trust.Phase == AuthorityPhase.Trusting ? "renewing" : "replaced", trust.Signer,
                trust.Phase == AuthorityPhase.Trusting
                    ? "every node trusts the new CA, which now signs certificates; the join tokens were replaced"
                    : "every node has a certificate from the new CA; the old CA is no longer trusted");
        }
        catch (RegistryException)
        {
            // Without a majority, or another manager was faster: looked at again in a second.
        }
    }

    private ManagerReport Report()
    {
        var since = Store.Switch?.SinceConfirmed ?? TimeSpan.MaxValue;
        return new ManagerReport
        {
            NodeId = NodeId,
            Address = _identity.Current.Membership.Address,
            Store = Store.Switch is null ? "none" : Store.Etcd is null ? "sqlite" : "etcd",
            ClusterId = Store.Switch?.Identity.ClusterId ?? "",
            Incarnation = Store.Switch?.Identity.Incarnation ?? 0,
            Revision = Registry?.Current.Revision ?? 0,
            MemberId = _status?.Header.MemberId ?? 0,
            LeaderId = _status?.Leader ?? 0,
            Learner = _status?.IsLearner ?? false,
            ConfirmedMsAgo = since == TimeSpan.MaxValue ? -1 : since.TotalMilliseconds,
            StoreBytes = _status?.DbSize ?? 0,
            StoreToken = Store.Record?.Token,
            Trouble = StoreProblem ?? string.Join("; ", _status?.Errors ?? []),
            Beats = Registry?.Heartbeats.OwnHeartbeats() ?? [],
        };
    }
}
