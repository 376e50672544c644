using System.Net;

namespace OverlayNet.Kernel;

/// <summary>Arithmetic on prefixes.</summary>
public static class NetworkPrefix
{
    /// <summary>The network of a given length that holds an address: host bits are cleared, which <see cref="IPNetwork"/>
    /// demands.</summary>
    /// <exception cref="InvalidDataException">The length does not fit the family.</exception>
    public static IPNetwork Containing(IPAddress address, int length)
    {
        Span<byte> octets = stackalloc byte[16];
        address.TryWriteBytes(octets, out var count);
        if (length < 0 || length > count * 8)
            throw new InvalidDataException($"prefix length {length} is not valid for address {address}");
        for (var i = 0; i < count; i++)
        {
            var kept = Math.Clamp(length - i * 8, 0, 8);
            octets[i] &= (byte)(0xff << 8 - kept);
        }
        return new IPNetwork(new IPAddress(octets[..count]), length);
    }

    /// <summary>The prefix that contains just this address.</summary>
    public static IPNetwork Only(IPAddress address) => new(address, address.GetAddressBytes().Length * 8);

    /// <summary>The fewest prefixes that cover a network except for some addresses.</summary>
    public static IEnumerable<IPNetwork> Without(IPNetwork network, IReadOnlyList<IPAddress> addresses) =>
        Subtract(network, [.. addresses.Select(Only)]);

    /// <summary>The same except for other prefixes.</summary>
    public static IEnumerable<IPNetwork> Subtract(IPNetwork network, IReadOnlyList<IPNetwork> holes)
    {
        var (upper, length) = (network.BaseAddress.GetAddressBytes(), network.PrefixLength);
        if (holes.Any(hole => hole.PrefixLength <= length && hole.Contains(network.BaseAddress)))
            return [];
        if (!holes.Any(hole => network.Contains(hole.BaseAddress)))
            return [network];
        upper[length / 8] |= (byte)(0x80 >> length % 8);
        return new[] { network.BaseAddress, new IPAddress(upper) }.SelectMany(half => Subtract(new IPNetwork(half, length + 1), holes));
    }

    /// <summary>
    /// Whether a route this wide, such as a VPN's 10.0.0.0/8, 192.168.0.0/16 or fd00::/8, summarises address space rather than naming a
    /// subnet that is in use.
    /// </summary>
    public static bool IsSummary(IPNetwork route) =>
        route.PrefixLength <= 12 || (route.PrefixLength == 16 && route.BaseAddress.GetAddressBytes() is [192, 168, _, _]);

    /// <summary>A default route, or one of the parts that VPN clients override it with: 0.0.0.0/1, 128.0.0.0/1, 2000::/3.</summary>
    public static bool IsDefaultRoute(IPNetwork route) => route.PrefixLength < 8;
}
