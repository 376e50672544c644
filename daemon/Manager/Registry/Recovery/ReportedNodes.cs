using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Plans what a restored registry takes from reported node records: what keeps traffic flowing, but no membership.</summary>
internal static class ReportedNodes
{
    public static Node Unadmitted(Node node) => node with
    {
        Unadmitted = true,
        Role = NodeRole.Worker,
        State = NodeState.Unmanaged,
        VipReports = null,
        Store = null,
        Conflicts = null,
    };

    /// <param name="isHeard">Whether a node is known to be running.</param>
    public static RestoreConflict? PlanMissing(Draft draft, Node node, Func<string, bool> isHeard)
    {
        if (draft.Snapshot.Nodes.ContainsKey(node.Id) || draft.State.WasRemoved(node.Id))
            return null;
        Names.Id("id", node.Id);
        Names.Label("name", node.Name);
        Names.Label("dc", node.Dc);
        NodeAddresses.CheckReachable(node.Address);
        if (node.Tunnel is { } tunnel)
            EncryptionRules.Check(tunnel);
        var earlier = EarlierSelf(draft, node);
        if (earlier is not null && draft.State.Waiting.Contains(earlier.Id) && !isHeard(earlier.Id))
            NodeRegistry.PlanNodeRemoval(draft, earlier.Id, earlier.Name, force: true, forGood: false);
        else
            NodeRegistry.PlanNode(draft, Unadmitted(node) with { Labels = NoLabels.Instance });
        return null;
    }

    /// <summary>Keeps a node reachable with its newer WireGuard key. Its own heartbeat overrides that.</summary>
    public static RestoreConflict? PlanKey(Draft draft, Node reported)
    {
        if (Expected(draft, reported.Id) is { } stored && NodeTunnel.Of(reported) is { } tunnel
            && tunnel.Active.Generation > (NodeTunnel.Of(stored)?.Active.Generation ?? 0))
        {
            EncryptionRules.Check(tunnel);
            draft.Put(stored with { Tunnel = tunnel, Features = [.. stored.Features.Union([NodeTunnel.Feature])] });
        }
        return null;
    }

    /// <summary>The same for a worker's newer address.</summary>
    public static RestoreConflict? PlanAddress(Draft draft, Node reported)
    {
        if (Expected(draft, reported.Id) is { Role: NodeRole.Worker } stored && !stored.Address.Equals(reported.Address))
        {
            NodeAddresses.CheckReachable(reported.Address);
            NodeRegistry.PlanNode(draft, stored with { Address = reported.Address });
        }
        return null;
    }

    /// <summary>A node that reports its own demotion does not get the CA key back.</summary>
    public static RestoreConflict? PlanDemotion(Draft draft, Node self)
    {
        if (draft.Snapshot.Nodes.TryGetValue(self.Id, out var stored) && self.WasDemotedSince(stored))
            NodeRegistry.PlanRole(draft, stored, NodeRole.Worker);
        return null;
    }

    /// <summary>Members report first: one that knows the node also knows its containers, and then nothing has to wait.</summary>
    public static RestoreConflict? PlanLost(Draft draft, Node node, Func<string, bool> isHeard)
    {
        var earlier = EarlierSelf(draft, node);
        if (draft.State.Waiting.Any(id => id != earlier?.Id && draft.Snapshot.Nodes.GetValueOrDefault(id) is { Unadmitted: false }))
            return null;
        PlanMissing(draft, node, isHeard);
        if (earlier is null && !draft.IsEmpty)
            draft.WaitFor(node.Id, knowsMore: true);
        return null;
    }

    /// <summary>A host that was removed and joined again has the name or address of a node that will never report.</summary>
    private static Node? EarlierSelf(Draft draft, Node node) =>
        draft.Snapshot.Nodes.Values.FirstOrDefault(one => one.Name == node.Name || one.Address.Equals(node.Address));

    private static Node? Expected(Draft draft, string nodeId) =>
        draft.State.Recovery.Expects(nodeId) ? draft.Snapshot.Nodes.GetValueOrDefault(nodeId) : null;
}
