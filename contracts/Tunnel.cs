using System.Buffers.Binary;
using System.Net;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

/// <summary>The public half of a node's WireGuard key.</summary>
/// <param name="Generation">Counts the node's keys, and is part of its address in the tunnel.</param>
/// <param name="Port">UDP.</param>
public sealed record TunnelKey(int Generation, string PublicKey, int Port);

/// <summary>What others need to reach a node through its tunnel. Nothing in it is secret.</summary>
public sealed record NodeTunnel
{
    /// <summary>Among <see cref="Node.Features"/>: the node can encrypt.</summary>
    public const string Feature = "tunnel";

    /// <summary>The key that packets are sent to.</summary>
    public required TunnelKey Active { get; init; }

    /// <summary>During a rotation: the key that comes, or the one that goes. Packets of both are taken.</summary>
    public TunnelKey? Standby { get; init; }

    /// <summary>Where its ports are reached, if not at the node's address.</summary>
    public IPAddress? Address { get; init; }

    /// <summary>Fields of a later release.</summary>
    [JsonExtensionData]
    public UnreadFields? Unread { get; set; }

    public IEnumerable<TunnelKey> Keys() => Standby is null ? [Active] : [Active, Standby];

    /// <returns>Null also for a node that went back to a release without the tunnel: its record still has its keys.</returns>
    public static NodeTunnel? Of(Node node) => node.Features.Contains(Feature) ? node.Tunnel : null;
}

/// <summary>
/// Addresses inside the tunnel. They follow from ids, so nothing is allocated: fd, 40 bits of the cluster, 16 of the way (0: direct), 48 of
/// the node, 16 of the key's generation.
/// </summary>
public static class TunnelAddresses
{
    public static IPAddress Of(string clusterId, string nodeId, int generation, ushort route = 0)
    {
        var octets = Prefix(clusterId, route).BaseAddress.GetAddressBytes();
        Hash(nodeId).AsSpan(0, 6).CopyTo(octets.AsSpan(8));
        BinaryPrimitives.WriteUInt16BigEndian(octets.AsSpan(14), (ushort)generation);
        return new IPAddress(octets);
    }

    /// <summary>All addresses of a cluster, or those of one way.</summary>
    public static IPNetwork Prefix(string clusterId, ushort? route = null)
    {
        byte[] octets = [0xfd, .. Hash(clusterId).AsSpan(0, 5), .. new byte[10]];
        BinaryPrimitives.WriteUInt16BigEndian(octets.AsSpan(6), route ?? 0);
        return new IPNetwork(new IPAddress(octets), route is null ? 48 : 64);
    }

    private static byte[] Hash(string id) => SHA256.HashData(Encoding.UTF8.GetBytes(id));
}

/// <summary>How a node's tunnel is.</summary>
/// <param name="Generation">Of its key; 0: it has none.</param>
/// <param name="Rotation">What a rotation waits for; null: none is under way.</param>
public sealed record TunnelReport(int Generation, bool Userspace, string? Rotation, IReadOnlyList<TunnelPeerReport> Peers);

/// <param name="Endpoint">Where packets for it go on the underlay.</param>
/// <param name="HandshakeAgeSeconds">Null: there was none.</param>
public sealed record TunnelPeerReport(string Node, string PublicKey, string Endpoint, bool Connected, long? HandshakeAgeSeconds,
    long ReceivedBytes, long SentBytes);
