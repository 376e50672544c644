using System.Globalization;
using System.Net;
using System.Net.Sockets;

namespace OverlayNet.Contracts;

/// <summary>Writes the parts of a port as <c>--port</c> takes them.</summary>
public static class PortText
{
    public static string Range(int first, int count) => count == 1
        ? first.ToString(CultureInfo.InvariantCulture)
        : string.Create(CultureInfo.InvariantCulture, $"{first}-{first + count - 1}");

    /// <summary>An address as a prefix. The unspecified address stands for its whole family.</summary>
    public static IPNetwork ScopeOf(IPAddress address) =>
        new(address, address.Equals(IPAddress.Any) || address.Equals(IPAddress.IPv6Any) ? 0 : address.GetAddressBytes().Length * 8);

    public static string Scope(IPNetwork on) => (on == ScopeOf(on.BaseAddress) ? $"{on.BaseAddress}" : $"{on}") is var text
        && on.BaseAddress.AddressFamily == AddressFamily.InterNetworkV6 ? $"[{text}]" : text;
}
