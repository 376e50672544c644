using System.Net;
using OverlayNet.Kernel;

namespace OverlayNet.Overlay;

/// <summary>A network's routed link to another cluster: a VXLAN device in the tunnel that is no port of the bridge.</summary>
/// <param name="Port">Of VXLAN, inside the tunnel.</param>
/// <param name="Addresses">What leaves by it comes from these, one for each family of the network.</param>
/// <param name="Ours">This cluster's range on the link, IPv4 and IPv6.</param>
/// <param name="Theirs">The other one's, in the same order.</param>
/// <param name="Mtu">The largest packet that reaches all of the other cluster's nodes. It may be less than IPv6 needs.</param>
public sealed record PeerLink(int Slot, int Port, MacAddress Mac, int Mtu, IReadOnlyList<IPAddress> Addresses,
    IReadOnlyList<IPNetwork> Ours, IReadOnlyList<IPNetwork> Theirs, IReadOnlyList<PeerNeighbour> Neighbours)
{
    internal const string Prefix = "peer";

    /// <summary>Every address on a link to any peer.</summary>
    public static readonly IReadOnlyList<IPNetwork> Ranges =
        [IPNetwork.Parse("248.0.0.0/5"), IPNetwork.Parse("fd6f:7665:726c:6e6f::f800:0/101")];

    /// <summary>What the network's containers send through it. Their other networks may have links to the same cluster.</summary>
    public IReadOnlyList<IPNetwork> ContainerRoutes { get; init; } = Theirs;

    internal string Name => $"{Prefix}{Slot}";

    public bool Equals(PeerLink? other) => other is not null && (Slot, Port, Mac, Mtu) == (other.Slot, other.Port, other.Mac, other.Mtu)
        && Addresses.SequenceEqual(other.Addresses) && Ours.SequenceEqual(other.Ours) && Theirs.SequenceEqual(other.Theirs)
        && Neighbours.SequenceEqual(other.Neighbours) && ContainerRoutes.SequenceEqual(other.ContainerRoutes);

    public override int GetHashCode() => Slot;
}

/// <param name="Vni">Of the other cluster's network: each side receives by its own.</param>
public sealed record PeerNeighbour(IPAddress Address, MacAddress Mac, IPAddress Vtep, int Vni);
