using System.Collections.Immutable;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Planners;

/// <summary>What a node has found out about its routes to other data centres.</summary>
/// <param name="Chosen">By the ids of peer and node: the route's number, 0 for direct; null: none answers. Absent: not tried yet.</param>
/// <param name="ByDistance">Names of peers, the nearest first.</param>
public sealed record PeerRoutes(ImmutableDictionary<(string Peer, string Node), ushort?> Chosen, ImmutableList<string> ByDistance)
    : IPeerRoutes
{
    public static PeerRoutes Untried { get; } = new(ImmutableDictionary<(string, string), ushort?>.Empty, []);

    /// <summary>Of a node that cannot encrypt.</summary>
    public static PeerRoutes WithoutTunnel { get; } = Untried with { HasTunnel = false };

    public bool HasTunnel { get; private init; } = true;

    /// <summary>By peer id, the largest packet that the tunnel carries to all its nodes. Absent: the path sets no limit.</summary>
    public ImmutableDictionary<string, int> TunnelMtus { get; init; } = ImmutableDictionary<string, int>.Empty;

    /// <summary>The largest packet of a container that reaches the peer from a node with this underlay.</summary>
    public int MtuTo(Peer peer, IPAddress underlayAddress, int underlayMtu) => OverlayMtu.InTunnel(
        Math.Min(OverlayMtu.OfTunnel(underlayAddress, underlayMtu), TunnelMtus.GetValueOrDefault(peer.Id, int.MaxValue)));

    /// <returns>Null: there is none.</returns>
    public ushort? To(Peer peer, PeerNode node) => HasTunnel ? Chosen.GetValueOrDefault((peer.Id, node.Id), (ushort)0) : null;

    public bool Reaches(Peer peer, PeerNode node) => To(peer, node) is not null;

    public uint DistanceTo(string peer) => (uint)ByDistance.IndexOf(peer);

    public static string Word(ushort? route) => route switch { null => "none", 0 => "direct", _ => "gateway" };

    /// <summary>The peers for which a node exports, imports or forwards, in a stable order.</summary>
    public static List<Peer> PeersOf(Snapshot snapshot, string nodeId) =>
        [.. snapshot.Peers.Values.Where(peer => peer.NodeNumbers.ContainsKey(nodeId)).OrderBy(peer => peer.Slot)];
}
