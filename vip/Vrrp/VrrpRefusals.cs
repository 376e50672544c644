using System.Net;

namespace OverlayNet.Vip.Vrrp;

/// <summary>Words for advertisements on a router's VRID that it does not act upon: what is wrong with them, and what to do. Pure.</summary>
internal static class VrrpRefusals
{
    /// <summary>An advertisement that <see cref="VrrpPacket.TryParse"/> refused.</summary>
    public static (VrrpAlarm Kind, string Detail) Of(VrrpAdvertisement advertisement, VrrpConfig config)
    {
        var (kind, problem, remedy) = advertisement.Refusal switch
        {
            VrrpPacketError.Authentication => (VrrpAlarm.Authentication,
                "the sender uses a password (auth_type PASS), but this floating VIP has none",
                "remove the sender's authentication block, or give this floating VIP the same password with --auth-pass"),
            VrrpPacketError.NoAuthentication =>
                (VrrpAlarm.Authentication, "the sender uses no password, but this floating VIP has one",
                    "set the same password on both routers, or on neither"),
            VrrpPacketError.WrongPassword => (VrrpAlarm.Authentication, "the sender's password differs from this floating VIP's",
                "set the same password on both routers"),
            VrrpPacketError.AuthenticationHeader =>
                (VrrpAlarm.Authentication, "the sender uses an IPsec authentication header (auth_type AH), which is not supported",
                    "use auth_type PASS on the sender and --auth-pass on this floating VIP, or turn authentication off on both"),
            VrrpPacketError.Checksum => (VrrpAlarm.Checksum, "the VRRP checksum is wrong",
                "look for a device that modifies packets in transit, or for broken checksum offload (ethtool -K)"),
            VrrpPacketError.HopLimitNot255 => (VrrpAlarm.HopLimit, "the TTL or hop limit is not 255, so the packet was routed or forged",
                "identify the sender; if it is a VRRP peer on another subnet, configure unicast peers on both sides"),
            VrrpPacketError.UnknownVersion => (VrrpAlarm.VersionMismatch, $"the sender uses VRRP version {(int)advertisement.Version}",
                $"configure version {(int)config.Version} on the sender"),
            VrrpPacketError.Carp => (VrrpAlarm.Carp,
                "the sender uses CARP (pfSense, OPNsense, ucarp), which shares VRRP's IDs and MAC addresses",
                "change the sender's VHID or this floating VIP's VRID"),
            _ => (VrrpAlarm.Malformed, $"the packet is malformed ({advertisement.Refusal})", "update or replace the sender"),
        };
        return (kind, Text(advertisement, config, problem, remedy));
    }

    /// <summary>An advertisement that is right by itself and not for this router.</summary>
    public static string Text(VrrpAdvertisement advertisement, VrrpConfig config, string problem, string remedy) =>
        $"a VRRP advertisement for VRID {config.VirtualRouterId}{Claims(advertisement)} was ignored: " +
            $"{problem}. {Consequence(advertisement, config)}{Upper(remedy)}" + (config.Fenced
                ? "; a fenced floating VIP cannot share its VRID with a router outside the cluster: stop the sender, or choose another VRID"
                : "");

    private static string Claims(VrrpAdvertisement advertisement) =>
        advertisement.Addresses.Count == 0
            ? ""
            : $" (priority {advertisement.Priority}, addresses {string.Join(", ", advertisement.Addresses)})";

    // What is not heard cannot be yielded to.
    private static string Consequence(VrrpAdvertisement advertisement, VrrpConfig config) =>
        advertisement.Addresses.Any(address => config.Addresses.Any(own => own.Address.Equals(address)))
            ? "Two routers may answer for the address. "
            : "";

    private static string Upper(string text) => char.ToUpperInvariant(text[0]) + text[1..];
}
