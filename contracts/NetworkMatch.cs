using System.Net;

namespace OverlayNet.Contracts;

/// <summary>Compares the options of a runtime's network with the overlay network that it refers to.</summary>
public static class NetworkMatch
{
    /// <summary>As <see cref="NetworkCreateRequest.Subnet6"/>: any IPv6 subnet will do.</summary>
    public const string AnySubnet = "";

    /// <param name="wanted">A field that is null, 0 or false requires nothing.</param>
    /// <returns>The refusal of the first option that differs; null if all match.</returns>
    public static ErrorBody? Mismatch(NetworkCreateRequest wanted, Network network)
    {
        if (wanted.Subnet6 is not null && network.Subnet6 is null)
            return Refusal("no-such-family", "ipv6", "true", "has no IPv6 subnet");
        if (wanted.Internal == true && !network.Internal)
            return Refusal("internal-differs", "internal", "true", "is not internal");
        if (wanted.Encrypted == true && !network.Encrypted)
            return Refusal("encrypted-differs", "encrypted", "true", "is not encrypted",
                $"encrypt the network first: overlaynet network update --encrypted {network.Name}");
        return Compare("subnet-differs", "subnet", wanted.Subnet, network.Subnet4)
            ?? Compare("subnet-differs", "subnet", wanted.Subnet6, network.Subnet6)
            ?? Compare("gateway-differs", "gateway", wanted.Gateway, network.Gateway4)
            ?? Compare("gateway-differs", "gateway", wanted.Gateway6, network.Gateway6)
            ?? Compare("ip-range-differs", "ip-range", wanted.IpRange, network.IpRange4 ?? network.Subnet4)
            ?? Compare("mtu-differs", "mtu", wanted.Mtu, network.Mtu)
            ?? Compare("vni-differs", "vni", wanted.Vni, network.Vni);

        ErrorBody? Compare(string code, string field, object? value, object? actual) =>
            value is null or "" or 0 || Canonical($"{value}") == $"{actual}"
            ? null
            : Refusal(code, field, $"{value}", $"has {field} {actual ?? "(none)"}");

        ErrorBody Refusal(string code, string field, string value, string problem, string? remedy = null) => new()
        {
            Code = code,
            Field = field,
            Value = value,
            Message = $"{field} '{value}': network '{network.Name}' {problem}",
            Remedy = remedy ?? $"omit the {field} option, or use an overlay network that was created with it",
        };
    }

    // An IPv6 address has several spellings.
    private static string Canonical(string text) => !text.Contains(':') ? text
        : IPNetwork.TryParse(text, out var prefix) ? $"{prefix}"
        : IPAddress.TryParse(text, out var address) ? $"{address}" : text;
}
