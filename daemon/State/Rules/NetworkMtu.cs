using System.Net;
using System.Runtime.CompilerServices;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// A network's MTU. It is the same on all nodes, because a bridge drops a frame that is too large for a port and tells nobody. Pure.
/// </summary>
internal static class NetworkMtu
{
    /// <summary>Among <see cref="Node.Features"/>. Until all nodes have it, each goes by its own host, as earlier releases do.</summary>
    public const string Feature = "common-mtu";

    private static readonly ConditionalWeakTable<object, Underlays> ByNodes = [];

    /// <param name="ownAddress">With <paramref name="ownMtu"/>, this node's underlay, which the registry may not know yet.</param>
    public static int Of(Snapshot snapshot, Network network, IPAddress ownAddress, int ownMtu) =>
        network.Mtu > 0 ? network.Mtu : Math.Max(PathOf(snapshot, network, ownAddress, ownMtu), MinOf(network));

    /// <summary>What the narrowest node leaves for the network, whatever MTU the network has.</summary>
    public static int PathOf(Snapshot snapshot, Network network, IPAddress ownAddress, int ownMtu)
    {
        var mtu = OverlayMtu.Of(ownAddress, ownMtu, network.Encrypted);
        if (UnderlaysOf(snapshot).Narrowest is { } node)
            mtu = Math.Min(mtu, MaxAt(snapshot, network, node));
        return Math.Max(mtu, OverlayMtu.MinIPv4);
    }

    /// <summary>The largest MTU whose packets reach a node from all others in one piece.</summary>
    public static int MaxAt(Snapshot snapshot, Network network, Node node) =>
        network.Encrypted && UnderlaysOf(snapshot).MaxMtu > node.UnderlayMtu
            ? OverlayMtu.InPaddedTunnel(OverlayMtu.OfTunnel(node.Address, node.UnderlayMtu))
            : OverlayMtu.Of(node.Address, node.UnderlayMtu, network.Encrypted);

    /// <summary>Linux turns IPv6 off on a link below 1280. Where that does not fit the underlay, the outer packet is fragmented.</summary>
    private static int MinOf(Network network) =>
        network is { Subnet6: null, HasIPv6Elsewhere: false } ? OverlayMtu.MinIPv4 : OverlayMtu.MinIPv6;

    // A node has no features, and no true MTU, before its first heartbeat.
    private static Underlays UnderlaysOf(Snapshot snapshot) => ByNodes.GetValue(snapshot.Nodes, _ =>
        snapshot.DataNodes.Where(node => node.Features.Count > 0).ToList() is [_, ..] nodes
        && nodes.TrueForAll(node => node.Features.Contains(Feature))
            ? new(nodes.MinBy(node => OverlayMtu.Of(node.Address, node.UnderlayMtu)), nodes.Max(node => node.UnderlayMtu))
            : new(null, 0));

    private sealed record Underlays(Node? Narrowest, int MaxMtu);
}
