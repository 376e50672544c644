using System.Net;
using System.Net.Sockets;

namespace OverlayNet.Contracts;

/// <summary>Where a backend comes from.</summary>
public enum BackendOrigin
{
    Container,

    /// <summary>One address of an <see cref="ExternalBackend"/>.</summary>
    External,

    /// <summary>One node of the peer cluster that the service is imported from.</summary>
    Import,

    /// <summary>One node of a peer cluster that the service fails over to.</summary>
    Failover,
}

/// <summary>
/// A destination of a service's traffic, of any origin. It is a view of stored objects that is created on demand and copies nothing.
/// Whether it gets traffic also depends on the other backends: see <see cref="ServiceBackends"/>.
/// </summary>
/// <param name="further">Selects a further service of the container; null: its first service.</param>
public sealed class Backend(Endpoint endpoint, Node? node = null, FurtherService? further = null)
{
    /// <summary>Among <see cref="Node.Features"/>: the node keeps <see cref="Endpoint.MissingIpVersions"/> up to date.</summary>
    public const string FamiliesFeature = "address-families";

    /// <summary>The stored container, or a stand-in for other origins. Its id is what load balancers know the backend by.</summary>
    public Endpoint Endpoint => endpoint;

    /// <summary>Unique in the cluster: each service of a container has its own.</summary>
    public string Id => further is null ? endpoint.Id : $"{endpoint.Id}/{further.ServiceId}";
    public string Name => endpoint.Name;

    /// <summary>Null for a container without a service, which health checks and DNS also know.</summary>
    public string? ServiceId => further?.ServiceId ?? endpoint.ServiceId;
    public BackendOrigin Origin { get; init; } = endpoint.Kind == EndpointKind.External ? BackendOrigin.External : BackendOrigin.Container;

    /// <summary>The peer's service that it belongs to; null: it is this cluster's own.</summary>
    public RemoteService? Remote { get; init; }

    /// <summary>The node that runs the container; null for other origins.</summary>
    public Node? Node => node;

    /// <summary>Empty for an external backend.</summary>
    public string NodeName { get; init; } = node?.Name ?? endpoint.NodeId;
    public IPAddress? Address4 => endpoint.Address4;

    /// <summary>Null also for a dual-stack container on a node without IPv6.</summary>
    public IPAddress? Address6 => endpoint is { Address4: not null, Address6: not null } && node?.LacksIPv6() == true
        ? null
        : endpoint.Address6;
    public IEnumerable<IPAddress> Addresses => new[] { Address4, Address6 }.OfType<IPAddress>();

    /// <summary>The address for users that take only one, such as health checks. IPv4 is preferred.</summary>
    public IPAddress? Address => MissingIpVersion == 4 ? Address6 ?? Address4 : Address4 ?? Address6;

    /// <summary>4 or 6 if the container has an address of that version and listens only in the other; otherwise 0.</summary>
    public int MissingIpVersion => endpoint.MissingIpVersions is { } missing && node?.Features.Contains(FamiliesFeature) != false
        ? missing.GetValueOrDefault(ServiceId ?? "")
        : 0;

    /// <summary>The backend's own port; 0: it listens on the service's target ports.</summary>
    public int Port => endpoint.Port;

    /// <summary>The configured weight. For a peer's node, the sum of the effective weights of the backends there.</summary>
    public int Weight => further?.Weight ?? endpoint.Weight;

    /// <summary>What operators and the service's check decided. Draining and maintenance apply to all services of a container.</summary>
    public EndpointState StoredState =>
        further is null || endpoint.State is EndpointState.Draining or EndpointState.Maintenance ? endpoint.State : further.State;

    /// <summary>What the container's runtime reports; it applies to all services of the container.</summary>
    public RuntimeState Runtime { get; private init; } = RuntimeStates.Of(endpoint, node);

    /// <summary>How well one node reaches it; see <see cref="AsObserved"/>. In the registry's view, every backend is reached.</summary>
    public PathState Path { get; private init; }

    /// <summary>
    /// <see cref="StoredState"/> combined with <see cref="Runtime"/>, which can only take traffic away. A stopping or paused container is
    /// draining, so that its open connections go on.
    /// </summary>
    public EndpointState State => IsMisplaced ? EndpointState.Maintenance : ObservedState ?? Combine(StoredState, Runtime);
    public long StateSinceUnixMs => further?.State == StoredState ? further.StateSinceUnixMs : endpoint.StateSinceUnixMs;
    public int RampEighths => further?.RampEighths ?? endpoint.RampEighths;

    /// <summary>The state to report: on a drained node, a backend that passes its checks is draining.</summary>
    public EndpointState Health => IsPassing && IsNodeDrained ? EndpointState.Draining : State;

    /// <summary>Null: the service's health check applies.</summary>
    public HealthCheck? OwnCheck => further is null ? endpoint.Health : further.Health;

    /// <summary>An external backend's own checks, of which <see cref="OwnCheck"/> is the first.</summary>
    public IReadOnlyList<ExternalCheck> Checks { get; init; } = [];

    public IReadOnlyDictionary<string, string> Labels => further is null ? endpoint.Labels : field ??= endpoint.Labels
        .Where(label => !IsRegistrationLabel(label.Key)).Concat(further.Labels).GroupBy(label => label.Key)
        .ToDictionary(label => label.Key, label => label.Last().Value);

    public bool IsPassing => State is EndpointState.Healthy or EndpointState.Recovering;
    public bool IsFailing => State is EndpointState.Unhealthy or EndpointState.Unreachable;
    public bool IsHealthy => IsPassing && !IsNodeDrained;

    /// <summary>
    /// Only health checks keep traffic from it: it is not starting, stopping, paused, drained, in maintenance, at weight 0 or in a peer
    /// cluster that this node has no route to.
    /// </summary>
    public bool IsCandidate => Weight > 0 && !IsNodeDrained && (IsPassing || IsFailing)
        && Runtime is RuntimeState.Running or RuntimeState.Unhealthy && (Remote is null || State != EndpointState.Unreachable);

    /// <summary>An operator has taken it out of service: drained, in maintenance, at weight 0, misplaced or on a drained node.</summary>
    public bool IsDrained =>
        Weight == 0 || IsNodeDrained || IsMisplaced || StoredState is EndpointState.Draining or EndpointState.Maintenance;

    /// <summary>Its node is not among <see cref="Service.Nodes"/>. Only the backends of <see cref="ServiceBackends"/> know this.</summary>
    public bool IsMisplaced { get; private init; }

    /// <summary>Only its runtime's report that it is starting keeps traffic from it.</summary>
    public bool IsWarmingUp =>
        !IsDrained && State == EndpointState.Starting && StoredState is EndpointState.Healthy or EndpointState.Recovering;

    /// <summary>Its connections have no deadline, because its server is stopping or about to, and ends them itself.</summary>
    public bool KeepsConnections => !IsMisplaced && !IsNodeDrained && StoredState switch
    {
        EndpointState.Draining => endpoint.KeepsConnections,
        EndpointState.Maintenance => false,
        _ => Runtime == RuntimeState.Stopping,
    };

    private EndpointState? ObservedState { get; init; }

    private bool IsNodeDrained => node?.Availability == NodeAvailability.Drain;

    /// <summary>A container as a backend of each of its services, in order.</summary>
    public static IEnumerable<Backend> AllOf(Endpoint container, Node? node) =>
        [new(container, node), .. container.FurtherServices.Select(further => new Backend(container, node, further))];

    /// <inheritdoc cref="State"/>
    public static EndpointState Combine(EndpointState stored, RuntimeState runtime) => (stored, runtime) switch
    {
        (not (EndpointState.Healthy or EndpointState.Recovering or EndpointState.Unhealthy), _) or (_, RuntimeState.Running) => stored,
        (_, RuntimeState.Starting) => EndpointState.Starting,
        (_, RuntimeState.Unhealthy) => EndpointState.Unhealthy,
        _ => EndpointState.Draining,
    };

    /// <summary>The id of <see cref="Endpoint"/> within an <see cref="Id"/>.</summary>
    public static string EndpointIdOf(string id) => id.IndexOf('/') is > 0 and var end ? id[..end] : id;

    /// <summary>Whether a label belongs to the registration of one service, not to the whole container.</summary>
    public static bool IsRegistrationLabel(string key) => key.StartsWith("consul.", StringComparison.Ordinal);

    /// <summary>The backend as one node finds it.</summary>
    /// <param name="state">Replaces <see cref="State"/> while the registry cannot be updated; null: the registry counts.</param>
    public Backend AsObserved(PathState path, EndpointState? state) => (path, state) == (Path, ObservedState) ? this
        : new(endpoint, node, further)
        {
            Origin = Origin,
            Remote = Remote,
            NodeName = NodeName,
            Checks = Checks,
            IsMisplaced = IsMisplaced,
            Path = path,
            ObservedState = state,
            Runtime = state is null ? Runtime : RuntimeState.Running,
        };

    /// <summary>The backend with <see cref="IsMisplaced"/> set for its service.</summary>
    public Backend PlacedIn(Service service) => Origin != BackendOrigin.Container || service.Nodes?.Contains(NodeName) != false
        ? this
        : new(endpoint, node, further) { IsMisplaced = true };

    /// <summary>Whether it has an address of the family and listens there.</summary>
    public bool Serves(AddressFamily family) => family == AddressFamily.InterNetwork
        ? Address4 is not null && MissingIpVersion != 4
        : Address6 is not null && MissingIpVersion != 6;

    /// <summary>The port that receives the traffic for one of the service's target ports.</summary>
    public int PortFor(int target) => Port != 0 ? Port : target;
}
