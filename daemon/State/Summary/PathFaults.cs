using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>What is wrong with an overlay path, the mildest first.</summary>
internal enum PathFault
{
    Lossy,
    SmallPackets,
    Down,
}

/// <summary>
/// Finds the nodes that faulty overlay paths have in common. Each path between two live nodes is blamed on the end that has more faulty
/// paths, or on both if they have equally many. Pure.
/// </summary>
internal sealed class PathFaults
{
    private readonly ILookup<string, (string Other, PathFault Fault)> _ends;

    /// <param name="live">What each node with heartbeats observes. A path to any other node shows only that this one is down.</param>
    public PathFaults(IReadOnlyDictionary<string, NodeObservations?> live) => _ends = (
        from node in live
        from fault in FaultsOf(node.Value)
        let other = NodeObservations.NodeOfPath(fault.Path)
        where live.ContainsKey(other)
        from end in new[] { (Own: node.Key, Other: other), (Own: other, Other: node.Key) }
        group fault.Kind by end into pair
        select pair).ToLookup(pair => pair.Key.Own, pair => (pair.Key.Other, pair.Max()));

    /// <returns>The other ends of the paths that are blamed on this node.</returns>
    public List<(string Other, PathFault Fault)> BlamedOn(string nodeId) =>
        _ends[nodeId].Count() is var own and > 0 ? [.. _ends[nodeId].Where(end => _ends[end.Other].Count() <= own)] : [];

    private static IEnumerable<(string Path, PathFault Kind)> FaultsOf(NodeObservations? observed)
    {
        var small = observed?.SmallPacketPaths?.ToHashSet() ?? [];
        return (observed?.BrokenPaths ?? []).Select(path => (path, small.Contains(path) ? PathFault.SmallPackets : PathFault.Down))
            .Concat((observed?.LossyPaths ?? []).Select(path => (path, PathFault.Lossy)));
    }
}
