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
        var networks = snapshot.Networks.Values.Where(network => network.Encrypted && LocalNetworks.IsOn(snapshot, node.NodeId, network))
            .ToList();
        if (node.Tunnel is not { } own || networks.Count == 0)
            return null;
        var withAll = networks.Any(network => LocalNetworks.Publishes(snapshot, network));
        var peers =
            from other in snapshot.Nodes.Values.OrderBy(other => other.Id, StringComparer.Ordinal)
            where other.Id != node.NodeId && (withAll || networks.Any(network => snapshot.NodeEndpoint(other.Id, network.Id) is not null))
            from key in NodeTunnel.Of(other)?.Keys() ?? []
            select new WireGuardPeer(key.PublicKey)
            {
                Endpoint = new IPEndPoint(other.Tunnel!.Address ?? other.Address, key.Port),
                AllowedIps = [new IPNetwork(TunnelAddresses.Of(snapshot.ClusterId, other.Id, key.Generation), 128)],
                KeepaliveSeconds = KeepaliveSeconds,
            };
        var keys = new[] { own.Active, own.Standby }.OfType<OwnKey>().ToList();
        return new TunnelConfig
        {
            Netns = ObjectNames.TunnelNetns(node.NodeId),
            Userspace = own.Userspace,
            Devices = keys.ConvertAll(Device),
            Peers = own.IsOurs ? [.. peers.ExceptBy(keys.Select(key => key.Public.PublicKey), peer => peer.PublicKey)] : [],
        };

        TunnelDevice Device(OwnKey key)
        {
            var address = TunnelAddresses.Of(snapshot.ClusterId, node.NodeId, key.Public.Generation);
            return new TunnelDevice(ObjectNames.TunnelDevice(node.NodeId, key.Public.Generation), key.PrivateKey, key.Public.Port,
                [address], key == own.Active ? [(new IPNetwork(IPAddress.IPv6Any, 0), address)] : []);
        }
    }

    /// <summary>The plan before where it says the same: then the devices are not looked at.</summary>
    /// <param name="before">Of the same <see cref="NodeFacts"/>.</param>
    public static TunnelConfig? Unchanged(TunnelConfig? before, TunnelConfig? next) =>
        before is not null && next is not null && before.Peers.Count == next.Peers.Count && before.Peers.Zip(next.Peers).All(pair =>
            pair.First with { AllowedIps = pair.Second.AllowedIps } == pair.Second
            && pair.First.AllowedIps.SequenceEqual(pair.Second.AllowedIps))
            ? before
            : next;
}
