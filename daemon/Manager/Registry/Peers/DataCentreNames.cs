using System.Text.Json;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Renames this cluster's own data centres.</summary>
public sealed class DataCentreNames(RegistryCore core)
{
    /// <summary>The name for joining nodes changes last, so the same request finishes a rename that was interrupted.</summary>
    /// <returns>The nodes that have the new name.</returns>
    public async Task<Written<List<Node>>> RenameAsync(DcRenameRequest request, string by, CancellationToken cancel)
    {
        var (from, name) = (request.From ?? core.Replica.State.Cluster.Dc, Names.Label("name", request.Name));
        if (from != core.Replica.State.Cluster.Dc && core.Current.Nodes.Values.All(node => node.Dc != from))
            throw Refuse.NotFound("data centre", from, "no node of this cluster is in it", "see the column DC of 'overlaynet node ls'");
        Written<bool> step;
        do
            step = await core.WriteAsync(draft => Step(draft, from, name), cancel);
        while (step.Value);
        core.Record("cluster", "rename-dc", name, by, step.Revision, $"renamed data centre {from} to {name}");
        return new([.. core.Current.Nodes.Values.Where(node => node.Dc == name).OrderBy(node => node.Name, StringComparer.Ordinal)],
            step.Revision);
    }

    /// <returns>False: nothing is left to change.</returns>
    private static bool Step(Draft draft, string from, string name)
    {
        if (from == name)
            return false;
        if (PeeringRules.IsReserved(name) || draft.Snapshot.PeerNamed(name) is not null)
            throw Refuse.Invalid("invalid-name", "name", name, "the name is reserved, or is the name of a peer", "choose another name");
        draft.GuardUnchanged(Keys.Peers);
        foreach (var node in draft.Snapshot.Nodes.Values.Where(node => node.Dc == from).Take(Draft.MaxChunk))
            draft.Put(node with { Dc = name });
        if (draft.IsEmpty && draft.State.Cluster.Dc == from)
        {
            draft.GuardUnchanged(Keys.Cluster);
            draft.Mark(Keys.Cluster, JsonSerializer.Serialize(draft.State.Cluster with { Dc = name }, RegistryJson.Default.ClusterRecord));
        }
        return !draft.IsEmpty;
    }
}
