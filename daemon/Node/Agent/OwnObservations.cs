using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Agent;

/// <summary>Reads this node's contribution to the health summary.</summary>
internal static class OwnObservations
{
    /// <summary>A daemon that never finishes starting must not freeze the summary.</summary>
    private static readonly TimeSpan MaxStartTime = TimeSpan.FromSeconds(10);

    public static NodeObservations Of(NodeAgent agent, TimeSpan uptime)
    {
        var snapshot = agent.Follower.Committed;
        var vips = snapshot.Vips.Values.Select(vip => (vip.Id, Instance: agent.FloatingVips.Instance(vip.LeaseSet))).ToList();
        return new NodeObservations
        {
            Starting = uptime < MaxStartTime && (agent.Reconciler.AppliedRevision <= 0 || agent.FloatingVips.Sources is null),
            FailedParts = Sorted(agent.FailedParts.Union(from part in agent.Plane.Parts where !part.Ok select part.Name)),
            HeldVips = Sorted(from vip in vips where vip.Instance is { Holds: true } select vip.Id),
            HeardVips = Sorted(
                from vip in vips
                where vip.Instance is { Fenced: null, Holds: false } backup && backup.HearsHolder(BootClock.Now)
                select vip.Id),
            SilentVips = Sorted(
                from vip in vips
                where vip.Instance is { Fenced: not null, Holds: false } standby && standby.HasStoppedHearing(BootClock.Now)
                select vip.Id),
            BrokenPaths = Sorted(agent.Health.Paths.Broken),
            FailingBackends = Sorted(
                from backend in snapshot.Externals
                where backend.IsPassing && agent.Health.Standing(backend.Id) is { Passing: false }
                select backend.Id),
            UnreachablePeerNodes = Sorted(
                from peer in PeerRoutes.PeersOf(snapshot, agent.Membership.NodeId)
                from node in peer.Site.Nodes
                where !agent.PeerProber.Routes.Reaches(peer, node)
                select PeerBackends.IdOf(peer, node)),
        };
    }

    private static List<string>? Sorted(IEnumerable<string> items) =>
        items.Order(StringComparer.Ordinal).ToList() is [_, ..] sorted ? sorted : null;
}
