using System.Net;
using System.Net.Sockets;
using System.Text;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>The matches, sets and keys that the overlay's nftables tables are built from.</summary>
internal static class RuleParts
{
    internal const byte Udp = 17, Icmp6 = 58;
    internal const ushort TypeIPv4 = 0x0800, TypeArp = 0x0806, TypeIPv6 = 0x86dd;

    /// <summary>Length of an interface name in a key, and how many registers it takes.</summary>
    internal const int NameLength = 16, NameRegisters = 4;

    /// <summary>Offsets in an Ethernet header.</summary>
    internal const int SourceMac = 6, DestinationMac = 0;

    // NFT_REJECT_ICMPX_PORT_UNREACH.
    internal const byte PortUnreachable = 1;

    // NF_CT_STATE_* and IPS_DST_NAT (linux/netfilter/nf_conntrack_common.h).
    private const uint Invalid = 1, Established = 2, Related = 4, New = 8, Untracked = 64, DestinationNat = 1 << 5;

    internal static (string Comment, NfExpressions Expressions) Rule(string comment, Func<NfExpressions, NfExpressions> write) =>
        (comment, write(new NfExpressions()));

    internal static NfSet Set(string name, int length, params ReadOnlySpan<uint> fields) =>
        new(name) { KeyType = NfType.Concatenate(fields), KeyLength = length, HostByteOrderKey = fields is [NfType.InterfaceName] };

    internal static NfSet AddressSet(string name, bool ipv6) => ipv6 ? Set(name, 16, NfType.IPv6Address) : Set(name, 4, NfType.IPv4Address);

    internal static byte[] Key(string link)
    {
        var key = new byte[NameLength];
        Encoding.UTF8.TryGetBytes(link, key, out _);
        return key;
    }

    /// <summary>Padded, as a field of a concatenation.</summary>
    internal static byte[] Key(MacAddress mac)
    {
        var key = new byte[8];
        mac.Write(key);
        return key;
    }

    internal static bool IsIPv6(this IPAddress address) => address.AddressFamily == AddressFamily.InterNetworkV6;

    internal static NfExpressions Accept(this NfExpressions e) => e.Verdict(NfVerdict.Accept);

    internal static NfExpressions Drop(this NfExpressions e) => e.Verdict(NfVerdict.Drop);

    internal static byte[] Mac(MacAddress mac) => Key(mac)[..MacAddress.Length];

    internal static NfExpressions Goto(this NfExpressions e, string chain) => e.Verdict(NfVerdict.Goto(chain));

    internal static NfExpressions Jump(this NfExpressions e, string chain) => e.Verdict(NfVerdict.Jump(chain));

    internal static NfExpressions Assign(this NfExpressions e, NfMeta key, uint value) =>
        e.Immediate(0, BitConverter.GetBytes(value)).MetaSet(key, 0);

    internal static NfExpressions Is(this NfExpressions e, NfMeta key, uint value) =>
        e.Meta(key, 0).Compare(NfCompare.Equal, 0, BitConverter.GetBytes(value));

    internal static NfExpressions LoadMac(this NfExpressions e, int offset, int register) =>
        e.Payload(NfPayloadBase.LinkLayer, offset, MacAddress.Length, register);

    /// <summary>Packets of a tracked connection that go to whoever opened it.</summary>
    internal static NfExpressions IsReply(this NfExpressions e, bool so = true) =>
        e.Ct(NfCt.Direction, 0).Compare(NfCompare.Equal, 0, [so ? (byte)1 : (byte)0]);

    /// <summary>The EtherType behind a VLAN tag, if there is one.</summary>
    internal static NfExpressions EtherType(this NfExpressions e, ushort type) =>
        e.Meta(NfMeta.Protocol, 0).Compare(NfCompare.Equal, 0, [(byte)(type >> 8), (byte)type]);

    /// <summary>In an inet table.</summary>
    internal static NfExpressions Family(this NfExpressions e, bool ipv6) => e.MatchFamily(ipv6 ? NfFamily.IPv6 : NfFamily.IPv4);

    /// <inheritdoc cref="Family"/>
    internal static NfExpressions From(this NfExpressions e, IPNetwork range) => e.Family(range.BaseAddress.IsIPv6()).MatchSource(range);

    /// <inheritdoc cref="Family"/>
    internal static NfExpressions To(this NfExpressions e, IPNetwork range) => e.Family(range.BaseAddress.IsIPv6()).MatchDestination(range);

    internal static NfExpressions UdpPort(this NfExpressions e, int port) => e.MatchL4Protocol(Udp).MatchDestinationPort((ushort)port);

    internal static NfExpressions InputIn(this NfExpressions e, string set, bool inverted = false) =>
        e.Meta(NfMeta.InputInterfaceName, 0).Lookup(set, 0, inverted);

    internal static NfExpressions OutputIn(this NfExpressions e, string set, bool inverted = false) =>
        e.Meta(NfMeta.OutputInterfaceName, 0).Lookup(set, 0, inverted);

    /// <summary>Packets whose source is routed through the link that they came in by.</summary>
    internal static NfExpressions HasReversePath(this NfExpressions e) =>
        e.Fib(NfFibFlags.Source | NfFibFlags.InputInterface, NfFibResult.OutputInterface, 0).Compare(NfCompare.NotEqual, 0, new byte[4]);

    /// <summary>Packets that start a flow or belong to none.</summary>
    internal static NfExpressions NotEstablished(this NfExpressions e) => e.HasBits(NfCt.State, New | Invalid | Untracked, true);

    /// <summary>Packets that conntrack cannot place, such as a FIN of a flow that it has forgotten. NAT skips them.</summary>
    internal static NfExpressions IsInvalid(this NfExpressions e) => e.HasBits(NfCt.State, Invalid, true);

    internal static NfExpressions IsEstablished(this NfExpressions e) => e.HasBits(NfCt.State, Established | Related, true);

    /// <summary>Flows whose destination was translated (or not), as that of a published port is.</summary>
    internal static NfExpressions Translated(this NfExpressions e, bool so = true) => e.HasBits(NfCt.Status, DestinationNat, so);

    /// <summary>Makes the kernel's table this one.</summary>
    /// <returns>Whether the kernel has it now.</returns>
    internal static bool Ensure(this Reconciliation report, string scope, NfTables kernel, OwnedTable table) =>
        table.IsIn(kernel) || report.Repair(scope, $"set {table.Table}", () => table.Replace(kernel));

    internal static void Remove(this Reconciliation report, string scope, NfTables kernel, NfTable table)
    {
        if (OwnedTable.Exists(kernel, table))
            report.Repair(scope, $"delete {table}", () => OwnedTable.Remove(kernel, table));
    }

    private static NfExpressions HasBits(this NfExpressions e, NfCt key, uint bits, bool any) => e.Ct(key, 0)
        .Bitwise(0, 0, BitConverter.GetBytes(bits), new byte[4]).Compare(any ? NfCompare.NotEqual : NfCompare.Equal, 0, new byte[4]);

    /// <summary>A SYN or a SYN-ACK.</summary>
    internal static NfExpressions TcpHandshake(this NfExpressions e)
    {
        const byte tcp = 6, flagsOffset = 13, syn = 2;
        return e.MatchL4Protocol(tcp).Payload(NfPayloadBase.Transport, flagsOffset, 1, 0).Bitwise(0, 0, [syn], [0])
            .Compare(NfCompare.NotEqual, 0, [0]);
    }

    /// <summary>Lowers the MSS to the MTU less the IP and TCP headers.</summary>
    internal static NfExpressions FitTcpMss(this NfExpressions e, int mtu, bool ipv6) => e.LowerTcpMss((ushort)(mtu - (ipv6 ? 60 : 40)));
}
