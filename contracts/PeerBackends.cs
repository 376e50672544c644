namespace OverlayNet.Contracts;

/// <summary>What one node has measured about its routes to peer clusters.</summary>
public interface IPeerRoutes
{
    bool Reaches(Peer peer, PeerNode node);

    /// <summary>Lower for a nearer peer.</summary>
    uint DistanceTo(string peer) => 0;
}

/// <summary>The backends of an imported or failover service: the peers' nodes that offer it, each at the address of its export.</summary>
public static class PeerBackends
{
    public static string IdOf(Peer peer, PeerNode node) => $"{peer.Name}:{node.Id}";

    /// <summary>In order of preference.</summary>
    /// <param name="peers">Null: the caller cannot read them, so the backends have no addresses.</param>
    /// <param name="routes">Null: every node of a peer counts as reachable.</param>
    public static IEnumerable<Backend> Of(Service service, IEnumerable<Peer>? peers, IPeerRoutes? routes) =>
        service.Peering is not { } peering ? [] :
        from remote in peering.Remotes
        orderby remote.Panic, peering.Nearest ? routes?.DistanceTo(remote.Peer) : 0
        let peer = peers?.FirstOrDefault(peer => peer.Name == remote.Peer)
        let export = peer?.Site.Exports.FirstOrDefault(export => export.Name == remote.Export)
        let nodes = export is null ? null : peer.Site.Nodes.ToDictionary(node => node.Number)
        from server in remote.Servers
        let node = nodes?.GetValueOrDefault(server.Node)
        let id = node is null ? $"{remote.Peer}:{server.Node}" : IdOf(peer, node)
        select new Backend(new Endpoint
        {
            Id = id,
            Name = id,
            Kind = EndpointKind.External,
            NodeId = "",
            NetworkId = service.NetworkId,
            ServiceId = service.Id,
            Address4 = node is not null && export.Ip4 ? PeerAddress.Of(peer, ours: false, node.Number, export.Number).Ip4 : null,
            Address6 = node is not null && export.Ip6 ? PeerAddress.Of(peer, ours: false, node.Number, export.Number).Ip6 : null,
            Mac = "",
            Weight = server.Weight,
            MissingIpVersions = server.MissingIpVersion == 0 ? null
                : new Dictionary<string, int> { [service.Id] = server.MissingIpVersion },
            // A peer does not say why a node has weight 0.
            State = (node is null ? peers is not null : routes?.Reaches(peer, node) == false) ? EndpointState.Unreachable
                : server.Weight == 0 ? EndpointState.Draining
                : remote.Panic ? EndpointState.Unhealthy : EndpointState.Healthy,
        })
        {
            Origin = peering.Imported ? BackendOrigin.Import : BackendOrigin.Failover,
            Remote = remote,
            NodeName = $"{remote.Peer}:{node?.Name}",
        };
}
