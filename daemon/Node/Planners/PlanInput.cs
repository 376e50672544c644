using System.Collections.Immutable;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Planners;

/// <summary>The planners' only input. Comparing two inputs tells which parts of a plan can be taken over.</summary>
/// <param name="Snapshot">The committed registry, with this node's uncommitted changes on top.</param>
/// <param name="Now">Weights of endpoints that start slowly depend on it.</param>
public sealed record PlanInput(Snapshot Snapshot, NodeFacts Node, DateTimeOffset Now)
{
    /// <summary>Endpoints that are planned without, although the snapshot has them.</summary>
    public IReadOnlySet<string> Suppressed { get; init; } = ImmutableHashSet<string>.Empty;

    public UncommittedNetworks Uncommitted { get; init; } = UncommittedNetworks.None;

    public ReusedAddresses Reused { get; init; } = ReusedAddresses.None;

    /// <summary>By path, a key that all paths of one network namespace share. A path without an entry is its own key.</summary>
    public IReadOnlyDictionary<string, string> NamespaceKeys { get; init; } = ImmutableDictionary<string, string>.Empty;

    /// <summary>Whether the inputs differ at most in the registry, the suppressed endpoints and the time.</summary>
    public bool HasSameFacts(PlanInput before) => Node == before.Node && Uncommitted == before.Uncommitted && Reused == before.Reused;

    /// <summary>
    /// Whether the registry and the suppressed endpoints give the same plans. Uncommitted changes alter the endpoints without altering
    /// the revision.
    /// </summary>
    public bool HasSameObjects(PlanInput before) =>
        (Snapshot.Revision == before.Snapshot.Revision ? Snapshot.Endpoints == before.Snapshot.Endpoints
            : Snapshot.DiffersOnlyInUnplannedKinds(before.Snapshot))
        && Suppressed.SetEquals(before.Suppressed);

    /// <summary>Whether everything that a plan of the network depends on is the same as in the input before.</summary>
    public bool IsSame(PlanInput before, Network network)
    {
        if (!Snapshot.SharesNetwork(before.Snapshot, network.Id)
            || (Snapshot.VipHolders != before.Snapshot.VipHolders && Snapshot.EgressOf(network.Id) is [_, ..]))
            return false;
        return Suppressed.All(id => before.Suppressed.Contains(id) || !IsOn(network, id))
            && before.Suppressed.All(id => Suppressed.Contains(id) || !IsOn(network, id));
    }

    /// <summary>The same for a service. One that starts slowly depends on the time, too, and so is never the same.</summary>
    public bool IsSame(PlanInput before, Service service) =>
        service.SlowStartSeconds == 0 && Snapshot.SharesService(before.Snapshot, service)
        && (Suppressed.Count + before.Suppressed.Count == 0
            || Snapshot.EndpointsOf(service).All(endpoint => Suppressed.Contains(endpoint.Id) == before.Suppressed.Contains(endpoint.Id)));

    /// <summary>The endpoints of a network that differ from the input before, in their old and new versions.</summary>
    /// <returns>Null: a plan of the network may differ by more than endpoints.</returns>
    public IReadOnlyList<Endpoint>? ChangedEndpoints(PlanInput before, Network network) =>
        Snapshot.EndpointChangesSince(before.Snapshot) is not { } changes || DependsOnTime(network) ? null :
        [
            .. Suppressed.Except(before.Suppressed).Concat(before.Suppressed.Except(Suppressed))
                .Select(id => Snapshot.Endpoints.GetValueOrDefault(id)).OfType<Endpoint>()
                .Concat(changes.SelectMany(change => change.Versions)).Where(endpoint => endpoint.NetworkId == network.Id),
        ];

    /// <summary>Whether a plan of the network's services may differ by nothing but the time.</summary>
    public bool DependsOnTime(Network network) => Snapshot.OrderedServicesOf(network).Any(service => service.SlowStartSeconds > 0);

    /// <summary>A service's backends as this node finds them.</summary>
    public ServiceBackends BackendsOf(Service service) =>
        Node.Reachability.Apply(Snapshot, Snapshot.BackendsOf(service, Node.PeerRoutes, Suppressed));

    /// <summary>The containers that this node attaches, by the network's id, in the order of their own.</summary>
    public ILookup<string, Endpoint> Containers() => Snapshot.ContainersOn(Node.NodeId)
        .Where(endpoint => !Suppressed.Contains(endpoint.Id)).OrderBy(endpoint => endpoint.Id, StringComparer.Ordinal)
        .ToLookup(endpoint => endpoint.NetworkId);

    private bool IsOn(Network network, string endpointId) => Snapshot.Endpoints.GetValueOrDefault(endpointId)?.NetworkId == network.Id;
}
