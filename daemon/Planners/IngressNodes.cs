using System.Buffers.Binary;
using System.Net;
using System.Security.Cryptography;
using System.Text;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Planners;

/// <summary>
/// What a node is to the others when it hands them connections from outside: addresses and a MAC that are the same in all networks and
/// follow from its id, so that it needs no address of a subnet and no row of the registry.
/// </summary>
public sealed record IngressNode(IPAddress Address4, IPAddress Address6, MacAddress Mac);

/// <summary>The nodes that take part in publishing ports on every node. Pure.</summary>
public static class IngressNodes
{
    /// <summary>
    /// The word for it in <see cref="Node.Features"/>. Daemons of earlier releases do not say it: they would not know the way back, so
    /// nothing is handed to them in this way, nor by them.
    /// </summary>
    public const string Feature = "ingress";

    // 240.0.0.0/4 is nobody's (RFC 1112 section 4); these addresses never leave the networks' own namespaces. Its upper half is for
    // other data centres (PeerPlanner).
    private const uint First = 0xf0000000, Last = 0x07ffffff;
    private static readonly byte[] Prefix6 = ObjectNames.IngressNodes6.BaseAddress.GetAddressBytes();

    public static bool IsOne(Snapshot snapshot, string nodeId) =>
        snapshot.Nodes.TryGetValue(nodeId, out var node) && IsOne(node);

    /// <summary>By the node's id.</summary>
    public static IReadOnlyDictionary<string, IngressNode> Of(Snapshot snapshot)
    {
        var nodes = new Dictionary<string, IngressNode>();
        var taken = new HashSet<uint> { 0, Last };
        // All nodes count, so that one that learns it later takes nobody's place.
        foreach (var node in snapshot.Nodes.Values.OrderBy(node => node.Id, StringComparer.Ordinal))
        {
            var number = BinaryPrimitives.ReadUInt32BigEndian(SHA256.HashData(Encoding.UTF8.GetBytes(node.Id))) & Last;
            while (!taken.Add(number))
                number = (number + 1) & Last;
            if (IsOne(node))
                nodes[node.Id] = At(number);
        }
        return nodes;
    }

    private static bool IsOne(Node node) => !node.Witness && node.Features.Contains(Feature);

    private static IngressNode At(uint number)
    {
        Span<byte> four = stackalloc byte[4];
        BinaryPrimitives.WriteUInt32BigEndian(four, First | number);
        byte[] six = [.. Prefix6];
        BinaryPrimitives.WriteUInt32BigEndian(six.AsSpan(12), number);
        return new IngressNode(new IPAddress(four), new IPAddress(six), new MacAddress(ObjectNames.IngressMacs | number));
    }
}
