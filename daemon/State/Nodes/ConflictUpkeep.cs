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

    /// <summary>The namespaces of a node's disconnected containers that no longer exist; null: none.</summary>
    public static IReadOnlyList<string>? Ended(Node? node, Func<string, bool> exists) =>
        node?.Conflicts?.Select(one => one.Netns).OfType<string>().Where(netns => !exists(netns)).ToList() is [_, ..] ended ? ended : null;

    /// <summary>Drops the conflicts of containers that have ended, because another container may get the same namespace path.</summary>
    /// <returns>The same object if there are none.</returns>
    public static Node WithoutEnded(Node node, IReadOnlyList<string>? ended) =>
        ended is not null && node.Conflicts?.Where(one => !ended.Contains(one.Netns)).ToList() is { } kept
            && kept.Count < node.Conflicts.Count ? node with { Conflicts = kept } : node;

    /// <summary>
    /// Drops expired and resolved conflicts, and dates the others by the nodes' clock too if that is far ahead. A reverted virtual
    /// machine has the snapshot's time until that is corrected, and what it has listed would then seem to have expired.
    /// </summary>
    /// <param name="skewMs">How far the most advanced node's clock is ahead of this manager's.</param>
    public static void Plan(Draft draft, long skewMs)
    {
        var changed = 0;
        foreach (var node in draft.Snapshot.Nodes.Values.Where(node => node.Conflicts is [_, ..]))
        {
            var kept = node.Conflicts!
                .Where(one => one.Netns is null ? one.IsRecent(draft.NowUnixMs) : !IsReattached(draft.Snapshot, node, one))
                .Select(one => skewMs > MinSkewMs && one.NodeClockUnixMs is null && one.IsRecent(draft.NowUnixMs)
                    ? one with { NodeClockUnixMs = one.AtUnixMs + skewMs }
                    : one).ToList();
            if (!kept.SequenceEqual(node.Conflicts!) && changed++ < Draft.MaxChunk)
                draft.Put(node with { Conflicts = kept });
        }
    }
}
