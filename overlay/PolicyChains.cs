using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using NamedRule = (string Comment, OverlayNet.Kernel.Netlink.NfExpressions Expressions);
using static OverlayNet.Overlay.RuleParts;

namespace OverlayNet.Overlay;

/// <summary>
/// What the two tables of a policy have in common. While a packet is judged, its mark is the source's identity and its priority the
/// destination's: nft(8) could not list a rule that joins the results of two maps.
/// </summary>
internal static class PolicyChains
{
    public const string TableName = "overlaynet-policy";

    /// <summary>Chains. Each table defines the last three itself.</summary>
    public const string Judge = "judge", Permit = "permit", Pass = "pass", Admit = "admit", Tolerate = "tolerate", Refuse = "refuse";

    /// <summary>Sets.</summary>
    public const string Containers = "containers", Routers = "routers", Indirect = "indirect", Seen = "seen", Denied = "denied",
        Overflow = "overflow";

    /// <summary>The mark with which the bridged table hands a frame to the routed one, which can answer it.</summary>
    public const uint RefusedMark = 3;

    public const byte Icmp = 1, Tcp = 6;
    public const int MaxRecords = 4096;

    public static readonly TimeSpan RecordTimeout = TimeSpan.FromMinutes(10);
    public static readonly bool[] Families = [false, true];

    private const string Nodes = "nodes", Allowed = "allowed", EnforcedIngress = "enforced_ingress",
        EnforcedEgress = "enforced_egress";

    private static readonly uint[] FlowKey = [NfType.Mark, NfType.ClassId, NfType.InetProtocol, NfType.InetService];

    public static OwnedTable Layout(NfFamily family, params IEnumerable<NfSet> sets) => new OwnedTable(new NfTable(family, TableName))
    {
        Sets =
        [
            Set(Nodes, MacAddress.Length, NfType.EtherAddress),
            IdentityMap(Routers, MacAddress.Length, NfType.EtherAddress),
            .. Families.Select(ipv6 => IdentityMap(Of(Containers, ipv6), 8 + Length(ipv6), NfType.EtherAddress, AddressType(ipv6))),
            Set(Allowed, 16, FlowKey),
            .. new[] { EnforcedIngress, EnforcedEgress, Indirect }.Select(IdentitySet),
            Record(Set(Seen, 16, FlowKey)),
            Record(Set(Denied, 16, FlowKey)),
            Record(Set(Overflow, 1, NfType.InetProtocol)),
            .. sets,
        ],
    }
        .With(new NfChain(Pass), Rule("", e => e.Assign(NfMeta.Mark, 0).Assign(NfMeta.Priority, 0).Accept()))
        .With(new NfChain(Permit), [.. Lookups(anySource: false), .. Lookups(anySource: true)])
        .With(new NfChain(Judge),
        [
            Rule("", e => e.Jump(Permit)),
            Rule("no rule", e => e.Has(NfMeta.Priority, EnforcedIngress).Goto(Refuse)),
            Rule("no rule", e => e.Has(NfMeta.Priority, Indirect).Has(NfMeta.Mark, EnforcedEgress).Goto(Refuse)),
            Rule("not enforced", e => e.Goto(Tolerate)),
        ]);

    public static IEnumerable<NfElement> Elements(PolicyConfig policy) =>
    [
        .. policy.NodeMacs.Select(mac => NfElement.Of(Nodes, Mac(mac))),
        .. policy.Containers.Select(container => NfElement.Of(Routers, Mac(container.Mac), Number(container.RoutedIdentity))),
        .. from container in policy.Containers
           from address in container.Addresses
           select NfElement.Of(Of(Containers, address.IsIPv6()), [.. Key(container.Mac), .. address.GetAddressBytes()],
               Number(container.Identity)),
        .. policy.Permissions.Select(one =>
            NfElement.Of(Allowed, [.. Number(one.From), .. Number(one.To), .. Port(one.Protocol, one.Port)])),
        .. Members(EnforcedIngress, policy.EnforcedIngress),
        .. Members(EnforcedEgress, policy.EnforcedEgress),
        .. Members(Indirect, policy.Containers.Select(one => one.RoutedIdentity).Concat(policy.Outside.Select(one => one.Identity))
            .Concat(policy.External)),
    ];

    /// <summary>Accepts frames from or to a node's own link.</summary>
    public static NamedRule[] PassNodes(string comment, int mac) =>
    [
        Rule(comment, e => e.LoadMac(mac, 0).Lookup(Nodes, 0).Accept()),
        Rule(comment, e => e.Payload(NfPayloadBase.LinkLayer, mac, 2, 0).Compare(NfCompare.Equal, 0, ReturnPath.MacPrefix).Accept()),
    ];

    /// <summary>A container is known by its MAC and its address together: it can forge an address, and forward with its MAC.</summary>
    /// <param name="family">Matches an address family.</param>
    public static NamedRule[] Identify(NfMeta into, int mac, Func<NfExpressions, bool, NfExpressions> family) =>
    [
        Rule("not known", e => e.Assign(into, PolicyConfig.Unknown)),
        Rule("a container as a router", e => e.LoadMac(mac, 0).Map(Routers, 0, 0).MetaSet(into, 0)),
        .. Families.Select(ipv6 => Rule("a container", e => family(e, ipv6).LoadMac(mac, 0)
            .LoadAddress(ipv6, mac == DestinationMac, 2).Map(Of(Containers, ipv6), 0, 0).MetaSet(into, 0))),
    ];

    /// <summary>A chain that adds the flow to a set. The key's second field is the destination's identity or its address.</summary>
    public static OwnedTable WithRecord(this OwnedTable table, string set, bool? ipv6 = null)
    {
        NfExpressions Update(NfExpressions e, bool hasPort)
        {
            var protocol = ipv6 is true ? 5 : 2;
            e.Meta(NfMeta.Mark, 0);
            (ipv6 is { } six ? e.LoadAddress(six, isDestination: true, 1) : e.Meta(NfMeta.Priority, 1))
                .Meta(NfMeta.L4Protocol, protocol).LoadPort(isDestination: true, protocol + 1);
            return (hasPort ? e : e.Clear(protocol + 1, 2)).Dynset(NfDynset.Update, set, 0).Verdict(NfVerdict.Return);
        }
        return table.With(new NfChain(set),
            Rule("TCP", e => Update(e.MatchL4Protocol(Tcp), hasPort: true)),
            Rule("UDP", e => Update(e.MatchL4Protocol(Udp), hasPort: true)),
            Rule("no ports", e => Update(e, hasPort: false)),
            Rule("the set is full", e =>
                e.LoadPort(isDestination: true, 0).Meta(NfMeta.L4Protocol, 0).Dynset(NfDynset.Update, Overflow, 0)));
    }

    /// <summary>The client tries again, and its node knows more by then.</summary>
    public static NamedRule[] DropUnknown() =>
        Array.ConvertAll([NfMeta.Mark, NfMeta.Priority], end =>
            Rule("not known yet", e => e.Is(end, PolicyConfig.Unknown).Counter().Drop()));

    public static NfSet Record(NfSet set) =>
        set with { Flags = NfSetFlags.Dynamic | NfSetFlags.Timeout, Timeout = RecordTimeout, Size = MaxRecords };

    public static NfSet IdentitySet(string name) => Set(name, 4, NfType.Mark) with { HostByteOrderKey = true };

    public static NfSet IdentityMap(string name, int length, params ReadOnlySpan<uint> fields) =>
        NfSet.Map(name, NfType.Concatenate(fields), length, NfType.Mark, 4) with { HostByteOrderData = true };

    public static IEnumerable<NfElement> Members(string set, IEnumerable<uint> identities) =>
        identities.Select(identity => NfElement.Of(set, Number(identity)));

    public static string Of(string set, bool ipv6) => set + (ipv6 ? "6" : "4");

    public static int Length(bool ipv6) => ipv6 ? 16 : 4;

    public static uint AddressType(bool ipv6) => ipv6 ? NfType.IPv6Address : NfType.IPv4Address;

    public static NfElement Address(string set, IPAddress address, ReadOnlySpan<byte> data = default) =>
        NfElement.Of(Of(set, address.IsIPv6()), address.GetAddressBytes(), data);

    public static byte[] Number(uint identity) => BitConverter.GetBytes(identity);

    /// <summary>Two fields of a concatenation.</summary>
    public static byte[] Port(byte protocol, ushort port) => [protocol, 0, 0, 0, (byte)(port >> 8), (byte)port, 0, 0];

    public static NfExpressions Has(this NfExpressions e, NfMeta key, string set, bool inverted = false) =>
        e.Meta(key, 0).Lookup(set, 0, inverted);

    public static NfExpressions LoadPort(this NfExpressions e, bool isDestination, int register) =>
        e.Payload(NfPayloadBase.Transport, isDestination ? 2 : 0, 2, register);

    /// <summary>The key's fields are cleared from the right, so that one set serves rules with and without a protocol or port.</summary>
    private static IEnumerable<NamedRule> Lookups(bool anySource) =>
        ((string[])["the port", "ping", "all ports"]).Select((comment, cleared) => Rule(comment, e =>
        {
            if (anySource)
                e.Has(NfMeta.Mark, Indirect, inverted: true).Meta(NfMeta.Mark, 0).Clear(0, 4);
            else
                e.Meta(NfMeta.Mark, 0);
            e.Meta(NfMeta.Priority, 1).Meta(NfMeta.L4Protocol, 2);
            if (cleared > 1)
                e.Clear(2, 1);
            e.LoadPort(isDestination: true, 3);
            return (cleared > 0 ? e.Clear(3, 2) : e).Lookup(Allowed, 0).Goto(Admit);
        }));

    private static NfExpressions Clear(this NfExpressions e, int register, int length) =>
        e.Bitwise(register, register, new byte[length], new byte[length]);
}
