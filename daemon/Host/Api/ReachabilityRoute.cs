using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Api;

/// <summary>The broken overlay paths of all nodes, from the heartbeats that a manager keeps in memory.</summary>
internal static class ReachabilityRoute
{
    public static ApiRoute Manager { get; } = ClusterApi.Reachability.Answer(call =>
    {
        var snapshot = call.Current;
        return Rows(snapshot, call.Registry.Heartbeats.Live(snapshot, call.Part.HeartbeatTimeout));
    });

    /// <param name="live">Null: the manager cannot tell yet whose heartbeats arrive. A 503 would make workers change managers.</param>
    public static List<ReachabilityRow> Rows(Snapshot snapshot, LiveNodes? live)
    {
        var nodes = snapshot.DataNodes.OrderBy(node => node.Name, StringComparer.Ordinal).ToList();
        // A heartbeat may still name a node that has been removed, or a tunnel that no network uses any more.
        var paths = snapshot.Networks.Values.DistinctBy(network => network.Encrypted)
            .SelectMany(network => nodes.Select(node =>
                (NodeObservations.PathTo(node.Id, network), new BrokenPath(node.Name, network.Encrypted, PathState.Down))))
            .ToDictionary();
        return nodes.ConvertAll(node => live?.ObservedBy(node) is { Starting: false } observed
            ? new ReachabilityRow(node.Name, Reports: true, BrokenPaths(observed, paths))
            : new ReachabilityRow(node.Name, Reports: false, []));
    }

    private static List<BrokenPath> BrokenPaths(NodeObservations observed, Dictionary<string, BrokenPath> paths)
    {
        HashSet<string> small = [.. observed.SmallPacketPaths ?? []];
        return [.. (observed.BrokenPaths ?? []).Where(paths.ContainsKey)
            .Select(key => small.Contains(key) ? paths[key] with { State = PathState.SmallPackets } : paths[key])
            .OrderBy(path => path.Node, StringComparer.Ordinal).ThenBy(path => path.Encrypted)];
    }
}
