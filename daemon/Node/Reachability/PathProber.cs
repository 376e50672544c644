using System.Collections.Immutable;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Reachability;

/// <summary>
/// Keeps <see cref="ReachabilityTable.BrokenPaths"/> current. A backend is checked by its own node, and heartbeats use the underlay, so
/// neither shows a blocked tunnel.
/// </summary>
internal sealed class PathProber(IClusterView cluster, ReachabilityStore store, EventLogger events, TimeProvider time)
{
    /// <summary>Two probes on two paths to each of 100 nodes.</summary>
    public const int MaxProbes = 400;

    private readonly ProbeSchedule<PathProbe> _schedule = new(MaxProbes);
    private (Snapshot? Of, Dictionary<NodePath, PathTarget> Targets) _paths = (null, []);
    private volatile HashSet<NodePath> _answering = [];

    public Loop Loop => new("overlay paths", ProbeCycle.Period, ProbeAsync) { IsFixedRate = true };

    public static List<WantedProbe<PathProbe>> Wanted(Dictionary<NodePath, PathTarget> targets, ReachabilityTable table) =>
    [
        .. from path in targets
           from isFullSize in (bool[])[false, true]
           let isDown = table.BrokenPaths.GetValueOrDefault(path.Key) >= (isFullSize ? PathState.SmallPackets : PathState.Down)
           select new WantedProbe<PathProbe>(
               new(path.Key, isFullSize), isDown ? ProbeHistory.Down : ProbeHistory.Up, path.Value.CarriesTraffic),
    ];

    /// <summary>Whether the path has answered its latest probes. One that is not broken may be about to be.</summary>
    public bool IsAnswering(NodePath path) => _answering.Contains(path);

    private async Task ProbeAsync(CancellationToken stop)
    {
        if (!cluster.Synced)
            return;
        // Other nodes have no route back to an address that is not committed yet.
        if (cluster.Committed is var snapshot && snapshot != _paths.Of)
            _paths = (snapshot, OverlayPaths.Of(snapshot, cluster.NodeId));
        var probes = _schedule.NextCycle(Wanted(_paths.Targets, store.Table));
        using var sender = new PathProbeSender(_paths.Targets);
        await ProbeCycle.RunAsync(_schedule, probes, sender, Publish, time, stop);
    }

    private void Publish()
    {
        var (before, snapshot) = (store.Table.BrokenPaths, _paths.Of!);
        _answering = [.. _paths.Targets.Keys.Where(path => _schedule[new(path, false)].IsAnswering)];
        var states = _paths.Targets.Keys.ToDictionary(path => path, path => StateOf(path, before.GetValueOrDefault(path)));
        store.Update(table => table with
        {
            BrokenPaths = states.Where(path => path.Value != PathState.Up).ToImmutableDictionary(),
            LossyPaths = [.. states.Keys.Where(path =>
                ProbeHistory.IsLossy(_schedule[new(path, false)], _schedule[new(path, true)], table.LossyPaths.Contains(path)))],
        });
        foreach (var (path, state) in states.Where(path => path.Value != before.GetValueOrDefault(path.Key)))
        {
            events(Kinds.Node, state == PathState.Up ? "path-up" : "path-down", snapshot.Nodes[path.NodeId].Name,
                $"the {(path.Encrypted ? "encrypted " : "")}overlay path from this node " + state switch
                {
                    PathState.Up => "works again",
                    PathState.SmallPackets => "loses full-size packets, so other nodes' backends are preferred",
                    _ => "does not work, so other nodes' backends are preferred",
                }, snapshot.Revision);
        }
    }

    /// <summary>The two probes of a path that fails or returns may settle a round apart, which is no MTU fault.</summary>
    private PathState StateOf(NodePath path, PathState before) => (_schedule[new(path, false)], _schedule[new(path, true)]) switch
    {
        ({ IsUp: false }, _) => PathState.Down,
        (_, { IsUp: true }) => PathState.Up,
        ({ IsUnsettled: false }, { IsUnsettled: false }) => PathState.SmallPackets,
        _ => before,
    };
}
