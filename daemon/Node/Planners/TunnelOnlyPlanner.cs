using System.Net;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Planners;

/// <summary>Finds the destinations that a node must not send to unencrypted, whether or not it has their network. Pure.</summary>
internal static class TunnelOnlyPlanner
{
    public static TunnelOnlyRanges Plan(Snapshot snapshot, NodeFacts node)
    {
        List<IPNetwork> ranges =
        [
            .. snapshot.Networks.Values.Where(network => network.Encrypted).SelectMany(network => network.Subnets()),
            .. snapshot.Peers.IsEmpty ? [] : PeerLink.Ranges.Concat(RemoteVips(snapshot)),
        ];
        if (ranges.Count == 0)
            return TunnelOnlyRanges.None;
        var outside = Outside(snapshot, node);
        return new(ranges.SelectMany(range => NetworkPrefix.Without(range, outside)).ToHashSet());
    }

    private static IEnumerable<IPNetwork> RemoteVips(Snapshot snapshot) =>
        from service in snapshot.Services.Values
        where service.Peering is { Remotes.Count: > 0 } && !snapshot.Networks[service.NetworkId].Encrypted
        from vip in new[] { service.Vip4, service.Vip6 }.OfType<IPAddress>()
        select NetworkPrefix.Only(vip);

    /// <summary>What the cluster itself needs outside the overlay, even if a subnet overlaps it.</summary>
    private static List<IPAddress> Outside(Snapshot snapshot, NodeFacts node) =>
    [
        .. snapshot.Peers.Values.SelectMany(peer => peer.ManagerAddresses())
            .Select(text => IPEndPoint.TryParse(text, out var manager) ? manager.Address : null).OfType<IPAddress>(),
        .. node.NameServers.Except(ContainerNameServers(snapshot, node)),
        .. snapshot.Nodes.Values.SelectMany(other => new[] { other.Address, other.Tunnel?.Address })
            .Concat(snapshot.Peers.Values.SelectMany(peer => peer.Site.Nodes).Select(other => other.Tunnel.Address ?? other.Address))
            .OfType<IPAddress>(),
    ];

    private static IEnumerable<IPAddress> ContainerNameServers(Snapshot snapshot, NodeFacts node) =>
        from network in snapshot.Networks.Values
        from server in node.NameServers
        where network.Encrypted && BypassedNameServers.IsServedBy(snapshot, network, server)
        select server;
}
