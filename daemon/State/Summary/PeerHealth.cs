using OverlayNet.Contracts;
using static OverlayNet.Daemon.Registry.Assessment;

namespace OverlayNet.Daemon.Registry;

/// <summary>The health of a peer cluster, from the contact with its managers and the routes to its nodes. Pure.</summary>
internal static class PeerHealth
{
    public static Assessment Of(Snapshot snapshot, Peer peer, LiveNodes live)
    {
        var nodes = peer.Site.Nodes;
        if (nodes.Count > 0 && !nodes.Any(node => live.Reaches(peer, node)))
            return Down("none of its nodes is reachable", DoctorChecks.PeerPath);
        if (peer.Silence is { } silence)
        {
            var reason = silence.Refused ? "its managers and this cluster do not trust each other" : "its managers are unreachable";
            return nodes.Count > 0 && peer.NodeNumbers.Count > 0
                ? Degraded(reason, DoctorChecks.PeerSilent) : Down(reason, DoctorChecks.PeerSilent);
        }
        var cutOff = List(nodes.SelectMany(node => live.CutOffFrom(PeerBackends.IdOf(peer, node))).Distinct()
            .Select(id => snapshot.Nodes[id].Name));
        return cutOff.Length > 0
            ? Degraded($"{cutOff} cannot reach some of its nodes", DoctorChecks.PeerPath) : Ok("its managers and nodes answer");
    }
}
