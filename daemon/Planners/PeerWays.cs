using System.Buffers.Binary;
using System.Collections.Immutable;
using System.Net;
using System.Security.Cryptography;
using System.Text;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Planners;

/// <summary>A way to a peer's nodes through a gateway on one side or on both.</summary>
/// <param name="Number">Part of the addresses that take this way; both sides derive the same, and never 0.</param>
public sealed record GatewayWay(ushort Number, Node? Ours, PeerNode? Theirs);

/// <summary>What a node has found out about its ways to other data centres.</summary>
/// <param name="Chosen">By the ids of peer and node: the way's number, 0 for direct; null: none answers. Absent: not tried yet.</param>
/// <param name="ByDistance">Names of peers, the nearest first.</param>
public sealed record PeerWays(ImmutableDictionary<(string Peer, string Node), ushort?> Chosen, ImmutableList<string> ByDistance)
    : IPeerRoutes
{
    private const int MostGateways = 3;

    public static PeerWays Untried { get; } = new(ImmutableDictionary<(string, string), ushort?>.Empty, []);

    /// <summary>Of a node that cannot encrypt.</summary>
    public static PeerWays WithoutTunnel { get; } = Untried with { HasTunnel = false };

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

    public static string Word(ushort? way) => way switch { null => "none", 0 => "direct", _ => "gateway" };

    public static bool IsGateway(Node node) => node.Labels.GetValueOrDefault(Peer.GatewayLabel) == "true";

    /// <summary>The peers for which a node exports, imports or forwards, in a stable order.</summary>
    public static List<Peer> PeersOf(Snapshot snapshot, string nodeId) =>
        [.. snapshot.Peers.Values.Where(peer => peer.NodeNumbers.ContainsKey(nodeId)).OrderBy(peer => peer.Slot)];

    /// <summary>All work at all times, each with addresses of its own: a sender changes its way without telling anybody.</summary>
    public static List<GatewayWay> ByGateways(Snapshot snapshot, Peer peer) =>
    [
        .. (from ours in snapshot.Nodes.Values.Where(node => IsGateway(node) && peer.NodeNumbers.ContainsKey(node.Id))
                .OrderBy(node => node.Id, StringComparer.Ordinal).Take(MostGateways).DefaultIfEmpty()
            from theirs in peer.Site.Nodes.Where(node => node.Gateway)
                .OrderBy(node => node.Id, StringComparer.Ordinal).Take(MostGateways).DefaultIfEmpty()
            where ours is not null || theirs is not null
            let name = peer.Invited ? $"{ours?.Id}/{theirs?.Id}" : $"{theirs?.Id}/{ours?.Id}"
            orderby name
            select new GatewayWay(NumberOf(name), ours, theirs)).DistinctBy(way => way.Number),
    ];

    private static ushort NumberOf(string name) =>
        Math.Max((ushort)1, BinaryPrimitives.ReadUInt16BigEndian(SHA256.HashData(Encoding.UTF8.GetBytes(name))));
}
