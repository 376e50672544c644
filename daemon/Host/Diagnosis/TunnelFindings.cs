using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Registry;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>What status, doctor and metrics say of the tunnel.</summary>
internal sealed class TunnelFindings(NodeContext local, TunnelKeys? tunnelKeys, KeyRotation? keyRotation, PeerProber prober)
{
    public TunnelReport Report()
    {
        if (tunnelKeys is not { Current: var keys } own)
            return new TunnelReport(0, false, null, []);
        var (generation, now) = (keys.Active.Public.Generation, local.Time.GetUtcNow());
        var device = TunnelDevices.Read(ObjectNames.TunnelNetns(keys.NodeId))
            .GetValueOrDefault(ObjectNames.TunnelDevice(keys.NodeId, generation));
        var snapshot = local.Follower.Current;
        var nodes = snapshot.Nodes.Values.Select(node => (node.Name, node.Tunnel)).Concat(snapshot.Peers.Values
            .SelectMany(peer => peer.Site.Nodes, (peer, node) => (Name: peer.NameOf(node), Tunnel: (NodeTunnel?)node.Tunnel)));
        var peers =
            from peer in device?.Peers ?? []
            join node in nodes.DistinctBy(node => node.Name) on peer.PublicKey equals node.Tunnel?.Active.PublicKey
            select new TunnelPeerReport(node.Name, peer.PublicKey, $"{peer.Endpoint}", peer.HasSession(now),
                peer.HandshakeUnixSeconds == 0 ? null : now.ToUnixTimeSeconds() - peer.HandshakeUnixSeconds,
                peer.ReceivedBytes, peer.SentBytes);
        return new TunnelReport(generation, own.Userspace, keyRotation!.WaitsFor,
            [.. peers.OrderBy(peer => peer.Node, StringComparer.Ordinal)]);
    }

    /// <summary>Nothing while the tunnel is not in use.</summary>
    public IEnumerable<PartStatus> Part(long revision)
    {
        if (Report() is not { Peers.Count: > 0 } report)
            yield break;
        var silent = Silent(report).Select(peer => peer.Node).ToList();
        var indirect = report.Peers.Where(peer => !peer.Connected).Select(peer => peer.Node).Intersect(
            from peer in local.Follower.Current.Peers.Values
            from node in peer.Site.Nodes
            where prober.Routes.To(peer, node) > 0
            select peer.NameOf(node)).Count();
        yield return new PartStatus
        {
            Name = "tunnel",
            Revision = revision,
            Ok = silent.Count == 0,
            LastError = silent.Count == 0 ? null : $"no WireGuard handshake with {string.Join(", ", silent)}",
            Detail = $"{(report.Userspace ? "wireguard-go" : "WireGuard")}, key number {report.Generation}, " +
                $"{report.Peers.Count(peer => peer.Connected)} of {report.Peers.Count} peers connected" +
                (indirect == 0 ? "" : $", {indirect} reached through a gateway") +
                (report.Rotation is null ? "" : $"; key rotation is waiting for {report.Rotation}"),
        };
    }

    public IEnumerable<Finding> All()
    {
        var report = Report();
        if (tunnelKeys is null && local.Follower.Current.Networks.Values.FirstOrDefault(one => one.Encrypted) is { } network)
            yield return DoctorChecks.TunnelMissing.Found(network.Name,
                "WireGuard is not available on this node, so it cannot attach containers to this encrypted network or serve the " +
                    "network's published ports",
                null, EncryptionRules.WireGuardRemedy);
        if (tunnelKeys is null && local.Follower.Current.Peers.Values.MinBy(peer => peer.Name) is { } other)
            yield return DoctorChecks.TunnelMissing.Found(other.Name,
                "WireGuard is not available on this node, so it can neither use nor serve the services shared with this peer cluster",
                null, EncryptionRules.WireGuardRemedy);
        if (report is { Userspace: true, Peers.Count: > 0 })
            yield return DoctorChecks.TunnelUserspace.Found(local.Membership.NodeName,
                "encryption runs in user space (wireguard-go), which uses about 60 times the CPU of an unencrypted network",
                null, "use a kernel with WireGuard support");
        foreach (var peer in Silent(report))
            yield return DoctorChecks.TunnelPeerSilent.Found(peer.Node,
                $"no WireGuard handshake with {peer.Endpoint} (public key {peer.PublicKey}), " +
                    $"so encrypted networks cannot reach {peer.Node}",
                null, $"allow UDP to {peer.Endpoint}, and from {peer.Node} to port {tunnelKeys!.Current.Active.Public.Port} on this node");
    }

    /// <summary>This cluster's ready nodes. Another is a finding by itself, and a peer's node may be behind a gateway.</summary>
    public IEnumerable<TunnelPeerReport> Expected(TunnelReport report) =>
        report.Peers.Where(peer => local.Follower.Current.Find(Kinds.Node, peer.Node).Value?.State == NodeState.Ready);

    private IEnumerable<TunnelPeerReport> Silent(TunnelReport report) =>
        Expected(report).Where(peer => !peer.Connected);
}
