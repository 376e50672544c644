using System.Buffers.Binary;
using System.Net;

namespace OverlayNet.Contracts;

/// <summary>An address between clusters: 248.0.0.0/5, then 5 bits of slot, 1 of side, 10 of node and 11 of service or network.</summary>
public readonly record struct PeerAddress(uint Bits)
{
    public IPAddress Ip4 => new(Ip6.GetAddressBytes().AsSpan(12));

    public IPAddress Ip6
    {
        get
        {
            var octets = ObjectNames.IngressNodes6.BaseAddress.GetAddressBytes();
            BinaryPrimitives.WriteUInt32BigEndian(octets.AsSpan(12), Bits);
            return new IPAddress(octets);
        }
    }

    public static PeerAddress Of(Peer peer, bool ours, int node, int number) =>
        new(0xf8000000 | (uint)((peer.Slot << 22) | ((ours == peer.Invited ? 0 : 1) << 21) | (node << 11) | number));
}
