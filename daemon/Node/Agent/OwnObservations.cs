using OverlayNet.Contracts;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.FloatingVips;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Planners;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Agent;

/// <summary>Reads this node's contribution to the health summary.</summary>
internal sealed class OwnObservations(
    NodeContext local, Reconciler reconciler, DataPlane plane, FloatingVipRunner runner, HealthAgent health, PeerProber prober)
{
    /// <summary>A daemon that never finishes starting must not freeze the summary.</summary>
    private static readonly TimeSpan MaxStartTime = TimeSpan.FromSeconds(10);
    private long _firstReadAt;

    /// <summary>Names of the parts that <c>status</c> has shown as FAILED for a few seconds.</summary>
    public IReadOnlyList<string> FailedParts { get; set; } = [];

    public NodeObservations Read()
    {
        if (_firstReadAt == 0)
            _firstReadAt = local.Time.GetTimestamp();
        var uptime = local.Time.GetElapsedTime(_firstReadAt);
        var snapshot = local.Follower.Committed;
        var vips = snapshot.Vips.Values.Select(vip => (vip.Id, Instance: runner.Instance(vip.LeaseSet))).ToList();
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
            BrokenPaths = Sorted(health.Paths.Broken),
            FailingBackends = Sorted(
                from backend in snapshot.Externals
                where backend.IsPassing && health.Standing(backend.Id) is { Passing: false }
                select backend.Id),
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
