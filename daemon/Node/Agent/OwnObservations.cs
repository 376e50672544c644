using OverlayNet.Contracts;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.FloatingVips;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Reachability;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Agent;

/// <summary>Reads this node's contribution to the health summary.</summary>
internal sealed class OwnObservations(
    NodeContext local, Reconciler reconciler, DataPlane plane, FloatingVipRunner runner, ReachabilityStore reachability,
    PeerProber prober)
{
    private const int MaxPaths = 200, MaxContainers = 100;

    /// <summary>A daemon that never finishes starting must not freeze the summary.</summary>
    private static readonly TimeSpan MaxStartTime = TimeSpan.FromSeconds(10);
    private long _firstReadAt;

    /// <summary>Names of the parts that <c>status</c> has shown as FAILED for a few seconds.</summary>
    public IReadOnlyList<string> FailedParts { get; set; } = [];

    public ContainerExits Exits { get; } = new(local.Time);

    public NodeObservations Read()
    {
        if (_firstReadAt == 0)
            _firstReadAt = local.Time.GetTimestamp();
        var uptime = local.Time.GetElapsedTime(_firstReadAt);
        var snapshot = local.Follower.Committed;
        var vips = snapshot.Vips.Values.Select(vip => (vip.Id, Instance: runner.Instance(vip.LeaseSet))).ToList();
        var table = reachability.Table;
        // Every heartbeat repeats these, also when half of a large cluster is down.
        var paths = table.BrokenPaths.OrderBy(path => snapshot.Nodes.GetValueOrDefault(path.Key.NodeId)?.State != NodeState.Ready)
            .ThenBy(path => path.Key.NodeId, StringComparer.Ordinal).Take(MaxPaths)
            .Select(path => (Name: NodeObservations.PathTo(path.Key.NodeId, path.Key.Encrypted), State: path.Value)).ToList();
        var exits = Exits.Read().OrderBy(exit => exit.Name, StringComparer.Ordinal).Take(MaxContainers)
            .ToLookup(exit => exit.IsFinishedJob);
        return new NodeObservations
        {
            Starting = uptime < MaxStartTime && (reconciler.AppliedRevision <= 0 || runner.Sources is null),
            FailedParts = Sorted(FailedParts.Union(from part in plane.Parts where !part.Ok select part.Name)),
            HeldVips = Sorted(from vip in vips where vip.Instance is { Holds: true } select vip.Id),
            HeardVips = Sorted(
                from vip in vips
                where vip.Instance is { Fenced: null, Holds: false } backup && backup.HearsHolder(BootClock.Now)
                select vip.Id),
            SilentVips = Sorted(
                from vip in vips
                where vip.Instance is { Fenced: not null, Holds: false } standby && standby.HasStoppedHearing(BootClock.Now)
                select vip.Id),
            UnansweredVips = Sorted(table.UnansweredVips),
            ContestedVips = Sorted(table.ContestedVips.Keys),
            BrokenPaths = Sorted(paths.Select(path => path.Name)),
            SmallPacketPaths = Sorted(from path in paths where path.State == PathState.SmallPackets select path.Name),
            LossyPaths = Sorted(table.LossyPaths.Take(MaxPaths).Select(path => NodeObservations.PathTo(path.NodeId, path.Encrypted))),
            RestartingContainers = Sorted(exits[false].SelectMany(exit => exit.ServiceIds, (exit, id) => $"{id} {exit.Name}")),
            FinishedJobs = Sorted(exits[true].SelectMany(exit => exit.ServiceIds).Distinct()),
            FailingBackends = Sorted(table.FailingExternals),
            UnreachablePeerNodes = Sorted(
                from peer in PeerRoutes.PeersOf(snapshot, local.Membership.NodeId)
                from node in peer.Site.Nodes
                where !prober.Routes.Reaches(peer, node)
                select PeerBackends.IdOf(peer, node)),
        };
    }

    private static List<string>? Sorted(IEnumerable<string> items) =>
        items.Order(StringComparer.Ordinal).ToList() is [_, ..] sorted ? sorted : null;
}
