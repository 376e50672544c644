using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>What <c>peer ls</c>, status and doctor say of other data centres.</summary>
internal sealed class PeerFindings(NodeContext local, PeerProber prober)
{
    public List<PeerReport> Reports() =>
    [
        .. local.Follower.Current.Peers.Values.OrderBy(peer => peer.Name, StringComparer.Ordinal).Select(peer => new PeerReport(
            peer.Name, peer.Allow, [.. peer.Site.Exports.Select(export => export.Name)],
            peer.Site.Nodes.Where(_ => peer.NodeNumbers.ContainsKey(local.Membership.NodeId)).DistinctBy(node => node.Name)
                .ToDictionary(node => node.Name, node => PeerRoutes.Word(prober.Routes.To(peer, node))),
            peer.Silence, peer.ManagerAddresses(), MtuTo(peer), peer.Labels)),
    ];

    public IEnumerable<PartStatus> Parts(long revision) =>
        from peer in Reports()
        let trouble = Of(peer).FirstOrDefault()
        let isCutOff = !prober.Routes.HasTunnel
        select new PartStatus
        {
            Name = $"peer {peer.Name}",
            Revision = revision,
            Ok = trouble is null && !isCutOff,
            RemoteFault = trouble is not null && !isCutOff && (Lost(peer).Count == 0 || IsDown(local.Follower.Current, peer.Name)),
            LastError = isCutOff ? $"this node has no WireGuard; {EncryptionRules.WireGuardRemedy}"
                : peer.Silence is { Refused: true } ? $"{trouble!.Message}; {trouble.Remedy}" : trouble?.Message,
            Detail = $"exports {peer.Offers.Count} services; {peer.Ways.Count - Lost(peer).Count} of {peer.Ways.Count} nodes reachable" +
                (peer.Mtu is { } mtu ? $"; MTU {mtu}" : ""),
        };

    public IEnumerable<Finding> All()
    {
        var (snapshot, reports) = (local.Follower.Current, Reports());
        return OfPorts(snapshot).Concat(OfServices(snapshot, prober.Routes)).Concat(reports.SelectMany(Of))
            .Concat(OfMtus(snapshot, reports));
    }

    /// <summary>Imported and failover services without a healthy backend in a peer cluster.</summary>
    internal static IEnumerable<Finding> OfServices(Snapshot snapshot, IPeerRoutes routes) =>
        from service in snapshot.Services.Values
        where service.Peering is { Remotes.Count: > 0 }
        let all = snapshot.BackendsOf(service, routes).All
        from remote in service.Peering!.Remotes
        let backends = all.Where(backend => backend.Remote == remote && backend.IsCandidate).ToList()
        where !backends.Exists(backend => backend.IsHealthy)
        // 'nearest' also lists the peers that the service is exported to, which need not export it.
        where !service.Peering!.Nearest || PeeringRules.ExportOf(snapshot, remote) is not null
            || service.Peering.Remotes.All(other => PeeringRules.ExportOf(snapshot, other) is null)
        let isImport = service.Peering!.Imported
        where !isImport || remote is { Idle: not true, Unknown: false }
        select (isImport ? DoctorChecks.ServiceDown : DoctorChecks.PeerFailover).Found(service.Name,
            $"service {service.Name} {(isImport ? "is down" : "cannot fail over")}: " +
                $"service {remote.Export} of peer cluster {remote.Peer} " +
                (PeeringRules.ExportOf(snapshot, remote) is null ? (isImport ? "is no longer exported" : "is not exported to this cluster")
                    : backends.Count > 0 ? "has too few healthy backends (panic mode)" : "has no reachable backend"),
            null, $"check 'overlaynet peer ls', and run 'overlaynet doctor' in cluster {remote.Peer}");

    /// <summary>Ports of imported and failover services that the peer's export does not have.</summary>
    internal static IEnumerable<Finding> OfPorts(Snapshot snapshot) =>
        from service in snapshot.Services.Values
        from remote in service.Peering?.Remotes ?? []
        let export = PeeringRules.ExportOf(snapshot, remote)
        where export is not null
        let missing = ImportSettings.MissingPorts(service, export)
        where missing.Count > 0
        select DoctorChecks.PeerPorts.Found(service.Name,
            $"service {service.Name} cannot reach peer cluster {remote.Peer} on port " +
                $"{string.Join(", ", missing.Select(ImportSettings.SpecOf))}: {remote.Export} exports {string.Join(", ", export.Ports)}",
            null, "use the same target ports in both clusters, with 'overlaynet service update --port'");

    private static bool IsDown(Snapshot snapshot, string name) =>
        snapshot.PeerNamed(name) is { } peer && snapshot.HealthOf(HealthEntry.Peer, peer.Id)?.State == HealthState.Down;

    private int? MtuTo(Peer peer) =>
        local.Follower.Current.Nodes.GetValueOrDefault(local.Membership.NodeId) is { } self && peer.NodeNumbers.ContainsKey(self.Id)
            ? prober.Routes.MtuTo(peer, self.Address, self.UnderlayMtu)
            : null;

    /// <summary>IPv6 senders never go below 1280 bytes, and only TCP can be told to use less.</summary>
    private static IEnumerable<Finding> OfMtus(Snapshot snapshot, List<PeerReport> reports) =>
        from peer in reports
        let mtu = peer.Mtu
        where mtu < OverlayMtu.MinIPv6 && snapshot.Services.Values.Any(service => PeeringRules.Concerns(service, peer.Name)
            && snapshot.Networks[service.NetworkId].Subnet6 is not null
            && (service.Ports.Count == 0 || service.Ports.Any(port => port.Protocol == PortProtocol.Udp)))
        select DoctorChecks.PeerMtu.Found(peer.Name,
            $"the path MTU to peer cluster {peer.Name} leaves {mtu} bytes, less than the {OverlayMtu.MinIPv6} that IPv6 needs: " +
                "larger UDP datagrams over IPv6 are lost; TCP and IPv4 are not affected",
            null, "raise the MTU between the clusters to 1420 (1440 if the hosts use IPv6), or let IP fragments pass");

    private static IEnumerable<Finding> Of(PeerReport peer)
    {
        if (peer.Silence is { Refused: true } refusal)
            yield return DoctorChecks.PeerSilent.Found(peer.Name,
                "the peer cluster's managers answer, but the clusters do not trust each other: the peering was removed there, " +
                    "or one of them was restored or rolled back to before its current secret",
                refusal.Reason,
                "to end the peering, use 'overlaynet peer rm'; to keep it, use 'overlaynet peer token create' in the peer " +
                    $"cluster (with --renew if it lists this one) and 'overlaynet peer update --token TOKEN {peer.Name}' here, " +
                    "or restore a backup that has the current peering");
        else if (peer.Silence is { } silence)
            yield return DoctorChecks.PeerSilent.Found(peer.Name,
                "the peer cluster's managers have been unreachable since " +
                    $"{DateTimeOffset.FromUnixTimeMilliseconds(silence.SinceUnixMs):u}; imported services keep their last known backends",
                silence.Reason,
                "allow TCP to the API port between the managers of both clusters; if they have moved, use 'overlaynet peer " +
                    $"update --address HOST {peer.Name}'; if the peer cluster no longer exists: " +
                    $"overlaynet peer rm {peer.Name}");
        if (Lost(peer) is [_, ..] nodes)
            yield return DoctorChecks.PeerPath.Found(peer.Name,
                $"cannot reach {string.Join(", ", nodes)} in peer cluster {peer.Name}, so backends there get no connections", null,
                "allow the two WireGuard UDP ports (tunnel.port and tunnel.port + 1) between the clusters, " +
                    $"or add the label {Peer.GatewayLabel}=true to a node that both sides can reach");
    }

    private static List<string> Lost(PeerReport peer) =>
        [.. peer.Ways.Where(route => route.Value == PeerRoutes.Word(null)).Select(route => route.Key)];
}
