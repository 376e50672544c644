using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Shrinks and enlarges a node's address reserve at the node's request.</summary>
public sealed class ReserveRegistry(RegistryCore core)
{
    /// <returns>The node's reservations afterwards.</returns>
    public async Task<Written<List<Reservation>>> ChangeAsync(string nodeId, ReserveRequest request, CancellationToken cancel = default)
    {
        foreach (var ids in request.Release.Chunk(Draft.MaxChunk))
            await core.WriteAsync(draft => Release(draft, nodeId, ids), cancel);
        foreach (var size in request.Grow)
        {
            while ((await core.WriteAsync(draft => Grow(draft, nodeId, size), cancel)).Value)
            {
            }
        }
        var current = core.Current;
        return new([.. current.Reservations.Values.Where(one => one.NodeId == nodeId)], current.Revision);
    }

    private static bool Release(Draft draft, string nodeId, string[] ids)
    {
        foreach (var id in ids)
        {
            if (draft.Snapshot.Reservations.GetValueOrDefault(id) is { } reservation && reservation.NodeId == nodeId)
                draft.Unreserve(reservation);
        }
        return true;
    }

    /// <summary>Adds one missing address. Those of the node's own endpoint come first: the others are useless without them.</summary>
    /// <returns>Whether it added one.</returns>
    private static bool Grow(Draft draft, string nodeId, ReserveSize size)
    {
        if (!Reserves.IsEnabled(draft.Snapshot, nodeId) || !draft.Snapshot.Networks.TryGetValue(size.NetworkId, out var network))
            return false;
        var (own, reserved) = (draft.Snapshot.NodeEndpoint(nodeId, network.Id), Reserves.Of(draft.Snapshot, nodeId, network.Id));
        (bool V6, bool ForNode, int Count)[] wanted =
        [
            (false, true, own is null && network.Subnet4 is not null ? 1 : 0),
            (true, true, own is null && network.Subnet6 is not null ? 1 : 0),
            (false, false, size.Count4),
            (true, false, size.Count6),
        ];
        foreach (var (v6, forNode, count) in wanted)
        {
            if (reserved.Count(one => one.ForNode == forNode && Prefixes.Bits(one.Address) == 128 == v6) >= count)
                continue;
            if (!draft.ReserveNext(nodeId, network, v6, forNode))
                return false;
            if (own is not null)
                draft.GuardAlive(Kinds.Endpoint.Key(own.Id));
            draft.GuardAlive(Kinds.Network.Key(network.Id));
            draft.GuardUnchanged(Keys.NodeMembers(nodeId));
            draft.Mark(Keys.NodeMembers(nodeId), network.Id);
            return true;
        }
        return false;
    }
}
