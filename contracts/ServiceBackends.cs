using System.Net.Sockets;
using OverlayNet.Vip.Health;

namespace OverlayNet.Contracts;

/// <summary>
/// All backends of a service, and the rule for which of them get new connections: the healthy ones of this cluster. If too few are
/// healthy, those of the first peer cluster that has any. If no peer has, the failing ones too (panic mode). Of these,
/// a node uses those that it reaches best, which are all of them if it reaches none.
/// </summary>
public sealed class ServiceBackends
{
    private const int FullEighths = 8, MinEighths = 2, MaxWeight = 65535;
    private static readonly AddressFamily[] Families = [AddressFamily.InterNetwork, AddressFamily.InterNetworkV6];

    private readonly PathState _bestPath;
    private readonly bool _servesStarting;

    private ServiceBackends(Service service, List<Backend> all)
    {
        (Service, All) = (service, all);
        var passing = all.Count(backend => backend is { Remote: null, IsCandidate: true, IsPassing: true });
        var failing = all.Count(backend => backend is { Remote: null, IsCandidate: true, IsFailing: true });
        // Consul has no panic mode, and a check that came from there may be all that tells a primary from a replica.
        var panic = Panic.On(passing, failing, service.Health?.PanicPercent ?? 0)
            && (service.Health?.PanicPercent > 0 || !service.Labels.ContainsKey(ConsulLabels.Service));
        // A peer in panic mode is no better than this cluster's own failing backends.
        if (panic || passing == 0)
            ActiveRemote = all.Find(backend => backend is { Remote: { } remote, IsCandidate: true } && !(panic && remote.Panic))?.Remote;
        InPanic = ActiveRemote?.Panic ?? panic;
        _servesStarting = service.ServeStarting && passing == 0 && !InPanic && ActiveRemote is null;
        if (all.Exists(backend => backend.Path != PathState.Up))
            _bestPath = all.Where(IsInRotation).Select(backend => backend.Path).DefaultIfEmpty().Min();
    }

    public Service Service { get; }

    /// <summary>Containers in no particular order, then external backends, then peers' nodes in order of preference.</summary>
    public IReadOnlyList<Backend> All { get; }

    /// <summary>The peer's service that gets the new connections; null: this cluster's own backends get them.</summary>
    public RemoteService? ActiveRemote { get; }

    /// <summary>Backends that fail their health checks get new connections.</summary>
    public bool InPanic { get; }

    /// <summary>The view without peers, for clients that bypass the service VIP (DNS, Consul) and for exports.</summary>
    public ServiceBackends Own => All is [.., { Remote: not null }]
        ? new(Service, [.. All.Where(one => one.Remote is null)]) { OnlyNodeId = OnlyNodeId, LocalGap = LocalGap }
        : this;

    /// <summary>The only node whose containers get new connections; null: any.</summary>
    private string? OnlyNodeId { get; init; }

    /// <summary>The family in which none of that node's containers listens, so that other backends are needed for it.</summary>
    private AddressFamily? LocalGap { get; init; }

    /// <summary>The families in which some eligible backend listens.</summary>
    public IReadOnlyList<AddressFamily> ServedFamilies => field ??= [.. Families.Where(family => Eligible.Any(one => one.Serves(family)))];

    public IEnumerable<Backend> Eligible => All.Where(IsEligible);

    /// <summary>How many backends lists and metrics show. Failover backends are another cluster's, and do not count.</summary>
    public int Total => Count(_ => true);
    public int Healthy => Count(backend => backend.IsHealthy);

    /// <summary>External backends whose host name has no address, and which are therefore missing from <see cref="All"/>.</summary>
    public IEnumerable<ExternalBackend> Unresolved => Service.Backends.Where(backend => backend.Servers.Count == 0);

    /// <param name="own">The service's containers and external backends.</param>
    public static ServiceBackends Of(Service service, IEnumerable<Backend> own, IEnumerable<Peer>? peers, IPeerRoutes? routes = null) =>
        new(service, [.. own.Select(backend => backend.PlacedIn(service)), .. PeerBackends.Of(service, peers, routes)]);

    /// <summary>For a snapshot without indexes: scans all endpoints.</summary>
    public static ServiceBackends Of(RegistrySnapshot snapshot, Service service) =>
        OfAll(snapshot with { Services = [service], Endpoints = [.. snapshot.Endpoints.Where(one => one.Serves(service.Id))] }).Single();

    /// <summary>For every service of the snapshot, in one pass over the endpoints.</summary>
    public static IEnumerable<ServiceBackends> OfAll(RegistrySnapshot snapshot)
    {
        var nodes = snapshot.Nodes.ToDictionary(node => node.Id);
        var containers = snapshot.Endpoints.SelectMany(endpoint => Backend.AllOf(endpoint, nodes.GetValueOrDefault(endpoint.NodeId)))
            .ToLookup(backend => backend.ServiceId);
        return snapshot.Services.Select(service => Of(service, containers[service.Id].Concat(ExternalServers.Of(service)), snapshot.Peers));
    }

    /// <summary>The view with each backend as one node finds it.</summary>
    /// <param name="observe">Gives null for a backend that no longer exists.</param>
    public ServiceBackends AsObserved(Func<Backend, Backend?> observe) => new(Service, [.. All.Select(observe).OfType<Backend>()]);

    /// <summary>The view in which only this node's containers get new connections, provided that this node has a usable one.</summary>
    public ServiceBackends PreferringNode(string nodeId)
    {
        var local = Eligible.Where(backend => backend is { Origin: BackendOrigin.Container, IsPassing: true, Weight: > 0 }
            && backend.Endpoint.NodeId == nodeId).ToList();
        return local.Count == 0 ? this : new(Service, [.. All])
        {
            OnlyNodeId = nodeId,
            LocalGap = ServedFamilies.Where(family => !local.Exists(one => one.Serves(family))).Cast<AddressFamily?>().FirstOrDefault(),
        };
    }

    /// <summary>
    /// The family in which a backend gets no connections, whatever its weight: it does not listen there and others do, or it is only
    /// needed for the other family.
    /// </summary>
    public AddressFamily? SkippedBy(Backend backend) =>
        LocalGap is { } gap && backend.Endpoint.NodeId != OnlyNodeId && backend.Serves(gap) ? Families.First(family => family != gap)
        : backend.MissingIpVersion == 0 ? null
        : ServedFamilies.Where(family => !backend.Serves(family)).Cast<AddressFamily?>().FirstOrDefault();

    /// <summary>The view of one node's clients.</summary>
    public ServiceBackends SeenFrom(string nodeId) => Service.PreferLocal ? PreferringNode(nodeId) : this;

    /// <summary>Whether the backend gets new connections.</summary>
    public bool IsEligible(Backend backend) => IsUsable(backend) && !IsOnOtherNode(backend);

    /// <summary>Whether the backend gets no new connections only because others are preferred. Its connections do not drain.</summary>
    public bool IsStandby(Backend backend) =>
        backend.Remote is not null ? !IsEligible(backend) : IsInRotation(backend) && !IsEligible(backend);

    /// <summary>Whether the backend gets no new connections only because this node reaches others better.</summary>
    public bool IsAvoided(Backend backend) => backend.Path > _bestPath && IsInRotation(backend);

    /// <summary>Whether the backend gets new connections only because of panic mode.</summary>
    public bool IsForced(Backend backend) => backend.IsFailing && IsEligible(backend);

    /// <summary>Whether load balancers list the backend. One that is not eligible stays at weight 0, to keep its connections.</summary>
    public bool IsListed(Backend backend) =>
        backend.State is not (EndpointState.Starting or EndpointState.Unreachable) || IsEligible(backend);

    /// <summary>
    /// How much of its weight the backend has, in eighths. Slow start raises it in whole steps, so that plans change only six times.
    /// </summary>
    public int EighthsOf(Backend backend, DateTimeOffset now) => !IsEligible(backend) ? 0 : backend.State switch
    {
        EndpointState.Healthy =>
            HealthMachine.Ramp(now.ToUnixTimeMilliseconds() - backend.StateSinceUnixMs, Service.SlowStartSeconds * 1000L),
        EndpointState.Recovering => Math.Max(backend.RampEighths, MinEighths),
        _ => FullEighths,
    };

    /// <summary>The effective weight that load balancers use, 0-65535. A peer has applied its own slow start already.</summary>
    public int WeightOf(Backend backend, DateTimeOffset now) =>
        backend.Remote is not null && IsEligible(backend) ? backend.Weight : Math.Min(backend.Weight * EighthsOf(backend, now), MaxWeight);

    public ServiceStatus ToStatus(Network? network) => new()
    {
        Name = Service.Name,
        Network = network?.Name ?? Service.NetworkId,
        Vip = Service.EndpointMode == EndpointMode.Dnsrr ? "dnsrr"
            : string.Join(", ", new[] { Service.Vip4, Service.Vip6 }.Where(vip => vip is not null)),
        Healthy = Healthy,
        Failing = Count(backend => backend.IsFailing),
        Total = Total,
        InService = Count(backend => backend is { IsCandidate: true, IsPassing: true }),
    };

    private bool IsUsable(Backend backend) => backend.Path <= _bestPath && IsInRotation(backend);

    private bool IsInRotation(Backend backend) => _servesStarting
        ? backend.IsWarmingUp
        : backend.IsCandidate && ReferenceEquals(backend.Remote, ActiveRemote) && (backend.IsPassing || InPanic);

    private bool IsOnOtherNode(Backend backend) =>
        OnlyNodeId is not null && (backend.Origin == BackendOrigin.Container || Service.PreferLocal)
        && backend.Endpoint.NodeId != OnlyNodeId && !(LocalGap is { } gap && backend.Serves(gap));

    private int Count(Func<Backend, bool> which) => All.Count(backend => backend.Origin != BackendOrigin.Failover && which(backend));
}
