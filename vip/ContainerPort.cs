using System.Net;

namespace OverlayNet.Vip;

/// <summary>A port that one container publishes on its own host.</summary>
/// <param name="Address">The host's address. Null: all of them. The unspecified address: all of its IP family.</param>
/// <param name="Protocol">IPPROTO_TCP or IPPROTO_UDP.</param>
/// <param name="Published">On the host, host byte order.</param>
/// <param name="Target">In the container, host byte order.</param>
public readonly record struct ContainerPort(IPAddress? Address, byte Protocol, ushort Published, ushort Target)
{
    /// <summary>The only address at which the port is open; null: it is not bound to one.</summary>
    internal IPAddress? Bound => IPAddress.Any.Equals(Address) || IPAddress.IPv6Any.Equals(Address) ? null : Address;
}
