using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel.WireGuard;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Planners;

/// <summary>A key of this node with its secret half.</summary>
public sealed record OwnKey(TunnelKey Public, string PrivateKey)
{
    /// <summary>Without the private key, which must reach no log.</summary>
    public override string ToString() => Public.ToString();
}

/// <summary>What a node has of its tunnel beyond the registry.</summary>
/// <param name="IsOurs">False on what may be a copy of the node: its handshakes would draw the original's traffic.</param>
public sealed record TunnelFacts(OwnKey Active, OwnKey? Standby, bool Userspace, bool IsOurs);

/// <summary>From a snapshot to a node's WireGuard devices and their peers. Pure.</summary>
public static class TunnelPlanner
{
    // Keeps a way through NAT open, and makes a new peer shake hands before the first packet needs it.
    private const int KeepaliveSeconds = 25;

    /// <returns>Null: no network of the node needs a tunnel, or it cannot have one.</returns>
    public static TunnelConfig? Plan(Snapshot snapshot, NodeFacts node)
    {
        var networks = snapshot.Networks.Values.Any(network => network.Encrypted)
            ? LocalNetworks.WithIngress(snapshot, node.NodeId).Where(network => network.Encrypted).ToList()
            : [];
        var clusters = PeerRoutes.PeersOf(snapshot, node.NodeId).ConvertAll(peer => (Peer: peer, Routes: GatewayRoute.To(snapshot, peer)));
        if (node.Tunnel is not { } own || networks.Count + clusters.Count == 0)
            return null;
        var vteps = new Vteps(snapshot.ClusterId, snapshot.Nodes.Values);
        var usesIPv4 = vteps.TunnelUsesIPv4 && snapshot.Nodes.ContainsKey(node.NodeId);
        if (!node.KernelHasIPv6 && !usesIPv4)
            return null;
        var withAll = networks.Any(
            network => LocalNetworks.Publishes(snapshot, network) || LocalNetworks.HasHostClients(snapshot, network));
        var others = snapshot.Nodes.Values.Where(other => other.Id != node.NodeId && NodeTunnel.Of(other) is not null)
            .OrderBy(other => other.Id, StringComparer.Ordinal)
            .Select(other => new Far(snapshot.ClusterId, other.Id, other.Address, other.Tunnel!)).ToList();
        var reaches = others.Where(other => withAll || networks.Any(network => snapshot.NodeEndpoint(other.Id, network.Id) is not null))
            .SelectMany(other => other.Itself(route: 0).Concat(other.Tunnel.Keys().Where(_ => usesIPv4)
                .Select(key => new Reach(other, key, new IPNetwork(vteps.InTunnel(other.Id, key.Generation), 32)))))
            .Concat(clusters.SelectMany(cluster => Across(cluster.Peer, cluster.Routes, node.NodeId, others)));
        var keys = new[] { own.Active, own.Standby }.OfType<OwnKey>().ToList();
        var ours = others.SelectMany(other => other.Tunnel.Keys()).Select(key => key.PublicKey).ToHashSet();
        // A key is of one node: a peer that names one of this cluster's, or another peer's, gets nothing by it.
        var peers =
            from reach in reaches
            where (reach.Node.Cluster == snapshot.ClusterId || !ours.Contains(reach.Key.PublicKey))
                && keys.All(key => key.Public.PublicKey != reach.Key.PublicKey)
            group reach by reach.Key.PublicKey into same
            let first = same.First()
            select new WireGuardPeer(same.Key)
            {
                Endpoint = new IPEndPoint(AddressOf(first.Node), first.Key.Port),
                AllowedIps = [.. same.Where(reach => reach.Node == first.Node).Select(reach => reach.Allowed).Distinct()],
                KeepaliveSeconds = KeepaliveSeconds,
            };
        var peerRoutes = clusters.SelectMany(cluster => cluster.Routes, (cluster, route) => (cluster.Peer, Route: route)).ToList();
        return new TunnelConfig
        {
            Netns = ObjectNames.TunnelNetns(node.NodeId),
            Userspace = own.Userspace,
            Devices = keys.ConvertAll(Device),
            Peers = own.IsOurs ? [.. peers] : [],
            Prefix = TunnelAddresses.Prefix(snapshot.ClusterId),
            ForeignClusters = clusters.ConvertAll(cluster => (TunnelAddresses.Prefix(cluster.Peer.Id), PeerPlanner.PortOf(cluster.Peer))),
            Forwards = clusters.Any(cluster => cluster.Routes.Any(route => route.Ours?.Id == node.NodeId)),
        };

        // Two nodes of this cluster that both have a public address may share a NAT that cannot hairpin. One tries the other's own
        // address, and the other the public one: WireGuard answers wherever a handshake came from, so either is enough.
        IPAddress AddressOf(Far other) => other.Cluster == snapshot.ClusterId && string.CompareOrdinal(node.NodeId, other.Id) < 0
            && snapshot.Nodes.GetValueOrDefault(node.NodeId)?.Tunnel?.Address is not null
                ? other.Address
                : other.Tunnel.Address ?? other.Address;

        TunnelDevice Device(OwnKey key)
        {
            IPAddress Own(ushort number) => TunnelAddresses.Of(snapshot.ClusterId, node.NodeId, key.Public.Generation, number);
            List<(IPNetwork, IPAddress)> routes = [];
            List<IPAddress> addresses = usesIPv4 ? [vteps.InTunnel(node.NodeId, key.Public.Generation)] : [];
            if (key == own.Active)
                routes.AddRange(addresses.Select(address => (Vteps.TunnelRange4, address)));
            if (key == own.Active && node.KernelHasIPv6)
                routes.Add((new IPNetwork(IPAddress.IPv6Any, 0), Own(0)));
            if (node.KernelHasIPv6)
                addresses.AddRange(peerRoutes.Select(one => one.Route.Number).Prepend((ushort)0).Distinct().Select(Own));
            foreach (var (peer, route) in peerRoutes)
            {
                // A gateway forwards in both directions with the key that the route is bound to.
                var bound = route.Ours?.Id == node.NodeId ? keys.Find(one => one.Public == route.OurKey) : null;
                if (key == (bound ?? own.Active))
                    routes.Add((TunnelAddresses.Prefix(peer.Id, route.Number), Own(route.Number)));
                if (key == bound)
                    routes.Add((TunnelAddresses.Prefix(snapshot.ClusterId, route.Number), Own(route.Number)));
            }
            return new TunnelDevice(ObjectNames.TunnelDevice(node.NodeId, key.Public.Generation), key.PrivateKey, key.Public.Port,
                addresses, [.. routes.Distinct()]);
        }
    }

    /// <summary>Each of a peer's nodes directly, and for each route through gateways the next hop in both directions.</summary>
    private static IEnumerable<Reach> Across(Peer peer, List<GatewayRoute> routes, string self, List<Far> others)
    {
        var theirs = peer.Site.Nodes.Select(node => new Far(peer.Id, node.Id, node.Address, node.Tunnel)).ToList();
        var reaches = theirs.SelectMany(node => node.Itself(route: 0)).ToList();
        foreach (var route in routes)
        {
            var (next, key) = others.Find(other => other.Id == route.Ours?.Id) is { } ours
                ? (ours, route.OurKey)
                : (theirs.Find(node => node.Id == route.Theirs?.Id), route.TheirKey);
            reaches.AddRange(next is null
                ? theirs.SelectMany(node => node.Itself(route.Number))
                : [new Reach(next, key ?? next.Tunnel.Active, TunnelAddresses.Prefix(peer.Id, route.Number))]);
            if (route.Ours?.Id == self)
                reaches.AddRange(
                    others.Where(other => peer.NodeNumbers.ContainsKey(other.Id)).SelectMany(other => other.Itself(route.Number)));
        }
        return reaches;
    }

    /// <summary>The plan before where it says the same: then the devices are not looked at.</summary>
    /// <param name="before">Of the same <see cref="NodeFacts"/>.</param>
    public static TunnelConfig? Unchanged(TunnelConfig? before, TunnelConfig? next) =>
        before is not null && next is not null && before.Forwards == next.Forwards
            && before.ForeignClusters.SequenceEqual(next.ForeignClusters)
        && before.Peers.Count == next.Peers.Count && before.Peers.Zip(next.Peers).All(pair =>
            pair.First with { AllowedIps = pair.Second.AllowedIps } == pair.Second
            && pair.First.AllowedIps.SequenceEqual(pair.Second.AllowedIps))
            ? before
            : next;

    /// <summary>Addresses that are reached by one key of a node.</summary>
    private sealed record Reach(Far Node, TunnelKey Key, IPNetwork Allowed);

    /// <summary>Another node, of this cluster or of a peer.</summary>
    private sealed record Far(string Cluster, string Id, IPAddress Address, NodeTunnel Tunnel)
    {
        public IEnumerable<Reach> Itself(ushort route) =>
            Tunnel.Keys().Select(key => new Reach(this, key, new IPNetwork(TunnelAddresses.Of(Cluster, Id, key.Generation, route), 128)));
    }
}
