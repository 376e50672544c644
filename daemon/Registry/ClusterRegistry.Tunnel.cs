using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

public sealed partial class ClusterRegistry
{
    /// <summary>Asks a node to replace the key that it uses now.</summary>
    public async Task<Written<Node>> RetireKeyAsync(string reference, string by = "local", CancellationToken cancel = default)
    {
        var id = Resolve.Node(Current, reference).Id;
        var written = await WriteAsync(
            draft => Change(draft, id, reference, node =>
            {
                EncryptionRules.RequireTunnels([node], "node", node.Name);
                return node with { RetiredKey = node.Tunnel!.Active.PublicKey };
            }), cancel);
        Record(Kinds.Node, "rotate", written.Value.Name, by, written.Revision,
            $"requested rotation of WireGuard key {written.Value.RetiredKey}");
        return written;
    }

    /// <inheritdoc cref="HeartbeatResponse.OnOldKey"/>
    private List<string>? NodesOnOldKey(Node node)
    {
        if (node.Tunnel is not { Standby: { } old } tunnel || old.Generation > tunnel.Active.Generation)
            return null;
        long revision;
        lock (_gate)
            revision = _state.Key(Keys.Node(node.Id)).Mod;
        return [.. Current.Nodes.Keys.Where(id => (_liveness.Last(id)?.AppliedRevision ?? 0) < revision)];
    }
}
