using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Text;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Tools.Capture.Decode;

/// <summary>Protocol 112 as the daemon's own routers judge it; what they would refuse is still shown as far as it can be read.</summary>
internal static class VrrpDecoder
{
    private const int SimplePassword = 1, AuthenticationHeader = 2, CarpPacketLength = 56;

    public static void Decode(DecodedPacket packet, ReadOnlySpan<byte> data, bool complete)
    {
        if (data.Length < VrrpPacket.HeaderLength)
        {
            packet.Malformed ??= complete ? $"VRRP: truncated header ({data.Length} bytes)" : null;
            return;
        }
        var ip = packet.Ip!;
        if (!complete)
        {
            // Neither the length nor the checksum can be checked, so nothing is wrong with it.
            packet.Vrrp =
                Unverified(data, ip, data[0] >> 4 == (int)VrrpVersion.V2 && ip.TotalLength == CarpPacketLength && data[3] == 7, null);
            return;
        }
        var authentication = data[0] >> 4 == (int)VrrpVersion.V2 ? data[4] : 0;
        var password = authentication == SimplePassword ? data[^VrrpPacket.AuthenticationLength..] : default;
        // Unicast peers may be beyond a router, and keepalived skips the check for them.
        var error = VrrpPacket.TryParse(data, new VrrpEnvelope(ip.Source, ip.Destination, ip.HopLimit), IsMulticast(ip),
            out var advertisement, password);
        var isAuthenticatedByHeader = error == VrrpPacketError.Authentication && authentication == AuthenticationHeader;
        packet.Vrrp = error == VrrpPacketError.None
            ? Message(advertisement, ip.Source) with { Password = Encoding.UTF8.GetString(password).TrimEnd('\0') }
            : Unverified(data, ip, error == VrrpPacketError.Carp, isAuthenticatedByHeader ? null : Problem(error));
        if (error is VrrpPacketError.Truncated)
            packet.Malformed ??= "VRRP: the message is shorter than its address count says";
    }

    public static bool IsMulticast(IpHeader ip) => ip.Destination.Equals(VrrpPacket.Group4) || ip.Destination.Equals(VrrpPacket.Group6);

    private static VrrpMessage Unverified(ReadOnlySpan<byte> data, IpHeader ip, bool isCarp, string? problem) =>
        new(data[0] >> 4, data[1], data[2], Interval(data), Addresses(data, ip.Source.AddressFamily), "", isCarp, problem);

    private static VrrpMessage Message(VrrpPacket packet, IPAddress source)
    {
        var advertisement = packet.ToAdvertisement(source);
        return new VrrpMessage(
            (int)packet.Version, packet.VirtualRouterId, packet.Priority, packet.IntervalCs, advertisement.Addresses,
            packet.ChecksumCoverage == VrrpChecksumCoverage.PseudoHeader ? "pseudo-header" : "message", Carp: false, Problem: null);
    }

    private static int Interval(ReadOnlySpan<byte> data) =>
        data[0] >> 4 == (int)VrrpVersion.V2 ? data[5] * 100 : BinaryPrimitives.ReadUInt16BigEndian(data[4..]) & 0xfff;

    private static List<IPAddress> Addresses(ReadOnlySpan<byte> data, AddressFamily family)
    {
        var size = family == AddressFamily.InterNetworkV6 ? 16 : 4;
        var addresses = new List<IPAddress>();
        for (var at = VrrpPacket.HeaderLength; addresses.Count < data[3] && at + size <= data.Length; at += size)
            addresses.Add(new IPAddress(data.Slice(at, size)));
        return addresses;
    }

    private static string Problem(VrrpPacketError error) => error switch
    {
        VrrpPacketError.Carp => "CARP, not VRRP",
        VrrpPacketError.HopLimitNot255 => "hop limit is not 255",
        VrrpPacketError.Checksum => "wrong checksum",
        VrrpPacketError.Authentication => "unknown authentication type",
        VrrpPacketError.ZeroInterval => "the advertisement interval is 0",
        VrrpPacketError.ZeroVirtualRouterId => "VRID 0 is not valid",
        VrrpPacketError.NoAddresses => "the address list is empty",
        VrrpPacketError.TrailingData => "extra bytes after the address list",
        VrrpPacketError.UnknownVersion => "unknown VRRP version",
        VrrpPacketError.UnknownType => "unknown VRRP packet type",
        _ => "truncated",
    };
}
