using System.Buffers.Binary;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip;

/// <summary>
/// A kind of traffic that comes into a network by its uplink and has a balancer table of its own: the single published ports of one
/// protocol, one published range, or the host's traffic to service VIPs.
/// </summary>
/// <param name="Protocol">IPPROTO_TCP or IPPROTO_UDP; null: the host's traffic to service VIPs.</param>
/// <param name="First">The first port of a range on the uplink.</param>
/// <param name="Count">More than 1 for a range.</param>
internal sealed record Entrance(byte? Protocol, ushort First = 0, int Count = 1)
{
    internal static Entrance Host { get; } = new(Protocol: null);

    /// <summary>The addresses at the network's end of the uplink, to which the host sends published ports.</summary>
    internal IReadOnlyList<IPAddress> Addresses { get; init; } = [];

    internal bool IsRange => Count > 1;

    /// <summary>Unique among the entrances of a network.</summary>
    internal string Name => (Protocol switch { null => "host", VipPort.Tcp => "tcp", _ => "udp" })
        + (IsRange ? string.Create(CultureInfo.InvariantCulture, $"-{First}-{First + Count - 1}") : "");

    /// <summary>What stands for a VIP where a service is reached by a port.</summary>
    internal static IPAddress KeyOf(ushort port, AddressFamily family)
    {
        var octets = new byte[family == AddressFamily.InterNetwork ? 4 : 16];
        BinaryPrimitives.WriteUInt16BigEndian(octets, port);
        return new IPAddress(octets);
    }

    /// <summary>The VIP, or what stands for it, that a flow asks for in one view of a network; null: it belongs to another view.</summary>
    internal static IPAddress? VipOf(FlowTuple asked, VipNetwork network) => network.Entrance switch
    {
        not { Protocol: not null } => asked.Destination,
        var other when other.Protocol != asked.Protocol || !other.Addresses.Contains(asked.Destination) => null,
        { IsRange: false } => KeyOf(asked.DestinationPort, asked.Destination.AddressFamily),
        var range => asked.DestinationPort >= range.First && asked.DestinationPort < range.First + range.Count
            ? KeyOf(range.First, asked.Destination.AddressFamily)
            : null,
    };
}
