using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using NamedRule = (string Comment, OverlayNet.Kernel.Netlink.NfExpressions Expressions);
using static OverlayNet.Overlay.PolicyChains;
using static OverlayNet.Overlay.RuleParts;

namespace OverlayNet.Overlay;

/// <summary>
/// The table that judges what the network's namespace routes: egress, the host's connections, and service VIPs that no container has
/// translated. It comes before NAT, which hides the source. Each packet of a request is judged, so a connection ends with its rule.
/// </summary>
internal static class RoutedPolicy
{
    /// <summary>Suffix of the records that have an outside address in place of the destination's identity.</summary>
    public const string Out = "_out";

    private const string Answer = "answer", Locate = "locate", ByAddress = "by_address", Inside = "inside", Ports = "ports",
        External = "external", Outside = "outside", RecordedEgress = "recorded_egress";

    // NF_CT_STATE_RELATED and RTN_UNICAST.
    private const uint Related = 4, Unicast = 1;

    private static readonly string[] Records = [Seen, Denied];

    public static OwnedTable Build(IEnumerable<IPNetwork> subnets) => Records.Aggregate(
        Layout(NfFamily.Inet,
        [
            IdentitySet(Outside),
            IdentitySet(RecordedEgress),
            .. Families.SelectMany(Sets),
        ]),
        (table, record) => table.WithRecord(record).WithRecord(Of(record + Out, false), false).WithRecord(Of(record + Out, true), true))
        .With(new NfChain(Answer),
            Rule("", e => e.Assign(NfMeta.Mark, 0).MatchL4Protocol(Tcp).Reject(NfReject.TcpReset)),
            Rule("", e => e.Reject(NfReject.IcmpxUnreachable, PortUnreachable)))
        .With(new NfChain(Admit), [.. RecordIn(Seen), Rule("", e => e.Goto(Pass))])
        .With(new NfChain(Tolerate), Rule("", e => e.Goto(Admit)))
        .With(new NfChain(Refuse),
        [
            .. DropUnknown(),
            .. RecordIn(Denied),
            Rule("an answer could leave the network", e => e.Has(NfMeta.Mark, Indirect).Drop()),
            Rule("", e => e.Goto(Answer)),
        ])
        .With(new NfChain(Locate), Families.SelectMany(OutsideLookups))
        .With(new NfChain(ByAddress), Rule("", e => e.Jump(Locate)), Rule("", e => e.Jump(Permit)))
        // Before conntrack, which has not seen the bridged packets of the flow.
        .With(NfChain.Base("refused", "filter", NfHook.PreRouting, NfPriority.Raw - 10),
            Rule("refused by the bridge table", e => e.Is(NfMeta.Mark, RefusedMark).Goto(Answer)))
        // Before the tables that set marks of their own.
        .With(NfChain.Base("prerouting", "filter", NfHook.PreRouting, NfPriority.Mangle - 10),
        [
            Rule("reply", e => e.IsReply().Accept()),
            Rule("ICMP error", e => e.Ct(NfCt.State, 0).Bitwise(0, 0, Number(Related), new byte[4])
                .Compare(NfCompare.NotEqual, 0, new byte[4]).Accept()),
            Rule("for this node", e => e.Is(NfMeta.Mark, PolicyConfig.ExemptMark).Accept()),
            Rule("from this node", e => e.MatchInputInterface("lo").Accept()),
            Rule("to an export", e => e.MatchInputPrefix(PeerLink.Prefix).Accept()),
            .. PassNodes("judged by another node", SourceMac),
            Rule("neighbour discovery", e => e.MatchL4Protocol(Icmp6).Payload(NfPayloadBase.Transport, 0, 1, 0)
                .Compare(NfCompare.GreaterOrEqual, 0, [135]).Compare(NfCompare.LessOrEqual, 0, [136]).Accept()),
            .. Identify(NfMeta.Mark, SourceMac, RuleParts.Family),
            Rule("the host", e => e.MatchInputInterface(TransitReconciler.InsideName).Assign(NfMeta.Mark, PolicyConfig.Host)),
            .. Families.SelectMany(ServerLookups),
            Rule("DNS and published ports", e => e.Fib(NfFibFlags.Destination, NfFibResult.AddressType, 0)
                .Compare(NfCompare.NotEqual, 0, Number(Unicast)).Goto(Pass)),
            .. subnets.Select(subnet => Rule("not known", e => e.To(subnet).Assign(NfMeta.Priority, PolicyConfig.Unknown).Goto(Judge))),
            Rule("open egress", e => e.Has(NfMeta.Mark, RecordedEgress, inverted: true).Goto(Pass)),
            Rule("egress", e => e.Jump(Locate)),
            Rule("egress", e => e.Goto(Judge)),
        ]);

    public static IEnumerable<NfElement> Elements(PolicyConfig policy) =>
    [
        .. PolicyChains.Elements(policy),
        .. from container in policy.Containers
           from address in container.Addresses
           select Address(Inside, address, Number(container.Identity)),
        .. policy.Servers.Select(server => server.Protocol == 0 ? Address(Inside, server.Address, Number(server.Identity))
            : NfElement.Of(Of(Ports, server.Address.IsIPv6()), [.. server.Address.GetAddressBytes(), .. Port(server.Protocol, server.Port)],
                Number(server.Identity))),
        .. policy.ExternalAddresses.Select(address => Address(External, address)),
        .. Members(Outside, policy.Outside.Select(one => one.Identity)),
        .. Members(RecordedEgress, policy.RecordedEgress),
        .. policy.Outside.OrderByDescending(one => one.Range.PrefixLength).SelectMany(one => Expand(one.Range, one.Identity))
            .DistinctBy(element => (element.Set, element.Key)),
    ];

    private static IEnumerable<NfSet> Sets(bool ipv6) =>
    [
        .. Enumerable.Range(0, Length(ipv6) + 1).Select(bytes => Prefixes(ipv6, bytes)).Append(Of(Inside, ipv6))
            .Select(name => IdentityMap(name, Length(ipv6), AddressType(ipv6))),
        AddressSet(Of(External, ipv6), ipv6),
        IdentityMap(Of(Ports, ipv6), Length(ipv6) + 8, AddressType(ipv6), NfType.InetProtocol, NfType.InetService),
        .. Records.Select(record => Record(
            Set(Of(record + Out, ipv6), Length(ipv6) + 12, NfType.Mark, AddressType(ipv6), NfType.InetProtocol, NfType.InetService))),
    ];

    private static NamedRule[] RecordIn(string record) =>
    [
        Rule("inside", e => e.Has(NfMeta.Priority, Outside, inverted: true).Jump(record)),
        .. Families.Select(ipv6 => Rule("outside", e => e.Has(NfMeta.Priority, Outside).Family(ipv6).Jump(Of(record + Out, ipv6)))),
    ];

    private static NamedRule[] ServerLookups(bool ipv6) =>
    [
        Rule("an external backend's address", e => e.Family(ipv6).LoadDestination(ipv6).Lookup(Of(External, ipv6), 0).Jump(ByAddress)),
        Rule("an external backend", e => JudgeAs(e.Family(ipv6).LoadDestination(ipv6).Meta(NfMeta.L4Protocol, Length(ipv6) / 4)
            .LoadPort(isDestination: true, Length(ipv6) / 4 + 1), Of(Ports, ipv6))),
        Rule("a container or service", e => JudgeAs(e.Family(ipv6).LoadDestination(ipv6), Of(Inside, ipv6))),
    ];

    /// <summary>A longest-prefix match by hash lookups, one for each whole number of bytes, so that rules change only elements.</summary>
    private static IEnumerable<NamedRule> OutsideLookups(bool ipv6) =>
        from bytes in Enumerable.Range(0, Length(ipv6) + 1).Reverse()
        let mask = (byte[])[.. Enumerable.Repeat(byte.MaxValue, bytes), .. new byte[Length(ipv6) - bytes]]
        select Rule("", e => e.Family(ipv6).LoadDestination(ipv6).Bitwise(0, 0, mask, new byte[mask.Length])
            .Map(Prefixes(ipv6, bytes), 0, 0).MetaSet(NfMeta.Priority, 0).Verdict(NfVerdict.Return));

    private static string Prefixes(bool ipv6, int bytes) => $"{Of("prefixes", ipv6)}_{bytes * 8}";

    private static NfExpressions JudgeAs(NfExpressions e, string map) => e.Map(map, 0, 0).MetaSet(NfMeta.Priority, 0).Goto(Judge);

    /// <summary>Up to 128 prefixes of a whole number of bytes.</summary>
    private static IEnumerable<NfElement> Expand(IPNetwork range, uint identity)
    {
        var bytes = (range.PrefixLength + 7) / 8;
        return Enumerable.Range(0, 1 << (bytes * 8 - range.PrefixLength)).Select(offset =>
        {
            var key = range.BaseAddress.GetAddressBytes();
            key[Math.Max(bytes - 1, 0)] += (byte)offset;
            return NfElement.Of(Prefixes(range.BaseAddress.IsIPv6(), bytes), key, Number(identity));
        });
    }
}
