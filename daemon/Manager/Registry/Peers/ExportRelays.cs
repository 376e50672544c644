using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// A peer reaches an exported service's external backends through nodes that have an endpoint in its network. This gives a few nodes one
/// where too few have containers there, and removes it when it is no longer needed.
/// </summary>
internal sealed class ExportRelays(RegistryCore core)
{
    private const int MinRelays = 2;

    /// <summary>The ids of the networks that need relays.</summary>
    public HashSet<string> Networks() => [.. core.Current.Services.Values.Where(PeeringRules.NeedsRelays).Select(one => one.NetworkId)];

    /// <summary>Adds or removes one node's endpoint.</summary>
    /// <returns>False: the network has the right ones.</returns>
    public async Task<bool> StepAsync(string networkId, CancellationToken cancel) =>
        (await core.WriteAsync(draft => draft.Snapshot.Networks.TryGetValue(networkId, out var network) && Step(draft, network), cancel))
        .Value;

    private static bool Step(Draft draft, Network network)
    {
        var snapshot = draft.Snapshot;
        if (snapshot.EndpointsOf(network).CountBy(endpoint => endpoint.NodeId)
            .Any(node => node.Value == 1 && snapshot.Nodes.GetValueOrDefault(node.Key) is { Unadmitted: false }
                && EndpointPlans.RemoveNodeEndpointWithout(draft, network, node.Key, null)))
            return true;
        var isPresent = snapshot.DataNodes
            .Where(node => node is { State: NodeState.Ready, Unadmitted: false } && PeeringRules.IsRelay(snapshot, network, node))
            .OrderBy(node => node.Id, StringComparer.Ordinal).ToLookup(node => snapshot.NodeEndpoint(node.Id, network.Id) is not null);
        if (isPresent[true].Count() >= MinRelays || isPresent[false].FirstOrDefault() is not { } next)
            return false;
        draft.GuardAlive(Kinds.Network.Key(network.Id));
        draft.GuardAlive(Kinds.Node.Key(next.Id));
        EndpointPlans.EnsureNodeEndpoint(draft, network, next);
        draft.Mark(Keys.NodeMembers(next.Id), network.Id);
        return true;
    }
}
