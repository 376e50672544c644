using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>What <c>peer ls</c>, status and doctor say of other data centres.</summary>
internal static class PeerFindings
{
    public static List<PeerReport> Reports(NodeAgent agent) =>
    [
        .. agent.Follower.Current.Peers.Values.OrderBy(peer => peer.Name, StringComparer.Ordinal).Select(peer => new PeerReport(
            peer.Name, peer.Allow, [.. peer.Site.Exports.Select(export => export.Name)],
            peer.Site.Nodes.Where(_ => peer.NodeNumbers.ContainsKey(agent.Membership.NodeId)).DistinctBy(node => node.Name)
                .ToDictionary(node => node.Name, node => PeerWays.Word(agent.PeerProber.Ways.To(peer, node))),
            peer.Silence)),
    ];

    public static IEnumerable<PartStatus> Parts(NodeAgent agent, long revision) =>
        from peer in Reports(agent)
        let trouble = Of(peer).FirstOrDefault()
        select new PartStatus
        {
            Name = $"peer {peer.Name}",
            Revision = revision,
            Ok = trouble is null,
            LastError = peer.Silence is { Refused: true } ? $"{trouble!.Message}; {trouble.Remedy}" : trouble?.Message,
            Detail = $"exports {peer.Offers.Count} services; {peer.Ways.Count - Lost(peer).Count} of {peer.Ways.Count} nodes reachable",
        };

    public static IEnumerable<Finding> Of(NodeAgent agent) =>
        OfServices(agent.Follower.Current, agent.PeerProber.Ways).Concat(Reports(agent).SelectMany(Of));

    /// <summary>Imported and failover services without a healthy backend in a peer cluster.</summary>
    internal static IEnumerable<Finding> OfServices(Snapshot snapshot, IPeerRoutes routes) =>
        from service in snapshot.Services.Values
        where service.Peering is { Remotes.Count: > 0 }
        let all = snapshot.BackendsOf(service, routes).All
        from remote in service.Peering!.Remotes
        let backends = all.Where(backend => backend.Remote == remote && backend.IsCandidate).ToList()
        where !backends.Exists(backend => backend.IsHealthy)
        let isImport = service.Peering!.Imported
        select new Finding
        {
            Severity = isImport ? "error" : "warning",
            Check = isImport ? "service.down" : "peer.failover",
            Object = service.Name,
            Message = $"service {service.Name} {(isImport ? "is down" : "cannot fail over")}: " +
                $"service {remote.Export} of peer cluster {remote.Peer} " +
                (PeeringRules.ExportOf(snapshot, remote) is null ? "is no longer exported"
                    : backends.Count > 0 ? "has too few healthy backends (panic mode)" : "has no reachable backend"),
            Remedy = $"check 'overlaynet peer ls', and run 'overlaynet doctor' in cluster {remote.Peer}",
        };

    private static IEnumerable<Finding> Of(PeerReport peer)
    {
        if (peer.Silence is { Refused: true } refusal)
            yield return new Finding
            {
                Severity = "warning",
                Check = "peer.silent",
                Object = peer.Name,
                Message = "the peer cluster's managers answer, but the clusters do not trust each other: the peering was removed there, " +
                    "or one of them was restored or rolled back to before the peering, or to before CA rotations",
                Evidence = refusal.Reason,
                Remedy = "use 'overlaynet peer rm' on a manager of each cluster that lists the other; to peer them again, then use " +
                    "'overlaynet peer token create' in one and 'overlaynet peer add' in the other; after a restore or rollback, " +
                    "you can instead restore a backup that has the current peering",
            };
        else if (peer.Silence is { } silence)
            yield return new Finding
            {
                Severity = "warning",
                Check = "peer.silent",
                Object = peer.Name,
                Message = "the peer cluster's managers have been unreachable since " +
                    $"{DateTimeOffset.FromUnixTimeMilliseconds(silence.SinceUnixMs):u}; imported services keep their last known backends",
                Evidence = silence.Reason,
                Remedy = "allow TCP to the API port between the managers of both clusters; if the peer cluster no longer exists: " +
                    $"overlaynet peer rm {peer.Name}",
            };
        if (Lost(peer) is [_, ..] nodes)
            yield return new Finding
            {
                Severity = "error",
                Check = "peer.path",
                Object = peer.Name,
                Message = $"cannot reach {string.Join(", ", nodes)} in peer cluster {peer.Name}, so backends there get no connections",
                Remedy = "allow the two WireGuard UDP ports (tunnel.port and tunnel.port + 1) between the clusters, " +
                    $"or add the label {Peer.GatewayLabel}=true to a node that both sides can reach",
            };
    }

    private static List<string> Lost(PeerReport peer) =>
        [.. peer.Ways.Where(way => way.Value == PeerWays.Word(null)).Select(way => way.Key)];
}
