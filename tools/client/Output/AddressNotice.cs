using System.Net;
using OverlayNet.Contracts;

namespace OverlayNet.Tools.Output;

/// <summary>What <c>init</c> and <c>join</c> say about the address of a new member.</summary>
internal static class AddressNotice
{
    private const int MaxListed = 5;

    // RFC 1918, RFC 6598 (used by VPNs), RFC 4193, and the loopback and link-local ranges.
    private static readonly IPNetwork[] Private =
    [
        .. "10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 100.64.0.0/10 fc00::/7 127.0.0.0/8 ::1/128 169.254.0.0/16 fe80::/10".Split(' ')
            .Select(prefix => IPNetwork.Parse(prefix)),
    ];

    public static void Write(TextWriter output, TextWriter error, StatusReport status)
    {
        if (status is not { Changed: not false, Underlay: { } underlay })
            return;
        if (underlay.OtherAddresses is { Count: > 0 } others)
            output.WriteLine($"The node uses the address {underlay.Address} on {underlay.Interface}. This host also has " +
                $"{string.Join(", ", others.Take(MaxListed))}{(others.Count > MaxListed ? " and more" : "")}; --address selects one.");
        if (!status.Witness && !Private.Any(prefix => prefix.Contains(underlay.AdvertisedAddress)))
            error.WriteLine($"overlaynet: warning: {underlay.AdvertisedAddress} is a public address, and networks without --encrypted " +
                "send unencrypted VXLAN from it\n" +
                "remedy: create networks with --encrypted, or set node.address to a private or VPN address and restart the daemon");
    }
}
