using System.Buffers.Binary;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Overlay;
using OverlayNet.Vip;
using OverlayNet.Vip.Balancers;

namespace OverlayNet.Daemon.Planners;

/// <summary>
/// The data path between clusters. An exported service has a further VIP on each node where it runs, for that node's endpoints; for the
/// importer these VIPs are real servers. They and all sources are of a range that no subnet may have, so subnets never meet. Pure.
/// </summary>
internal static class PeerPlanner
{
    // 248.0.0.0/5, then 5 bits of the slot, 1 of the side, 10 of the node and 11 of the service or network.
    private const uint First = 0xf8000000;
    private const int SideLength = 11, FirstPort = 7400;

    /// <summary>VXLAN's port inside the tunnel: one for each peer, so that none can send into another's devices or into our own.</summary>
    public static int PortOf(Peer peer) => FirstPort + peer.Slot;

    public static IReadOnlyList<PeerLink> Links(Snapshot snapshot, NodeFacts node, Network network) => node.Tunnel is null ? [] :
    [
        .. PeerWays.PeersOf(snapshot, node.NodeId).Where(peer => peer.Numbers.ContainsKey(network.Id))
            .Select(peer => Link(snapshot, node, network, peer)),
    ];

    /// <summary>The further VIPs of an exported service on this node. They never lead on to another data centre.</summary>
    /// <param name="planned">The service with this cluster's own servers.</param>
    public static IEnumerable<VipService> Exports(Snapshot snapshot, string nodeId, Service service, VipService planned) =>
        from peer in PeerWays.PeersOf(snapshot, nodeId)
        where service.Peering!.ExportedTo.Contains(peer.Name) && peer.Numbers.ContainsKey(service.Id)
        select planned with
        {
            Id = $"{service.Id}@{peer.Name}",
            Addresses = Addresses(snapshot.Networks[service.NetworkId], At(peer, true, peer.NodeNumbers[nodeId], peer.Numbers[service.Id])),
            // The importer's balancer has translated the port already.
            Ports = [.. planned.Ports.Select(port => new VipPort(port.Protocol, port.Target, port.Target)).Distinct()],
            Balancer = BalancerNames.Nft,
            Scheduler = PathSelection.CountsConnections(planned.Scheduler) ? "wrr" : planned.Scheduler,
            RealServers = [.. planned.RealServers.Where(server => server.Local || server.External)],
        };

    /// <summary>Of the registry's service, also for one of <see cref="Exports"/>.</summary>
    public static string ServiceIdOf(VipService planned) => planned.Id.IndexOf('@') is > 0 and var end ? planned.Id[..end] : planned.Id;

    /// <summary>
    /// A service with the servers of its remotes that this node reaches. They have a weight only while nothing here serves; otherwise they
    /// stand by, so that connections made during a fail-over outlive it.
    /// </summary>
    public static VipService WithRemotes(Snapshot snapshot, Service service, VipService planned, PeerWays ways)
    {
        if (service.Peering is not { Remotes.Count: > 0 } peering)
            return planned;
        var remotes = peering.Remotes.OrderBy(remote => remote.Panic)
            .ThenBy(remote => peering.Nearest ? (uint)ways.ByDistance.IndexOf(remote.Peer) : 0)
            .Select(remote => (remote.Panic, Servers: Servers(snapshot, remote, ways))).ToList();
        var usesLocal = planned.RealServers.Any(server => server.Weight > 0);
        var chosen = usesLocal && !PanicMode.On(snapshot, service)
            ? null
            : remotes.Find(remote => !(remote.Panic && usesLocal) && remote.Servers.Exists(server => server.Weight > 0)).Servers;
        return planned with
        {
            ReachesOutside = true,
            RealServers =
            [
                .. planned.RealServers.Select(server => chosen is null ? server : server with { Weight = 0 }),
                .. remotes.SelectMany(remote => remote.Servers.Select(server =>
                    remote.Servers == chosen && server.Weight > 0 ? server : server with { Weight = 0, Standby = true })),
            ],
        };
    }

    /// <summary>Those of a remote service to whose nodes there is a way.</summary>
    public static List<RealServer> Servers(Snapshot snapshot, RemoteService remote, PeerWays ways) =>
        snapshot.PeerNamed(remote.Peer) is not { } peer || PeeringRules.ExportOf(snapshot, remote) is not { } export ? [] :
        [
            .. from server in remote.Servers
               join node in peer.Site.Nodes on server.Node equals node.Number
               where ways.To(peer, node) is not null
               let at = At(peer, false, node.Number, export.Number)
               select new RealServer
               {
                   EndpointId = $"{peer.Name}:{node.Id}",
                   Address4 = export.Ip4 ? Four(at) : null,
                   Address6 = export.Ip6 ? Six(at) : null,
                   Weight = server.Weight,
                   External = true,
               },
        ];

    private static PeerLink Link(Snapshot snapshot, NodeFacts self, Network network, Peer peer)
    {
        var exports = peer.Site.Exports.ToDictionary(export => export.Name);
        var imported = (
            from service in snapshot.ServicesOf(network)
            from remote in service.Peering?.Remotes ?? []
            where remote.Peer == peer.Name && exports.ContainsKey(remote.Export)
            from server in remote.Servers
            select (server.Node, Export: exports[remote.Export]))
            .ToLookup(entry => (entry.Node, entry.Export.Vni), entry => entry.Export.Number);
        var own = At(peer, true, peer.NodeNumbers[self.NodeId], peer.Numbers[network.Id]);
        return new PeerLink(peer.Slot, PortOf(peer), MacOf(own), Addresses(network, own), Range(true), Range(false),
        [
            .. from node in peer.Site.Nodes
               let vtep = TunnelAddresses.Of(peer.Id, node.Id, node.Tunnel.Active.Generation, self.Ways.To(peer, node) ?? 0)
               from theirs in node.Networks
               from number in imported[(node.Number, theirs.Vni)].Append(theirs.Number).Distinct().Order()
               from address in Addresses(network, At(peer, false, node.Number, number))
               select new PeerNeighbour(address, MacOf(At(peer, false, node.Number, theirs.Number)), vtep, theirs.Vni),
        ]);

        IPNetwork[] Range(bool ours) => [new(Four(At(peer, ours, 0, 0)), SideLength), new(Six(At(peer, ours, 0, 0)), 96 + SideLength)];
    }

    private static uint At(Peer peer, bool ours, int node, int number) =>
        First | (uint)((peer.Slot << 22) | ((ours == peer.Invited ? 0 : 1) << 21) | (node << 11) | number);

    private static List<IPAddress> Addresses(Network network, uint at) =>
        [.. new[] { network.Subnet4 is null ? null : Four(at), network.Subnet6 is null ? null : Six(at) }.OfType<IPAddress>()];

    private static IPAddress Four(uint at) => new(Six(at).GetAddressBytes().AsSpan(12));

    private static IPAddress Six(uint at)
    {
        var octets = ObjectNames.IngressNodes6.BaseAddress.GetAddressBytes();
        BinaryPrimitives.WriteUInt32BigEndian(octets.AsSpan(12), at);
        return new IPAddress(octets);
    }

    private static MacAddress MacOf(uint at) => new(ObjectNames.IngressMacs | at);
}
