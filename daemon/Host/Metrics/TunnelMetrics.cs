using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Diagnosis;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Metrics;

/// <summary>The metrics of WireGuard tunnels and peer clusters.</summary>
internal sealed class TunnelMetrics(NodeContext local, PeerProber prober, TunnelFindings tunnels, PeerFindings peerFindings)
{
    private static readonly string[] Routes = [PeerRoutes.Word(0), PeerRoutes.Word(1), PeerRoutes.Word(null)];

    public void Write(Exposition page)
    {
        OfTunnel(page, tunnels.Report());
        var (snapshot, peers) = (local.Follower.Current, peerFindings.Reports());
        page.Gauge("overlaynet_peer_up", "1 if this cluster's managers exchange state with those of a peer cluster",
            peers.Select(peer => new Sample(peer.Silence is null ? 1 : 0, ("peer", peer.Name))));
        page.Gauge("overlaynet_peer_nodes", "Nodes of a peer cluster, by this node's route to them",
            peers.SelectMany(_ => Routes, (peer, route) =>
                new Sample(peer.Ways.Values.Count(way => way == route), ("peer", peer.Name), ("route", route))));
        page.Gauge("overlaynet_peer_mtu_bytes", "Largest packet of a container that reaches a peer cluster from this node",
            peers.Where(peer => peer.Mtu is not null).Select(peer => new Sample(peer.Mtu!.Value, ("peer", peer.Name))));
        page.Gauge("overlaynet_service_failover", "1 if a service's new connections from this node go to the peer cluster",
            from service in snapshot.Services.Values
            where PeeringRules.FailoverOf(service) is not null
            let network = snapshot.Networks[service.NetworkId]
            where LocalNetworks.Builds(snapshot, local.Membership.NodeId, network)
            let active = snapshot.BackendsOf(service, prober.Routes).ActiveRemote?.Peer
            from remote in service.Peering!.Remotes
            select new Sample(remote.Peer == active ? 1 : 0, ("network", network.Name), ("service", service.Name), ("peer", remote.Peer)));
    }

    private void OfTunnel(Exposition page, TunnelReport tunnel)
    {
        page.Gauge("overlaynet_tunnel_key_generation", "Generation number of this node's WireGuard key; 0 if the node cannot encrypt",
            tunnel.Generation);
        page.Gauge("overlaynet_tunnel_up", "1 if this node has a WireGuard session with a ready node of its own cluster",
            tunnels.Expected(tunnel).Select(peer => new Sample(peer.Connected ? 1 : 0, ("node", peer.Node))));
        page.Gauge("overlaynet_tunnel_handshake_age_seconds",
            "Seconds since the last WireGuard handshake with a node; absent before the first handshake",
            ByNode(peer => peer.HandshakeAgeSeconds));
        page.Counter("overlaynet_tunnel_received_bytes_total", "Bytes received from a node over WireGuard with the current keys",
            ByNode(peer => peer.ReceivedBytes));
        page.Counter("overlaynet_tunnel_sent_bytes_total", "Bytes sent to a node over WireGuard with the current keys",
            ByNode(peer => peer.SentBytes));

        IEnumerable<Sample> ByNode(Func<TunnelPeerReport, long?> value) =>
            tunnel.Peers.Where(peer => value(peer) is not null).Select(peer => new Sample(value(peer)!.Value, ("node", peer.Node)));
    }
}
