using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Planners;

/// <summary>What a plan is made from; says which of its networks another plan may take over as they are.</summary>
/// <param name="Suppressed">This node's endpoints that are known to be gone.</param>
public sealed record PlanBasis(Snapshot Snapshot, IReadOnlySet<string> Suppressed)
{
    /// <summary>
    /// Whether nothing that plans depend on has changed. A node's uncommitted changes alter the endpoints without altering the revision.
    /// </summary>
    public bool IsSame(Snapshot snapshot, IReadOnlySet<string> suppressed) =>
        (snapshot.Revision == Snapshot.Revision ? snapshot.Endpoints == Snapshot.Endpoints
            : snapshot.DiffersOnlyInUnplannedKinds(Snapshot))
        && suppressed.SetEquals(Suppressed);

    /// <summary>Whether everything that a plan of the network depends on is the same as in the basis before.</summary>
    public bool IsSame(PlanBasis before, Network network)
    {
        if (!Snapshot.SharesNetwork(before.Snapshot, network.Id))
            return false;
        return Suppressed.All(id => before.Suppressed.Contains(id) || !IsOn(network, id))
            && before.Suppressed.All(id => Suppressed.Contains(id) || !IsOn(network, id));
    }

    /// <summary>The same for a service. One that starts slowly depends on the time, too, and so is never the same.</summary>
    public bool IsSame(PlanBasis before, Service service) =>
        service.SlowStartSeconds == 0 && Snapshot.SharesService(before.Snapshot, service)
        && (Suppressed.Count + before.Suppressed.Count == 0
            || Snapshot.EndpointsOf(service).All(endpoint => Suppressed.Contains(endpoint.Id) == before.Suppressed.Contains(endpoint.Id)));

    /// <summary>The endpoints of a network that differ from the basis before, in their old and new versions.</summary>
    /// <returns>Null: a plan of the network may differ by more than endpoints.</returns>
    public IReadOnlyList<Endpoint>? ChangedEndpoints(PlanBasis before, Network network) =>
        Snapshot.EndpointChangesSince(before.Snapshot) is not { } changes || DependsOnTime(network) ? null :
        [
            .. Suppressed.Except(before.Suppressed).Concat(before.Suppressed.Except(Suppressed))
                .Select(id => Snapshot.Endpoints.GetValueOrDefault(id)).OfType<Endpoint>()
                .Concat(changes.SelectMany(change => change.Versions)).Where(endpoint => endpoint.NetworkId == network.Id),
        ];

    /// <summary>Whether a plan of the network's services may differ by nothing but the time.</summary>
    public bool DependsOnTime(Network network) => Snapshot.OrderedServicesOf(network).Any(service => service.SlowStartSeconds > 0);

    /// <summary>The containers that a node attaches, by the network's id, in the order of their own.</summary>
    public ILookup<string, Endpoint> ContainersOn(string nodeId) => Snapshot.ContainersOn(nodeId)
        .Where(endpoint => !Suppressed.Contains(endpoint.Id)).OrderBy(endpoint => endpoint.Id, StringComparer.Ordinal)
        .ToLookup(endpoint => endpoint.NetworkId);

    private bool IsOn(Network network, string endpointId) => Snapshot.Endpoints.GetValueOrDefault(endpointId)?.NetworkId == network.Id;
}
