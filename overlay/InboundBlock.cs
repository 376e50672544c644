using System.Net;
using OverlayNet.Kernel;

namespace OverlayNet.Overlay;

/// <summary>Addresses of this node's containers in one network that accept no requests from other nodes.</summary>
/// <param name="Macs">IPVS chooses a backend by its MAC, and leaves the service VIP as the destination address.</param>
public sealed record InboundBlock(IReadOnlySet<IPAddress> Addresses, IReadOnlySet<MacAddress> Macs)
{
    public bool Equals(InboundBlock? other) => other is not null && Addresses.SetEquals(other.Addresses) && Macs.SetEquals(other.Macs);

    public override int GetHashCode() => Addresses.Count;
}
