using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Registry;

/// <summary>A manager's registry: one class for each kind of object, all writing through <see cref="RegistryCore"/>.</summary>
/// <remarks>
/// Every operation throws <see cref="RegistryException"/>; what was written is in <see cref="Current"/> when it returns.
/// A cancelled operation may still be committed.
/// </remarks>
public sealed class ClusterRegistry : IServedRegistry, IAsyncDisposable
{
    private readonly RegistryCore _core;
    private readonly NodeLiveness _liveness;
    private readonly LoopGroup _loops;

    private ClusterRegistry(RegistryReplica replica, ClusterRegistryOptions options)
    {
        _loops = new LoopGroup(options.Time);
        _core = new RegistryCore(replica, options);
        SummaryLag = new SummaryLag(_core.Time);
        var liveness = _liveness = new NodeLiveness(options.Time, options.NodeTimeout);
        Nodes = new(_core, liveness);
        Heartbeats = new(_core, liveness);
        Vips = new(_core, liveness.IsSilent);
        Endpoints = new(_core, (nodeId, seconds) => liveness.IsSilent(nodeId, seconds));
    }

    public NodeRegistry Nodes { get; }

    public NodeHeartbeats Heartbeats { get; }

    public EndpointRegistry Endpoints { get; }

    public ReserveRegistry Reserves => new(_core);

    public RegistrationRegistry Registrations => new(_core);

    public CatalogTokenRegistry CatalogTokens => new(_core);

    public NodeReports Reports => new(_core, Heartbeats, Peers);

    internal RegistryHistory History => new(_core);

    internal DivergenceRegistry Divergence => new(_core);

    public NetworkRegistry Networks => new(_core);

    public ServiceRegistry Services => new(_core);

    public ExternalBackendRegistry ExternalBackends => new(_core);

    public HealthRegistry Health => new(_core);

    internal SummaryLag SummaryLag { get; }

    public VipRegistry Vips { get; }

    public VipLeaseRegistry VipLeases => new(_core);

    public PeerRegistry Peers => new(_core, Services, _liveness);
    public DataCentreNames DataCentres => new(_core);
    internal ExportRelays Relays => new(_core);

    public Snapshot Current => Replica.Current;

    public string Dc => Replica.State.Cluster.Dc;

    public IRegistryStore Store => Replica.Store;

    /// <inheritdoc cref="RegistryReplica.IsStale"/>
    public bool IsStale => Replica.IsStale;

    /// <inheritdoc cref="ClusterRegistryOptions.IsRolledBack"/>
    public bool IsRolledBack => _core.Options.IsRolledBack(Current.Incarnation);

    public bool IsBeingReplaced => _core.Options.IsBeingReplaced();

    public long SeenRevision => Replica.Leases.Revision;

    internal TimeProvider Time => _core.Time;

    internal RegistryReplica Replica => _core.Replica;

    /// <summary>Reads the store and begins to follow it.</summary>
    /// <exception cref="RegistryStoreException">The store cannot be read.</exception>
    public static async Task<ClusterRegistry> StartAsync(
        IRegistryStore store, ClusterRegistryOptions options, CancellationToken cancel = default)
    {
        var registry = new ClusterRegistry(await RegistryReplica.LoadAsync(store, options, cancel), options);
        registry._loops.Start(Loop.Endless("registry", registry.Replica.FollowAsync), new RegistrySweeper(registry._core).Loop,
            registry.Heartbeats.Loop);
        return registry;
    }

    /// <inheritdoc cref="RegistryReplica.WaitForChangeAsync"/>
    public Task<Snapshot> WaitForChangeAsync(long afterRevision, CancellationToken cancel) =>
        Replica.WaitForChangeAsync(afterRevision, cancel);

    public Task<bool> ConfirmAsync(CancellationToken cancel) => Replica.ConfirmAsync(cancel);

    public bool HasDiverged(string? nodeId = null) => Divergence.Has(nodeId);

    public bool WasNodeRemoved(string nodeId) => Nodes.WasRemoved(nodeId);

    public async ValueTask DisposeAsync()
    {
        await _loops.DisposeAsync();
    }

    /// <summary>A copy whose changes stay in its own memory, to try several changes in a row. It needs no disposal.</summary>
    internal ClusterRegistry Copy() => new(Replica.Copy(), _core.Options with { Events = null });
}
