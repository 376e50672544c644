using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using NamedRule = (string Comment, OverlayNet.Kernel.Netlink.NfExpressions Expressions);
using static OverlayNet.Overlay.PolicyChains;
using static OverlayNet.Overlay.RuleParts;

namespace OverlayNet.Overlay;

/// <summary>
/// The table that judges frames between containers, on the sender's node and again on the receiver's. The bridge tracks no connections,
/// so of TCP only the opening SYN is judged, and UDP replies are recognised by a set. One hook covers all ports, also new ones.
/// </summary>
internal static class BridgedPolicy
{
    /// <summary>The replies that are expected: server's MAC, client's MAC, server's port, client's port.</summary>
    public const string Replies = "replies";

    private const string VipReplies = "vip_replies", Vips = "vips", Local = "local";
    private const byte Syn = 0x02, Ack = 0x10, Igmp = 2, FragmentHeader = 44, PacketForHost = 0;

    // Echo replies and errors; for IPv6 also multicast listener discovery and neighbour discovery.
    private static readonly (byte Protocol, byte First, byte Last)[] Control =
        [(Icmp, 0, 0), (Icmp, 3, 3), (Icmp, 11, 12), (Icmp6, 1, 4), (Icmp6, 129, 136), (Icmp6, 143, 143)];

    // 32768, the default start of net.ipv4.ip_local_port_range.
    private static readonly byte[] FirstEphemeralPort = [0x80, 0];

    public static OwnedTable Build(MacAddress gateway) => Layout(NfFamily.Bridge,
        [
            Expected(Set(Replies, 24, NfType.EtherAddress, NfType.EtherAddress, NfType.InetService, NfType.InetService)),
            Expected(Set(VipReplies, 16, NfType.EtherAddress, NfType.InetService, NfType.InetService)),
            Set(Local, MacAddress.Length, NfType.EtherAddress),
            .. Families.Select(ipv6 => AddressSet(Of(Vips, ipv6), ipv6)),
        ])
        .WithRecord(Seen)
        .WithRecord(Denied)
        .With(new NfChain(Admit),
            Rule("the sender's node records", e => FromThisNode(e).Jump(Seen)),
            Rule("expect a reply", e => ReplyKey(e.MatchL4Protocol(Udp), isReply: false).Dynset(NfDynset.Update, Replies, 0)),
            Rule("", e => e.Goto(Pass)))
        .With(new NfChain(Tolerate),
            // If it counted as a request, the client's next datagrams would count as replies, and never be recorded.
            Rule("probably a reply to a request from before this table", e => e.MatchL4Protocol(Udp)
                .LoadPort(isDestination: false, 0).Compare(NfCompare.Less, 0, FirstEphemeralPort)
                .LoadPort(isDestination: true, 0).Compare(NfCompare.GreaterOrEqual, 0, FirstEphemeralPort).Goto(Pass)),
            Rule("", e => e.Goto(Admit)))
        .With(new NfChain(Refuse),
        [
            .. DropUnknown(),
            Rule("the sender's node records", e => FromThisNode(e).Jump(Denied)),
            Rule("nobody to answer for", e => e.Is(NfMeta.Priority, PolicyConfig.Multicast).Drop()),
            Rule("an answer could leave the network", e => e.Has(NfMeta.Mark, Indirect).Drop()),
            // Some kernels lack CONFIG_NFT_BRIDGE_REJECT.
            Rule("the inet table answers", e => e.Assign(NfMeta.Mark, RefusedMark).Assign(NfMeta.Priority, 0)
                .Immediate(0, [PacketForHost]).MetaSet(NfMeta.PacketType, 0).Immediate(0, Mac(gateway))
                .PayloadSet(NfPayloadBase.LinkLayer, DestinationMac, MacAddress.Length, 0, checksumOffset: null, pseudoHeader: false)
                .Accept()),
        ])
        .With(NfChain.Base("prerouting", "filter", NfHook.PreRouting, NfPriority.Filter),
        [
            Rule("opens no connection", e => e.MatchL4Protocol(Tcp).Payload(NfPayloadBase.Transport, 13, 1, 0)
                .Bitwise(0, 0, [Syn | Ack], [0]).Compare(NfCompare.NotEqual, 0, [Syn]).Accept()),
            .. PassNodes("judged by the inet table", SourceMac),
            .. Families.Select(ipv6 => Rule("expect a reply through IPVS", e => AtVip(e, ipv6, isDestination: true).LoadMac(SourceMac, 0)
                .LoadPort(isDestination: true, 2).LoadPort(isDestination: false, 3).Dynset(NfDynset.Update, VipReplies, 0))),
            .. PassNodes("for the inet table", DestinationMac),
            Rule("reply", e => ReplyKey(e.MatchL4Protocol(Udp), isReply: true).Lookup(Replies, 0)
                .Dynset(NfDynset.Update, Replies, 0).Accept()),
            .. Families.SelectMany(RepliesThroughIpvs),
            Rule("ARP", e => e.EtherType(TypeArp).Accept()),
            Rule("IGMP", e => e.MatchL4Protocol(Igmp).Accept()),
            .. Control.Select(types => Rule("ICMP", e => e.MatchL4Protocol(types.Protocol).Payload(NfPayloadBase.Transport, 0, 1, 0)
                .Compare(NfCompare.GreaterOrEqual, 0, [types.First]).Compare(NfCompare.LessOrEqual, 0, [types.Last]).Accept())),
            Rule("later fragment", e => Family(e, ipv6: false).Payload(NfPayloadBase.Network, 6, 2, 0)
                .Bitwise(0, 0, [0x1f, 0xff], [0, 0]).Compare(NfCompare.NotEqual, 0, [0, 0]).Accept()),
            Rule("later fragment", e => Family(e, ipv6: true).ExtensionHeader(FragmentHeader, 2, 2, 0)
                .Bitwise(0, 0, [0xff, 0xf8], [0, 0]).Compare(NfCompare.NotEqual, 0, [0, 0]).Accept()),
            .. Identify(NfMeta.Mark, SourceMac, Family),
            .. Identify(NfMeta.Priority, DestinationMac, Family),
            Rule("multicast and broadcast", e => e.Payload(NfPayloadBase.LinkLayer, DestinationMac, 1, 0).Bitwise(0, 0, [1], [0])
                .Compare(NfCompare.Equal, 0, [1]).Assign(NfMeta.Priority, PolicyConfig.Multicast)),
            Rule("multicast from a link-local address", e => Family(e.Is(NfMeta.Priority, PolicyConfig.Multicast), ipv6: true)
                .LoadMac(SourceMac, 0).LoadAddress(ipv6: true, isDestination: false, 2)
                .Bitwise(2, 2, [0xff, 0xc0, .. new byte[14]], new byte[16]).Map(Of(Containers, ipv6: true), 0, 0).MetaSet(NfMeta.Mark, 0)),
            Rule("", e => e.Goto(Judge)),
        ]);

    public static IEnumerable<NfElement> Elements(PolicyConfig policy) =>
    [
        .. PolicyChains.Elements(policy),
        .. policy.Containers.Where(container => container.IsLocal).Select(container => NfElement.Of(Local, Mac(container.Mac))),
        .. policy.Containers.Select(container =>
            NfElement.Of(Of(Containers, ipv6: true), [.. Key(container.Mac), 0xfe, 0x80, .. new byte[14]], Number(container.Identity))),
        .. policy.Vips.Select(vip => Address(Vips, vip)),
    ];

    /// <summary>A backend of IPVS answers the client directly, from the VIP. Only the client's node has seen the client's MAC.</summary>
    private static NamedRule[] RepliesThroughIpvs(bool ipv6) =>
    [
        Rule("reply through IPVS", e => AtVip(e, ipv6, isDestination: false).LoadMac(DestinationMac, 0).LoadPort(isDestination: false, 2)
            .LoadPort(isDestination: true, 3).Lookup(VipReplies, 0).Dynset(NfDynset.Update, VipReplies, 0).Accept()),
        Rule("the client's node decides", e => FromThisNode(AtVip(e, ipv6, isDestination: false))
            .LoadMac(DestinationMac, 0).Lookup(Local, 0, inverted: true).LoadMac(DestinationMac, 0).Map(Routers, 0, 0).Accept()),
    ];

    private static NfExpressions AtVip(NfExpressions e, bool ipv6, bool isDestination) =>
        Family(e.MatchL4Protocol(Udp), ipv6).LoadAddress(ipv6, isDestination, 0).Lookup(Of(Vips, ipv6), 0);

    private static NfExpressions ReplyKey(NfExpressions e, bool isReply) => e.LoadMac(isReply ? SourceMac : DestinationMac, 0)
        .LoadMac(isReply ? DestinationMac : SourceMac, 2).LoadPort(isDestination: !isReply, 4).LoadPort(isDestination: isReply, 5);

    private static NfExpressions Family(NfExpressions e, bool ipv6) => e.EtherType(ipv6 ? TypeIPv6 : TypeIPv4);

    private static NfExpressions FromThisNode(NfExpressions e) => e.MatchInputInterface(NetworkReconciler.VxlanName, inverted: true);

    /// <summary>The timeout is conntrack's.</summary>
    private static NfSet Expected(NfSet set) =>
        set with { Flags = NfSetFlags.Dynamic | NfSetFlags.Timeout, Timeout = TimeSpan.FromSeconds(120), Size = 262_144 };
}
