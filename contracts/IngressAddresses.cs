using System.Buffers.Binary;
using System.Net;
using System.Security.Cryptography;
using System.Text;

namespace OverlayNet.Contracts;

/// <summary>
/// The addresses that a node has in every network, also without a container there. They follow from the nodes' ids. Pure.
/// </summary>
public sealed class IngressAddresses
{
    // 240.0.0.0/4 is reserved (RFC 1112 section 4); these addresses never leave the networks' own namespaces. Its upper half is for
    // other data centres (PeerPlanner).
    private const uint First = 0xf0000000, Last = 0x07ffffff;

    private readonly Dictionary<string, uint> _numbers = [];

    /// <param name="nodeIds">Of all nodes, so that an upgraded one takes no other's address.</param>
    public IngressAddresses(IEnumerable<string> nodeIds)
    {
        var taken = new HashSet<uint> { 0, Last };
        foreach (var id in nodeIds.Order(StringComparer.Ordinal))
        {
            var number = BinaryPrimitives.ReadUInt32BigEndian(SHA256.HashData(Encoding.UTF8.GetBytes(id))) & Last;
            while (!taken.Add(number))
                number = (number + 1) & Last;
            _numbers[id] = number;
        }
    }

    public ulong MacOf(string nodeId) => ObjectNames.IngressMacs | _numbers[nodeId];

    public IPAddress Of(string nodeId, bool v6)
    {
        var bytes = v6 ? ObjectNames.IngressNodes6.BaseAddress.GetAddressBytes() : new byte[sizeof(uint)];
        BinaryPrimitives.WriteUInt32BigEndian(bytes.AsSpan(^sizeof(uint)), (v6 ? 0 : First) | _numbers[nodeId]);
        return new IPAddress(bytes);
    }
}
