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
    private const int SideLength = 11, FirstPort = 7400;

    /// <summary>VXLAN's port inside the tunnel: one for each peer, so that none can send into another's devices or into our own.</summary>
    public static int PortOf(Peer peer) => FirstPort + peer.Slot;

    public static IReadOnlyList<PeerLink> Links(Snapshot snapshot, NodeFacts node, Network network) => node.Tunnel is null ? [] :
    [
        .. PeerRoutes.PeersOf(snapshot, node.NodeId).Where(peer => peer.Numbers.ContainsKey(network.Id))
            .Select(peer => Link(snapshot, node, network, peer)),
    ];

    /// <summary>The further VIPs of an exported service on this node. They never lead on to another data centre.</summary>
    /// <param name="planned">The service with this cluster's own servers.</param>
    public static IEnumerable<VipService> Exports(Snapshot snapshot, string nodeId, Service service, VipService planned) =>
        from peer in PeerRoutes.PeersOf(snapshot, nodeId)
        where service.Peering!.ExportedTo.Contains(peer.Name) && peer.Numbers.ContainsKey(service.Id)
        select planned with
        {
            Id = $"{service.Id}@{peer.Name}",
            Addresses = Addresses(snapshot.Networks[service.NetworkId],
                PeerAddress.Of(peer, true, peer.NodeNumbers[nodeId], peer.Numbers[service.Id])),
            // The importer's balancer has translated the port already.
            Ports = [.. planned.Ports.Select(port => new VipPort(port.Protocol, port.Target, port.Target)).Distinct()],
            AllPorts = false,
            Balancer = BalancerNames.Nft,
            Scheduler = PathSelection.CountsConnections(planned.Scheduler) ? "wrr" : planned.Scheduler,
            RealServers = [.. planned.RealServers.Where(server => server.Local || server.External)],
        };

    /// <summary>Of the registry's service, also for one of <see cref="Exports"/>.</summary>
    public static string ServiceIdOf(VipService planned) => planned.Id.IndexOf('@') is > 0 and var end ? planned.Id[..end] : planned.Id;

    private static PeerLink Link(Snapshot snapshot, NodeFacts self, Network network, Peer peer)
    {
        var exports = peer.Site.Exports.ToDictionary(export => export.Name);
        var imported = (
            from service in snapshot.ServicesOf(network)
            from backend in PeerBackends.Of(service, [peer], routes: null)
            where backend.Address is not null
            select (backend.Endpoint.Id, Export: exports[backend.Remote!.Export]))
            .ToLookup(entry => (entry.Id, entry.Export.Vni), entry => entry.Export.Number);
        var own = PeerAddress.Of(peer, true, peer.NodeNumbers[self.NodeId], peer.Numbers[network.Id]);
        var mtu = self.PeerRoutes.MtuTo(peer, self.UnderlayAddress, self.UnderlayMtu);
        return new PeerLink(peer.Slot, PortOf(peer), MacOf(own), mtu, Addresses(network, own), Range(true), Range(false),
        [
            .. from node in peer.Site.Nodes
               let vtep = TunnelAddresses.Of(peer.Id, node.Id, node.Tunnel.Active.Generation, self.PeerRoutes.To(peer, node) ?? 0)
               from theirs in node.Networks
               from number in imported[(PeerBackends.IdOf(peer, node), theirs.Vni)].Append(theirs.Number).Distinct().Order()
               from address in Addresses(network, PeerAddress.Of(peer, false, node.Number, number))
               select new PeerNeighbour(address, MacOf(PeerAddress.Of(peer, false, node.Number, theirs.Number)), vtep, theirs.Vni),
        ])
        {
            // One route is enough unless a container can be on two networks that lead to the peer.
            ContainerRoutes = peer.Numbers.Keys.Count(snapshot.Networks.ContainsKey) == 1 ? Range(false) :
            [
                .. from node in peer.Site.Nodes
                   from theirs in node.Networks
                   from number in imported[(PeerBackends.IdOf(peer, node), theirs.Vni)].Distinct().Order()
                   from address in Addresses(network, PeerAddress.Of(peer, false, node.Number, number))
                   select NetworkPrefix.Only(address),
            ],
        };

        IPNetwork[] Range(bool ours) =>
            [new(PeerAddress.Of(peer, ours, 0, 0).Ip4, SideLength), new(PeerAddress.Of(peer, ours, 0, 0).Ip6, 96 + SideLength)];
    }

    private static List<IPAddress> Addresses(Network network, PeerAddress at) =>
        [.. new[] { network.Subnet4 is null ? null : at.Ip4, network.Subnet6 is null ? null : at.Ip6 }.OfType<IPAddress>()];

    private static MacAddress MacOf(PeerAddress at) => new(ObjectNames.IngressMacs | at.Bits);
}
