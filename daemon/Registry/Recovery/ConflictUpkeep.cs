using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Keeps the listed conflicts visible for as long as they matter, and no longer.</summary>
internal static class ConflictUpkeep
{
    private const long MinSkewMs = TimeSpan.MillisecondsPerHour;

    /// <summary>Whether a disconnected container has been attached again.</summary>
    public static bool IsReattached(Snapshot registry, Node node, RestoreConflict conflict) => conflict.Netns is not null
        && registry.ContainersOn(node.Id)
            .Any(one => one.NetworkId == conflict.NetworkId && (one.Netns == conflict.Netns || one.Name == conflict.Object));

    /// <summary>
    /// Drops the conflicts of reattached containers, and dates the others by the nodes' clock too if that is far ahead. A reverted virtual
    /// machine has the snapshot's time until that is corrected, and what it has listed would then seem to have expired.
    /// </summary>
    /// <param name="skewMs">How far the most advanced node's clock is ahead of this manager's.</param>
    public static void Plan(Draft draft, long skewMs)
    {
        var changed = 0;
        foreach (var node in draft.Snapshot.Nodes.Values.Where(node => node.Conflicts is [_, ..]))
        {
            var kept = node.Conflicts!.Where(one => !IsReattached(draft.Snapshot, node, one))
                .Select(one => skewMs > MinSkewMs && one.NodeClockUnixMs is null && one.IsRecent(draft.NowUnixMs)
                    ? one with { NodeClockUnixMs = one.AtUnixMs + skewMs }
                    : one).ToList();
            if (!kept.SequenceEqual(node.Conflicts!) && changed++ < RegistryCore.MaxChunk)
                draft.Put(node with { Conflicts = kept });
        }
    }
}
