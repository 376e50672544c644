using System.Net;

namespace OverlayNet.Kernel;

/// <summary>A dual-stack socket reports IPv4 addresses as <c>::ffff:a.b.c.d</c>.</summary>
public static class MappedAddresses
{
    /// <summary>The address as it appears in packets.</summary>
    public static IPAddress Unmapped(this IPAddress address) => address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address;
}
