using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// Finds the nodes that broken overlay paths have in common. Each path between two live nodes is blamed on the end that has more broken
/// paths, or on both if they have equally many. Pure.
/// </summary>
internal sealed class PathFaults
{
    private readonly ILookup<string, (string Other, bool PassesSmallPackets)> _ends;

    /// <param name="live">What each node with heartbeats observes. A path to any other node shows only that this one is down.</param>
    public PathFaults(IReadOnlyDictionary<string, NodeObservations?> live) => _ends = (
        from node in live
        let small = node.Value?.SmallPacketPaths?.ToHashSet() ?? []
        from path in node.Value?.BrokenPaths ?? []
        let other = NodeObservations.NodeOfPath(path)
        where live.ContainsKey(other)
        from end in new[] { (Own: node.Key, Other: other), (Own: other, Other: node.Key) }
        group small.Contains(path) by end into pair
        select (pair.Key, IsSmall: pair.All(isSmall => isSmall))).ToLookup(pair => pair.Key.Own, pair => (pair.Key.Other, pair.IsSmall));

    /// <returns>The other ends of the paths that are blamed on this node.</returns>
    public List<(string Other, bool PassesSmallPackets)> BlamedOn(string nodeId) =>
        _ends[nodeId].Count() is var own and > 0 ? [.. _ends[nodeId].Where(end => _ends[end.Other].Count() <= own)] : [];
}
