using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Net;
using System.Runtime.CompilerServices;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// The registry at one revision, in memory. Immutable: a change gives a new snapshot that shares what stayed the same,
/// so planners may keep and compare snapshots by reference.
/// </summary>
public sealed partial class Snapshot
{
    /// <summary>The least length of an id's beginning that refers to the object, as in Docker's short ids.</summary>
    private const int MinIdPrefix = 4;
    private const string UsualInterface = "eth0";

    private static readonly ConditionalWeakTable<ImmutableDictionary<string, Node>, IPAddress[]> NameServersByNodes = [];
    private static readonly ConditionalWeakTable<ImmutableDictionary<string, Node>, Node[]> ManagersByNodes = [];
    private static readonly ImmutableHashSet<string> NoIds = ImmutableHashSet<string>.Empty;

    // An ImmutableDictionary for each kind, at ObjectKind.Index.
    private readonly object[] _tables;
    private readonly SecondaryIndexes[] _indexes;
    private readonly ImmutableDictionary<NameKey, Ids> _byName;
    private readonly ImmutableDictionary<string, IReadOnlyList<Backend>> _externalServers;
    private readonly ImmutableDictionary<string, ImmutableHashSet<string>> _serviceEndpoints;
    private readonly ImmutableDictionary<string, ImmutableHashSet<string>> _networkEndpoints;
    private readonly ImmutableDictionary<string, ImmutableHashSet<string>> _networkServices;
    private readonly ImmutableDictionary<string, ImmutableHashSet<string>> _nodeEndpoints;
    private readonly ImmutableHashSet<string> _ailing;
    private readonly string? _historyName;

    // Both are made at first use, and shared by snapshots with the same services. The first is by network.
    private readonly ConcurrentDictionary<string, Service[]> _orderedServices;
    private readonly Lazy<Service[]> _watchedServices;

    private Snapshot(Builder from)
    {
        ClusterId = from.ClusterId;
        ClusterDomain = from.ClusterDomain;
        Incarnation = from.Incarnation;
        Revision = from.Revision;
        _historyName = from.HistoryName;
        _tables = from.Freeze();
        _indexes = from.FreezeIndexes();
        _byName = from.ByName.ToImmutable();
        _externalServers = from.ExternalServers.ToImmutable();
        _serviceEndpoints = from.ServiceEndpoints.ToImmutable();
        _networkEndpoints = from.NetworkEndpoints.ToImmutable();
        _networkServices = from.NetworkServices.ToImmutable();
        _nodeEndpoints = from.NodeEndpoints.ToImmutable();
        _ailing = from.Ailing.ToImmutable();
        var same = from.Origin?.Services == Services ? from.Origin : null;
        _orderedServices = same?._orderedServices ?? new(concurrencyLevel: 1, capacity: 1);
        _watchedServices = same?._watchedServices ?? Watched(Services);
        _history = from.Origin?._history.Then(from.ChangedEndpoints) ?? new History();
    }

    /// <summary>A registry without any object, at revision 0 of incarnation 0.</summary>
    public static Snapshot Empty { get; } = From(new RegistrySnapshot { ClusterId = "", ClusterDomain = "overlay.internal" });

    public string ClusterId { get; }

    public string ClusterDomain { get; }

    public long Incarnation { get; }

    public long Revision { get; }
    public RegistryPosition Position => new(Incarnation, Revision, _historyName);

    public ImmutableDictionary<string, Node> Nodes => All(Kinds.Node);

    /// <summary>In the order of their names.</summary>
    public IEnumerable<Node> Managers => ManagersByNodes.GetValue(Nodes,
        nodes => [.. nodes.Values.Where(node => node.Role == NodeRole.Manager).OrderBy(node => node.Name, StringComparer.Ordinal)]);

    /// <summary>The nodes that carry traffic: all but witnesses.</summary>
    public IEnumerable<Node> DataNodes => Nodes.Values.Where(node => !node.Witness);

    /// <summary>Those of all nodes. Each address allocation needs them, so they are kept until a node changes.</summary>
    internal IReadOnlyList<IPAddress> NameServers =>
        NameServersByNodes.GetValue(Nodes, nodes => [.. nodes.Values.SelectMany(node => node.NameServers).Distinct()]);

    public ImmutableDictionary<string, Network> Networks => All(Kinds.Network);

    public ImmutableDictionary<string, Service> Services => All(Kinds.Service);

    public ImmutableDictionary<string, Endpoint> Endpoints => All(Kinds.Endpoint);

    /// <summary>Floating VIPs by id.</summary>
    public ImmutableDictionary<string, FloatingVip> Vips => All(Kinds.Vip);

    /// <summary>By lease set; absent: never held.</summary>
    public ImmutableDictionary<string, VipHolder> VipHolders => All(Kinds.VipHolder);

    /// <summary>Other clusters by id.</summary>
    public ImmutableDictionary<string, Peer> Peers => All(Kinds.Peer);

    /// <summary>The addresses that nodes keep for stopped containers, by id.</summary>
    public ImmutableDictionary<string, Reservation> Reservations => All(Kinds.Reservation);

    /// <summary>The health summary, by <see cref="HealthRecord.Id"/>.</summary>
    public ImmutableDictionary<string, HealthRecord> Health => All(Kinds.Health);

    public ImmutableDictionary<string, Registration> Registrations => All(Kinds.Registration);

    /// <summary>By id, with those that are revoked.</summary>
    public ImmutableDictionary<string, CatalogToken> CatalogTokens => All(Kinds.CatalogToken);

    public IEnumerable<CatalogToken> ValidCatalogTokens => CatalogTokens.Values.Where(token => !token.Revoked);

    /// <summary>
    /// The services that loops look at every second: those with external backends, passive ejection or rules for disconnection.
    /// </summary>
    public IReadOnlyList<Service> WatchedServices => _watchedServices.Value;

    public HealthRecord? HealthOf(string kind, string objectId) => Health.GetValueOrDefault(HealthRecord.IdOf(kind, objectId));

    public Peer? PeerNamed(string name) => Peers.Values.FirstOrDefault(peer => peer.Name == name);

    /// <summary>The objects of a kind by id.</summary>
    public ImmutableDictionary<string, T> All<T>(ObjectKind<T> kind) where T : class =>
        (ImmutableDictionary<string, T>)_tables[kind.Index];

    /// <summary>The objects with exactly this name.</summary>
    /// <param name="networkId">For kinds whose names belong to a network.</param>
    public IEnumerable<T> Named<T>(ObjectKind<T> kind, string name, string networkId = "") where T : class =>
        _byName.GetValueOrDefault(new NameKey(kind, networkId, name)).All.Select(id => All(kind)[id]);

    internal SecondaryIndexes IndexesOf(ObjectKind kind) => _indexes[kind.Index];

    /// <param name="changes">Further objects; null: none.</param>
    public static Snapshot From(RegistrySnapshot contract, IReadOnlyList<RegistryChange>? changes = null)
    {
        var builder = new Builder
        {
            ClusterId = contract.ClusterId,
            ClusterDomain = contract.ClusterDomain,
            Incarnation = contract.Incarnation,
            Revision = contract.Revision,
            HistoryName = contract.History,
        };
        foreach (var kind in Kinds.All)
        {
            kind.CopyFrom(contract, builder);
            foreach (var change in changes ?? [])
                kind.Apply(change, builder);
        }
        return new Snapshot(builder);
    }

    /// <summary>Objects are ordered by id, so that equal registries give equal text.</summary>
    /// <param name="without">Kinds to leave out.</param>
    public RegistrySnapshot ToContract(params ObjectKind[] without) => Kinds.All.Except(without).Aggregate(
        new RegistrySnapshot
        {
            ClusterId = ClusterId,
            ClusterDomain = ClusterDomain,
            Incarnation = Incarnation,
            Revision = Revision,
            History = _historyName,
        },
        (contract, kind) => kind.CopyTo(contract, this));

    /// <summary>
    /// The registry after a message of the watch stream: a snapshot replaces everything, changes of a revision not newer than
    /// <see cref="Revision"/> are ignored, a heartbeat only moves the revision.
    /// </summary>
    /// <exception cref="InvalidOperationException">Changes of another incarnation: the watcher has to start from a snapshot.</exception>
    public Snapshot Apply(WatchMessage message)
    {
        if (message.Snapshot is not null)
            return From(message.Snapshot);
        if (message.Incarnation != Incarnation)
            throw new InvalidOperationException(
                $"the cached cluster state is of generation {Incarnation}, but the update is for generation {message.Incarnation}");
        if (message.Revision <= Revision)
            return this;
        var builder = new Builder(this) { Revision = message.Revision, HistoryName = message.History };
        foreach (var change in message.Changes ?? [])
        {
            foreach (var kind in Kinds.All)
                kind.Apply(change, builder);
        }
        return new Snapshot(builder);
    }

    /// <summary>The same revision with further endpoints, or other versions of some.</summary>
    /// <param name="without">Ids of endpoints to leave out.</param>
    public Snapshot With(IReadOnlyCollection<Endpoint> endpoints, IReadOnlyCollection<string>? without = null)
    {
        if (endpoints.Count == 0 && without is not { Count: > 0 })
            return this;
        var builder = new Builder(this) { Revision = Revision, HistoryName = _historyName };
        foreach (var id in without ?? [])
            builder.Delete(Kinds.Endpoint, id);
        foreach (var endpoint in endpoints)
            builder.Put(Kinds.Endpoint, endpoint);
        return new Snapshot(builder);
    }

    /// <summary>The same revision, with these in place of a node's registrations.</summary>
    public Snapshot WithRegistrations(string nodeId, IEnumerable<Registration> own)
    {
        var builder = new Builder(this) { Revision = Revision, HistoryName = _historyName };
        foreach (var stored in Registrations.Values.Where(one => one.NodeId == nodeId))
            builder.Delete(Kinds.Registration, stored.Id);
        foreach (var registration in own)
            builder.Put(Kinds.Registration, registration);
        return new Snapshot(builder);
    }

    /// <summary>A view of the registry for this node's own use.</summary>
    internal Snapshot Edited(long revision, Action<Builder> edit)
    {
        var builder = new Builder(this) { Revision = revision, HistoryName = _historyName };
        edit(builder);
        return new Snapshot(builder);
    }

    /// <summary>Letter case does not matter.</summary>
    public IEnumerable<Registration> RegistrationsNamed(string name) => Named(Kinds.Registration, name.ToLowerInvariant());

    /// <summary>Finds an object by id, name, or the beginning of an id.</summary>
    /// <param name="networkId">The network to look in; null: all, where equal names make the reference ambiguous.</param>
    public Lookup<T> Find<T>(ObjectKind<T> kind, string reference, string? networkId = null) where T : class
    {
        var objects = All(kind);
        bool IsInScope(T value) => networkId is null || kind.NetworkOf?.Invoke(value) == networkId;
        if (reference.Length == 0)
            return Lookup<T>.None;
        if (objects.TryGetValue(reference, out var exact) && IsInScope(exact))
            return Lookup<T>.Of([exact]);
        var name = reference.ToLowerInvariant();
        var scopes = kind.NetworkOf is null ? [""] : networkId is not null ? [networkId]
            : ReferenceEquals(kind, Kinds.Service) ? this.ServicesNamed(name).Select(one => one.NetworkId).Distinct() : Networks.Keys;
        var named = scopes.SelectMany(scope => _byName.GetValueOrDefault(new NameKey(kind, scope, name)).All).ToList();
        if (named.Count > 0)
            return Lookup<T>.Of([.. named.Order(StringComparer.Ordinal).Select(id => objects[id])]);
        if (reference.Length < MinIdPrefix)
            return Lookup<T>.None;
        var ids = this.IdIndexOf(kind)?.Overlapping(reference) ?? objects.Keys;
        return Lookup<T>.Of([.. ids.Where(id => id.StartsWith(reference, StringComparison.Ordinal)).Select(id => objects[id])
            .Where(IsInScope)]);
    }

    /// <summary>A service's backends. The time taken depends on their number, not on the size of the registry.</summary>
    /// <param name="suppressed">Ids of endpoints to leave out.</param>
    public ServiceBackends BackendsOf(Service service, IPeerRoutes? routes = null, IReadOnlySet<string>? suppressed = null) =>
        ServiceBackends.Of(service, EndpointsOf(service).Where(endpoint => suppressed?.Contains(endpoint.Id) != true).SelectMany(BackendsOf)
            .Where(backend => backend.ServiceId == service.Id).Concat(ExternalsOf(service.Id)), Peers.Values, routes);

    public IReadOnlyList<Backend> ExternalsOf(string serviceId) => _externalServers.GetValueOrDefault(serviceId, []);

    /// <inheritdoc cref="Backend.AllOf"/>
    public IEnumerable<Backend> BackendsOf(Endpoint endpoint) => Backend.AllOf(endpoint, Nodes.GetValueOrDefault(endpoint.NodeId));

    /// <summary>A node's containers, including those without a service, in no particular order.</summary>
    public IEnumerable<Backend> BackendsOn(string nodeId) =>
        Members(_nodeEndpoints, nodeId, Endpoints).Where(endpoint => endpoint.Kind == EndpointKind.Container).SelectMany(BackendsOf);

    /// <summary>The external backends of all services.</summary>
    public IEnumerable<Backend> Externals => _externalServers.Values.SelectMany(servers => servers);

    /// <summary>The backends of containers that are neither healthy nor starting for one of their services: usually a few.</summary>
    public IEnumerable<Backend> Ailing => _ailing.SelectMany(id => BackendsOf(Endpoints[id]));

    /// <summary>One of this cluster's own backends by <see cref="Backend.Id"/>; null: there is none.</summary>
    public Backend? FindBackend(string id) =>
        (Endpoints.GetValueOrDefault(Backend.EndpointIdOf(id)) is { } endpoint ? BackendsOf(endpoint)
            : ExternalsOf(ExternalServers.ServiceOf(id) ?? "")).FirstOrDefault(backend => backend.Id == id);

    /// <summary>The endpoints behind a service, in no particular order.</summary>
    public IEnumerable<Endpoint> EndpointsOf(Service service) => Members(_serviceEndpoints, service.Id, Endpoints);

    /// <summary>Container and node endpoints of a network, in no particular order.</summary>
    public IEnumerable<Endpoint> EndpointsOf(Network network) => Members(_networkEndpoints, network.Id, Endpoints);

    /// <summary>Container endpoints on a node and its own, in no particular order.</summary>
    public IEnumerable<Endpoint> EndpointsOf(Node node) => Members(_nodeEndpoints, node.Id, Endpoints);

    /// <summary>Endpoints by their exact name; a container and a node's own may have the same.</summary>
    public IEnumerable<Endpoint> EndpointsNamed(string name, Network network) => Named(Kinds.Endpoint, name, network.Id);

    /// <summary>In no particular order.</summary>
    public IEnumerable<Service> ServicesOf(Network network) =>
        _orderedServices.GetValueOrDefault(network.Id) ?? Members(_networkServices, network.Id, Services);

    /// <summary>In the order of their ids.</summary>
    public IReadOnlyList<Service> OrderedServicesOf(Network network) =>
        _orderedServices.GetOrAdd(network.Id, _ => [.. ServicesOf(network).OrderBy(service => service.Id, StringComparer.Ordinal)]);

    /// <summary>The id of a node's own endpoint on a network.</summary>
    public static string NodeEndpointId(string nodeId, string networkId) => $"node-{nodeId}-{networkId}";

    /// <summary>A node's own endpoint on a network, or null while it has none.</summary>
    public Endpoint? NodeEndpoint(string nodeId, string networkId) =>
        Endpoints.GetValueOrDefault(NodeEndpointId(nodeId, networkId));

    /// <summary>
    /// Whether this snapshot and the other have everything in common that concerns a network: itself, its services and endpoints, and
    /// all objects of other kinds. By reference, as snapshots share what stayed the same: false may also mean equal.
    /// </summary>
    public bool SharesNetwork(Snapshot other, string networkId) =>
        ClusterId == other.ClusterId
        && SharesAllExcept(other, Kinds.Service, Kinds.Endpoint, Kinds.VipHolder, Kinds.Reservation)
        && ReferenceEquals(_networkEndpoints.GetValueOrDefault(networkId, NoIds),
            other._networkEndpoints.GetValueOrDefault(networkId, NoIds))
        && ReferenceEquals(_networkServices.GetValueOrDefault(networkId, NoIds),
            other._networkServices.GetValueOrDefault(networkId, NoIds));

    /// <summary>The same for a service of this snapshot: itself, its real servers, and all nodes.</summary>
    public bool SharesService(Snapshot other, Service service) =>
        SharesAllExcept(other, Kinds.Service, Kinds.Endpoint, Kinds.VipHolder, Kinds.Vip, Kinds.Network, Kinds.Reservation)
        && (ReferenceEquals(Services, other.Services) || ReferenceEquals(service, other.Services.GetValueOrDefault(service.Id)))
        && ReferenceEquals(_serviceEndpoints.GetValueOrDefault(service.Id), other._serviceEndpoints.GetValueOrDefault(service.Id));

    /// <summary>Endpoints with a namespace on a node, in no particular order.</summary>
    public IEnumerable<Endpoint> ContainersOn(string nodeId) =>
        Members(_nodeEndpoints, nodeId, Endpoints).Where(endpoint => endpoint is { Kind: EndpointKind.Container, Netns.Length: > 0 });

    public bool DiffersOnlyInUnplannedKinds(Snapshot other) =>
        (Health != other.Health || Registrations != other.Registrations) && SharesAllExcept(other);

    // Exceptions rather than a list, so that a change of a kind that is added later causes a new plan.
    private bool SharesAllExcept(Snapshot other, params ReadOnlySpan<ObjectKind> except)
    {
        foreach (var kind in Kinds.All)
        {
            if (_tables[kind.Index] != other._tables[kind.Index] && kind != Kinds.Health && kind != Kinds.Registration
                && !except.Contains(kind))
                return false;
        }
        return true;
    }

    private static Lazy<Service[]> Watched(ImmutableDictionary<string, Service> services) => new(() =>
        [.. services.Values.Where(one => one.Backends.Count > 0 || one.Health is { EjectPercent: > 0 } || one.Disconnect is not null)]);

    private static IEnumerable<T> Members<T>(
        ImmutableDictionary<string, ImmutableHashSet<string>> index, string id, ImmutableDictionary<string, T> objects)
    {
        foreach (var member in index.GetValueOrDefault(id, NoIds))
            yield return objects[member];
    }

    /// <param name="Scope">Id of a network; "" for kinds whose names are the cluster's.</param>
    internal readonly record struct NameKey(string Kind, string Scope, string Name);

    /// <summary>The ids that have a name: nearly always one, so that a set for each of many names would only cost memory.</summary>
    internal readonly struct Ids
    {
        private readonly object? _oneOrSet;

        private Ids(object? oneOrSet) => _oneOrSet = oneOrSet;

        public bool IsEmpty => _oneOrSet is null;

        public IEnumerable<string> All => _oneOrSet switch
        {
            null => [],
            string one => [one],
            var set => (ImmutableHashSet<string>)set,
        };

        public Ids With(string id) => _oneOrSet switch
        {
            null => new Ids(id),
            string one when one == id => this,
            string one => new Ids(NoIds.Add(one).Add(id)),
            var set => new Ids(((ImmutableHashSet<string>)set).Add(id)),
        };

        public Ids Without(string id) => _oneOrSet switch
        {
            null => this,
            string one => one == id ? default : this,
            var set => ((ImmutableHashSet<string>)set).Remove(id) is { Count: > 1 } left
                ? new Ids(left)
                : new Ids(((ImmutableHashSet<string>)set).Remove(id).FirstOrDefault()),
        };
    }
}
