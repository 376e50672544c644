using System.Net;
using OverlayNet.Dns;
using OverlayNet.Kernel.Netlink;
using static OverlayNet.Kernel.NetworkPrefix;

namespace OverlayNet.Daemon.DnsRedirect;

/// <summary>The matches and statements that the redirect's nftables tables are built from.</summary>
internal static class RedirectRules
{
    public const byte Tcp = 6, Udp = 17;

    /// <summary>Offsets in the IPv4 header, and the length of an address.</summary>
    public const int SourceAt = 12, DestinationAt = 16, AddressLength = 4;

    /// <summary>RTN_LOCAL and RTN_BROADCAST (linux/rtnetlink.h).</summary>
    public const uint Local = 2, Broadcast = 3;

    /// <summary>Before Docker's own NAT rules in a container, which have the standard priority.</summary>
    public const int NatPriority = NfPriority.DestinationNat - 10;

    public static IReadOnlyList<byte> Protocols { get; } = [Udp, Tcp];

    public static NfExpressions To(byte protocol, ushort port = DnsPorts.Standard) =>
        new NfExpressions().MatchL4Protocol(protocol).MatchDestinationPort(port);

    /// <summary>Unlike source NAT, masquerading forgets its flows when the interface leaves, so a long-lived socket moves on.</summary>
    public static IEnumerable<(string, NfExpressions)> Masquerade(IPAddress gateway) => Protocols.Select(protocol =>
        ("ask from the container's address", To(protocol, DnsPorts.Redirected).MatchDestination(Only(gateway)).Masquerade()));

    public static NfExpressions Load(this NfExpressions e, int offset, int register = 0) =>
        e.Payload(NfPayloadBase.Network, offset, AddressLength, register);

    /// <summary>Leaves the checksums alone, so the addresses must have the same sum again when the packet leaves the table.</summary>
    public static NfExpressions Store(this NfExpressions e, int offset, int register = 0) =>
        e.PayloadSet(NfPayloadBase.Network, offset, AddressLength, register, checksumOffset: null, pseudoHeader: false);

    public static NfExpressions DestinationType(this NfExpressions e, NfCompare how, uint type) =>
        e.Fib(NfFibFlags.Destination, NfFibResult.AddressType, 0).Compare(how, 0, BitConverter.GetBytes(type));

    public static NfExpressions TranslateTo(this NfExpressions e, IPAddress address, int port) => e.Immediate(0, address.GetAddressBytes())
        .Immediate(1, [(byte)(port >> 8), (byte)port]).DestinationNat(NfFamily.IPv4, 0, 1);
}
