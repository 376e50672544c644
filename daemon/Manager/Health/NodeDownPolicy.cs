using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Health;

/// <summary>
/// Tells a dead host from a stopped daemon, among the nodes that send no heartbeats. Other nodes' probes of its containers decide. Where
/// there are none, this manager's probes of the host do. Pure.
/// </summary>
internal static class NodeDownPolicy
{
    // With thousands of nodes, many are silent when the manager is overloaded, and probing them all would overload it more.
    private const int MaxProbedHosts = 128;

    /// <summary>None if this manager misses the heartbeats of most nodes, because then its own path is more likely at fault.</summary>
    public static List<Node> HostsToProbe(HealthInput input)
    {
        var hosts = input.SilentNodes.Where(node => node is { State: not NodeState.Down, Unadmitted: false }
            && (node.State == NodeState.Ready || input.HasTimedOut(node))).ToList();
        return hosts.Count == 0 || input.LiveNodeCount * 2 < input.Snapshot.Nodes.Values.Count(node => node.State != NodeState.Down)
            ? []
            : [.. hosts.OrderBy(node => input.Silence(node.Id)).Take(MaxProbedHosts)];
    }

    /// <param name="unreachable">The ids of the nodes whose hosts do not answer this manager.</param>
    public static IEnumerable<(Node Node, string Reason)> Find(HealthInput input, List<Suspect> suspects, HashSet<string> unreachable)
    {
        // Peers probe a backend for as long as it is in service, so this also covers the nodes that only this manager cannot reach.
        var probedByPeers = suspects.Where(one => one.Peers.Asked > 0).Select(one => one.Backend.Endpoint.NodeId).ToHashSet();
        foreach (var node in input.SilentNodes.Where(node => node.State != NodeState.Down))
        {
            var containers = input.Snapshot.EndpointsOf(node).Where(one => one.Kind == EndpointKind.Container);
            if (input.SinceHeartbeat(node.Id) >= HealthInput.WithdrawAfter
                && containers.DefaultIfEmpty().All(one => one?.State == EndpointState.Unreachable))
                yield return (node, "the node sends no heartbeat, and no other node can reach any of its endpoints");
            else if (unreachable.Contains(node.Id) && !probedByPeers.Contains(node.Id))
                yield return (node, $"the node sends no heartbeat, and its host does not answer on TCP port {node.ApiPort}");
        }
    }
}
