using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Discovery;
using OverlayNet.Daemon.Federation;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;
using OverlayNet.Vip.Ingress;

namespace OverlayNet.Daemon.Managers;

/// <summary>What a node runs because it is a manager: the store, the registry over it, the listener's services, the talk with the
/// others.</summary>
internal sealed partial class ManagerPart : IAsyncDisposable
{
    private static readonly TimeSpan SupervisePeriod = TimeSpan.FromSeconds(1), StuckAfter = TimeSpan.FromSeconds(30);
    private readonly DaemonOptions _options;
    private readonly IdentityHolder _identity;
    private readonly IManagersNode _node;
    private readonly EventLog _events, _audit;
    private readonly TimeProvider _time;
    private readonly ILoggerFactory _loggers;
    private readonly HttpClient _http;
    private readonly LoopGroup _loops;
    private readonly TaskCompletionSource _ready = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly ManagerDirectory _directory;
    private readonly MemberDivergence _divergence;
    private readonly StoreHandover _handover;
    private ManagerApiServices? _services;
    private TrustState? _trust;
    private long _servedAt;
    private int _missedStatuses;
    private long? _timelineLoadedAt;
    private Registry.Store.Etcd.Wire.StatusResponse? _status;

    public ManagerPart(DaemonOptions options, IdentityHolder identity, IManagersNode node, ManagerDirectory directory, EventLog events,
        EventLog audit, TimeProvider time, ILoggerFactory loggers)
    {
        (_directory, _divergence, _servedAt) = (directory, new MemberDivergence(time), time.GetTimestamp());
        _options = options;
        _identity = identity;
        _node = node;
        _events = events;
        _audit = audit;
        _time = time;
        _loggers = loggers;
        _http = new HttpClient(ClusterTls.CreateHandler(() => identity.Current)) { Timeout = Timeout.InfiniteTimeSpan };
        Store = new ManagerStore(options, identity,
            (request, cancel) => node.JoinStoreAsync(request, _http, MajorityGeneration, cancel), time, loggers)
        {
            NewestElsewhere = NewestElsewhere,
            IsSuperseded = IsSuperseded,
            KnownManagers = directory.Managers,
        };
        _loops = new LoopGroup(time);
        Health = new HealthSharing(() => Snapshot, NodeId, _http, time, _loops.Stopping);
        Peers = new ManagerPeers(() => Snapshot, Report, (beats, relayed) => Registry?.Heartbeats.HeardElsewhere(beats, relayed), _http,
            time);
        Propagation = new Propagation(() => Peers.ExchangeSoon(_loops.Stopping), time);
        Rollback = new RollbackRepair(Store, Peers, time);
        Backups = new BackupSchedule(
            options, identity.Current.Membership.ClusterId, cancel => BackupAsync(null, cancel), time, loggers.CreateLogger<ManagerPart>());
        Compaction = new CompactionCheck(time);
        _handover = new StoreHandover(Store, () => Snapshot, () => StoreProblem is not null && OthersServe, time);
    }

    public ManagerStore Store { get; }

    public EventLog Events => _events;

    /// <summary>The CAs that this node trusts.</summary>
    public IReadOnlyList<X509Certificate2> Authorities => _identity.Current.Authorities;

    /// <inheritdoc cref="SummaryWriter.TimeoutOf"/>
    public TimeSpan HeartbeatTimeout => SummaryWriter.TimeoutOf(_options.HeartbeatInterval);

    public ManagerPeers Peers { get; }

    public Propagation Propagation { get; }

    public RollbackRepair Rollback { get; }

    public BackupSchedule Backups { get; }

    public CompactionCheck Compaction { get; }

    /// <summary>Why this manager's own store does not work, even if it uses the others' meanwhile; null: it works.</summary>
    public string? StoreProblem => Store.Trouble.Length > 0 ? Store.Trouble
        : Registry is null ? "the manager is still opening the cluster database"
        : Store.Etcd?.Client.DeniesWrites == true ? "etcd denies this manager's writes; its user needs readwrite permission on /overlaynet/"
        : NewerStore() is not null ? "another manager has newer cluster state"
        : Store.IsExternal ? IsWorking ? null : $"the external etcd does not answer: {Store.Etcd?.Client.Trouble}"
        : Store.Record is null ? null
        : Store.Process.Running is null ? $"etcd exited: {Store.Process.Log.ExitReason()}"
        : _missedStatuses > 2 ? _status is null ? "etcd does not answer" : "etcd has no contact with a majority of its members"
        : null;

    /// <summary>No manager that this one can reach has had a majority for much longer than an election takes.</summary>
    public bool IsStuck => !IsWorking && _time.GetElapsedTime(Volatile.Read(ref _servedAt)) > StuckAfter;

    /// <summary>Another manager serves this registry, or a newer one, with a majority.</summary>
    public bool OthersServe =>
        MajorityGeneration() is not null || Serving().Any(other => other.Incarnation >= (Store.Record?.Incarnation ?? 0));

    /// <summary>Passes health reports on to the other managers.</summary>
    public HealthSharing Health { get; }

    /// <summary>Null until the store is open.</summary>
    public ClusterRegistry? Registry { get; private set; }

    /// <summary>Null until the store is open.</summary>
    public ManagerApiServices? Services => Volatile.Read(ref _services);

    /// <summary>Completes when the registry is up.</summary>
    public Task Ready => _ready.Task;

    private string NodeId => _identity.Current.Membership.NodeId;

    private Snapshot Snapshot => Registry?.Current ?? _node.Current;

    /// <summary>Opens an embedded store before it returns; one of several managers comes up in the background, and the node serves its last
    /// snapshot meanwhile.</summary>
    /// <param name="embedded">An SQLite store that is open already.</param>
    public async Task StartAsync(SqliteStore? embedded)
    {
        if ((embedded is null && !Store.IsEmbedded) || !await TryOpenEmbeddedAsync(embedded))
        {
            _loops.StartJob("store", "opening the cluster database", async stop =>
            {
                if (Store.Switch is null)
                    await Store.OpenAsync(stop);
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
        _loops.Start(Peers.Watch(NodeId), Loop.Every("store supervision", SupervisePeriod, SuperviseAsync),
            Loop.Every("store health", SupervisePeriod, CheckStoreAsync));
    }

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
        var snapshot = Snapshot;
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
        var version = EtcdPreflightRoute.RequireAsync(node, _identity, cancel);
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
        if (Store.Switch?.Current is not SqliteStore sqlite)
            return;
        var all = await sqlite.RangeAsync("", cancel: cancel);
        if (ObjectSize.Problem(all.Items.Select(item => new Put(item.Key, item.Value))) is { } problem)
            throw Refuse.Conflict("too-large", "registry", null,
                $"a second manager moves the cluster state into etcd, and an object is too large for etcd: {problem}",
                "make that object smaller, or remove it");
        var self = _identity.Current.Membership;
        await new EtcdPreflight(_options, _time).RequireAsync(self.NodeName, self.HostAddress, cancel);
    }

    private async Task StopAsync()
    {
        await _loops.DisposeAsync();
        if (_services?.Health is { } health)
            await health.DisposeAsync();
        if (Registry is { } registry)
            await registry.DisposeAsync();
    }

    private async Task<bool> TryOpenEmbeddedAsync(SqliteStore? embedded)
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
            Logger = _loggers.CreateLogger<ClusterRegistry>(),
            Events = _events,
            NodeTimeout = _options.UnmanagedAfter,
            IsStoreShared = Store.IsExternal,
            IsRolledBack = Rollback.IsPending,
            IsSuperseded = IsSuperseded,
            IsRunningManager = id => id == NodeId || Peers.Reports.Any(report => report.NodeId == id),
        }, _loops.Stopping);
        await TryAsync(() => BeginTimelineAsync(Registry));
        var secrets = new ClusterSecrets(store, _time, _options.CertificateLife);
        if (IsWorking)
            await TryAsync(async () => _trust = await secrets.TrustAsync(_loops.Stopping));
        var logger = _loggers.CreateLogger<ManagerApiServices>();
        // A node behind NAT may not reach its own address.
        var hosts = new HostProber(
            async (node, stop) => node.Id == NodeId || await HostProber.AnswersAsync(node.Address, node.ApiPort, stop), _time);
        var health = new HealthController(Registry, hosts, _events, _time, _loggers);
        health.Start();
        var hold = new OfferHold(Registry, () => Registry.IsRolledBack, _time);
        var federation = new PeerFollower(Registry, secrets, hold, NodeId, _time);
        Volatile.Write(ref _services,
            new ManagerApiServices(Registry, secrets,
                new JoinService(Registry, secrets, _events, logger, CheckJoinAsync, needsEtcd: !Store.IsExternal))
            {
                Part = this,
                Removal = new ManagerRemoval(Store, Registry, NodeId, IsServing, _time),
                Audit = _audit,
                NoticeLostNode = Rollback.Notice,
                Health = health,
                Federation = federation,
                PassToPeer = federation.PassOnAsync,
                AdmitPeerChange = hold.AdmitChangeAsync,
                HealthViews = health,
                PeerRoutes = () => _node.PeerRoutes,
                Observe = _node.Observe,
                Flows = _node.ReadFlows,
                NewPortHolderFinder = () => _node.IsWitness ? null
                    : HostSockets.HolderFinder(NodeResolver.Reserved(_options.ResolverAddresses)),
                Time = _time,
                Logger = logger,
            });
        _loops.Start(
            new BackendNames(Registry, NodeId, _node.ResolveAsync, _events.Logger, _time).Loop,
            new SummaryWriter(Registry, NodeId, _options.HeartbeatInterval, _time).Loop,
            federation.Loop,
            new LostChanges(Store.Archive, new LostCopy(_options.State), _identity.Current.Membership, _time,
                _loggers.CreateLogger<ManagerPart>()).Watch(Registry),
            Backups.Watch(() => _trust, () => Registry.Current.Incarnation));
        _ready.TrySetResult();
    }

    /// <summary>Apart from the supervision, which a rebuild can hold up for a minute.</summary>
    private async Task CheckStoreAsync(CancellationToken stop)
    {
        if (Store.Switch?.Identity.Incarnation is { } own && NewerStore() is { } newer && newer.Incarnation > own)
            Rollback.Notice(own, newer);
        if (IsWorking || OthersServe)
            Volatile.Write(ref _servedAt, _time.GetTimestamp());
        if (Store.Record is not null)
            Supervisor.Guard("store health", "etcd's log", Store.Process.Tend);
        if (Store.Etcd is not { } etcd)
            return;
        if (Store.IsExternal)
            await TryAsync(() => Compaction.RunAsync(etcd, stop));
        else if (!await TryAsync(async () => _status = await etcd.Client.StatusAsync(new Uri(Store.Place.ClientUrl), stop)))
            _status = null;
        _missedStatuses = _status is { Leader: not 0 } ? 0 : _missedStatuses + 1;
    }

    private async Task SuperviseAsync(CancellationToken stop)
    {
        await TryAsync(() => Store.RefreshAsync(stop));
        await _divergence.CheckAsync(Store, Registry, _directory.Views, stop);
        var managers = (Registry?.Current.Managers ?? [])
            .Select(node => $"https://{HostPort.Format(node.Address, _options.EtcdPeerPort)}").ToHashSet();
        var isDiverged = _divergence.IsCertain || (_divergence.IsUnreadable(Store) && Registry is null && OthersServe);
        await Store.SuperviseAsync(managers, isDiverged, IsTurn, stop);
        if (Registry is not { } registry || !IsWorking || _divergence.IsSuspected)
            return;
        await TryAsync(() => Rollback.BreakTieAsync(registry, Serving(), stop));
        await TryAsync(() => Rollback.TakeLostNodesAsync(registry, stop));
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
            if (trust.Phase == AuthorityPhase.Stable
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

    /// <inheritdoc cref="ClusterRegistryOptions.IsSuperseded"/>
    private bool IsSuperseded() =>
        NewerStore() is not null || (Store.Switch is { } store && Rollback.NewerThan(store.Identity.Incarnation) is not null);

    /// <summary>The newest store that is served right now and supersedes the one in use; null: there is none.</summary>
    private ServingStore? NewerStore() => Store.IsExternal ? null : Serving()
        // While the member is rebuilt, the record already has the other store's token.
        .Where(other => other.Incarnation > Store.Switch?.Identity.Incarnation && (IsElsewhere(other) || Store.Record?.Incarnation == 0))
        .MaxBy(other => other.Incarnation);

    private bool IsElsewhere(ServingStore other) => other.Token is null || other.Token != Store.Record?.Token;

    /// <summary>The latest incarnation that a manager serves from another store than this manager's.</summary>
    private long NewestElsewhere() => Serving().Where(IsElsewhere).Select(other => other.Incarnation).DefaultIfEmpty().Max();

    /// <summary>
    /// What the other members of this manager's store serve, unless another store is newer. A diverged member may have begun a later
    /// generation by itself, and must still be rebuilt from them.
    /// </summary>
    private long? MajorityGeneration() => Serving().MaxBy(other => other.Incarnation) is { Token: not null } newest
        && newest.Token == Store.Record?.Token ? newest.Incarnation : null;

    private bool IsServing(string nodeId) => nodeId == NodeId
        ? IsWorking
        : Peers.Reports.Any(report => report.NodeId == nodeId && IsServing(report) && report.Revision > 0);

    private bool IsServing(ManagerReport report) =>
        report.Store == "etcd" && report.ClusterId == _identity.Current.Membership.ClusterId && report.ConfirmedMsAgo is >= 0 and < 3000;

    /// <summary>The stores that other managers serve with a majority.</summary>
    private IEnumerable<ServingStore> Serving() => Peers.Reports.Where(IsServing)
        .Select(r => new ServingStore(Snapshot.Nodes.GetValueOrDefault(r.NodeId)?.Name ?? r.NodeId, r.Incarnation, r.StoreToken))
        .Concat(_directory.Views.Where(view => view.Serving)
            .Select(view => new ServingStore(view.Node, view.Position.Incarnation, view.StoreToken)));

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
