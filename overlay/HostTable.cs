using System.Net;
using OverlayNet.Kernel.Netlink;
using NamedRule = (string Comment, OverlayNet.Kernel.Netlink.NfExpressions Expressions);
using static OverlayNet.Kernel.NetworkPrefix;
using static OverlayNet.Overlay.RuleParts;

namespace OverlayNet.Overlay;

/// <summary>
/// A node's nftables table on its host. An accept here only ends this table's part: the operator's rules still see the packet. What
/// changes with the host's links or the cluster's members is in sets. No rule needs a link to exist, so a saved copy loads at boot. Pure.
/// </summary>
/// <param name="dockerBridges">Docker's bridges, as far as their names do not show it.</param>
internal sealed class HostTable(OverlayConfig config, HostLinks links, HostForwarding forwarding, IEnumerable<string> dockerBridges)
{
    /// <summary>The tables of releases that turned forwarding on for all traffic have no comment.</summary>
    internal const string Comment = "overlaynet host";

    internal const string Members = "members";
    private const string Guarded = "guarded", Known = "links", Bridges = "bridges", BridgeMacs = "bridge_macs",
        RuntimeBridges = "runtime_bridges", Lookalikes = "other_bridges", DnsClients = "dns_clients",
        FromNetworks = "from_networks", VxlanIn = "vxlan_in", VxlanOut = "vxlan_out", VxlanForward = "vxlan_forward";

    // A set of fixed size is a simpler hash table, which saves each VXLAN packet about as much as the rest of its check costs.
    private const int FixedMembers = 8192;

    // ARPHRD_ETHER.
    private const ushort Ethernet = 1;
    private static readonly IPNetwork Loopback4 = IPNetwork.Parse("127.0.0.0/8"), Loopback6 = IPNetwork.Parse("::1/128");
    private readonly string _transit = TransitReconciler.OutsidePrefix + config.NodeShortId;
    private readonly bool _ipv6 = config.UnderlayAddress.IsIPv6(), _egress = config.Networks.Any(network => network.HasTransit);
    private readonly IPNetwork _self = Only(config.UnderlayAddress);

    // The UDP port is ours only while a network uses it.
    private readonly bool _vxlan = config.Networks.Any(network => !network.Encrypted);

    internal static NfTable Name(string nodeShortId) => new(NfFamily.Inet, $"overlaynet-{nodeShortId}");

    // A nat chain turns connection tracking on, which a node without egress does not need.
    internal OwnedTable Build() => WithTunnelOnly(
        _egress ? Filter().With(NfChain.Base("postrouting", "nat", NfHook.PostRouting, NfPriority.SourceNat), SourceNat()) : Filter());

    private OwnedTable WithTunnelOnly(OwnedTable table) => config.TunnelOnly.Ranges.Count == 0 ? table : config.TunnelOnly.AddTo(
        table.With(NfChain.Base("tracked_output", "filter", NfHook.Output, NfPriority.Filter), config.TunnelOnly.Jumps()),
        Rule("to a network of this host", e => e.MatchOutputPrefix(TransitReconciler.OutsidePrefix).Verdict(NfVerdict.Return)),
        Rule("to this host or one of its bridges", e => e.OutputIn(DnsClients).Verdict(NfVerdict.Return)));

    private OwnedTable Filter() => new OwnedTable(Name(config.NodeShortId), Comment)
    {
        Sets =
        [
            AddressSet(Members, _ipv6) with { Size = config.Cluster?.OtherNodes.Count > FixedMembers ? 0 : FixedMembers },
            .. new[] { Guarded, Known, RuntimeBridges, Lookalikes, DnsClients }.Select(name => Set(name, NameLength, NfType.InterfaceName)),
            Set(Bridges, 2 * NameLength, NfType.InterfaceName, NfType.InterfaceName),
            Set(BridgeMacs, NameLength + 8, NfType.InterfaceName, NfType.EtherAddress),
        ],
        Elements = [.. Elements().Distinct()],
    }
        // No input chain: every packet between two hosts would pay for one more.
        .With(NfChain.Base("prerouting", "filter", NfHook.PreRouting, NfPriority.Raw), Received())
        .With(NfChain.Base("output", "filter", NfHook.Output, NfPriority.Raw),
        [
            .. When(_vxlan, Rule("VXLAN", e => e.UdpPort(config.VxlanPort).NoTrack())),
            // Rootless containers send through sockets of the host. The kernel's own VXLAN packets have no user.
            Rule("VXLAN from users", e => e.Meta(NfMeta.SocketUid, 0).Compare(NfCompare.NotEqual, 0, new byte[4]).UdpPort(config.VxlanPort)
                .Verdict(NfVerdict.Goto(VxlanOut))),
        ])
        .With(NfChain.Base("forward", "filter", NfHook.Forward, NfPriority.Filter), Forward())
        .With(new NfChain(FromNetworks), _egress ? Egress() : [])
        .With(new NfChain(VxlanIn), UnusualVxlan())
        .With(new NfChain(VxlanOut), [.. OtherVxlan(NfVerdict.Accept), Rule("to a member", e => ToMember(e).Drop())])
        .With(new NfChain(VxlanForward),
        [
            .. OtherVxlan(NfVerdict.Return),
            Rule("this host routes between members", e => FromMember(e).HasReversePath().Verdict(NfVerdict.Return)),
            Rule("would be masqueraded to a member's address", e => e.Counter().Drop()),
        ]);

    private IEnumerable<NfElement> Elements() =>
    [
        .. (config.Cluster?.OtherNodes.AsEnumerable() ?? []).Where(address => address.IsIPv6() == _ipv6)
            .Select(address => NfElement.Of(Members, address.GetAddressBytes())),
        .. Names(Guarded, forwarding.Guarded4),
        .. Names(Known, forwarding.Guarded4.Count == 0 ? [] : links.Routed.Select(link => link.Name)),
        .. Names(RuntimeBridges, dockerBridges.Where(name => name != links.Having(config.UnderlayAddress)?.Name)),
        .. Names(Lookalikes, links.Lookalikes.Select(link => link.Name)),
        .. Names(DnsClients, links.LocalBridges(config.UnderlayAddress).Select(link => link.Name).Append("lo")),
        .. links.Bridges.Select(bridge => NfElement.Of(Bridges, [.. Key(bridge.Name), .. Key(bridge.Name)])),
        .. links.Bridges.Select(bridge => NfElement.Of(BridgeMacs, [.. Key(bridge.Name), .. Key(bridge.Mac ?? default)])),
    ];

    private IEnumerable<NamedRule> Received() =>
    [
        .. _vxlan ? ReceivedVxlan() : [],
        // Links to networks that publish ports route loopback addresses, for the host's own clients. Replies to those get
        // their addresses back only after this chain.
        .. When(_egress,
            Rule("loopback addresses are the host's own", e => e.MatchInputPrefix(_transit).To(Loopback4).Drop()),
            Rule("nobody else has loopback addresses", e => e.MatchInputPrefix(_transit).From(Loopback4).Drop())),
        // An address of a real link was set by the operator, to be reached there.
        .. config.ResolverAddresses.Where(address => links.Having(address) is null).Select(address =>
            Rule("the resolver is for this host and its containers", e => e.To(Only(address)).InputIn(DnsClients, inverted: true).Drop())),
    ];

    /// <summary>VXLAN is not tracked: every packet between two hosts would pay for a look-up that has no use.</summary>
    private IEnumerable<NamedRule> ReceivedVxlan()
    {
        // Nearly every packet ends here. It also allows asymmetric routes.
        if (links.Having(config.UnderlayAddress) is { } underlay)
            yield return Rule("VXLAN from a member",
                e => FromMember(e.UdpPort(config.VxlanPort)).MatchDestination(_self).MatchInputInterface(underlay.Name).NoTrack().Accept());
        yield return Rule("other VXLAN", e => e.UdpPort(config.VxlanPort).Family(_ipv6).Verdict(NfVerdict.Jump(VxlanIn)));
    }

    /// <summary>The socket also takes what is sent to the host's other addresses, to broadcast and to multicast.</summary>
    private IEnumerable<NamedRule> UnusualVxlan() =>
    [
        Rule("to the cluster address", e => e.To(_self).NoTrack()),
        .. When(config.Cluster is null, Rule("the members are not known", e => e.Accept())),
        Rule("from a member by another link", e => FromMember(e).MatchDestination(_self).HasReversePath().Accept()),
        Rule("for another host", e => e.Fib(NfFibFlags.Destination, NfFibResult.AddressType, 0)
            .Compare(NfCompare.Equal, 0, BitConverter.GetBytes((uint)RouteType.Unicast)).Verdict(NfVerdict.Return)),
        .. config.Networks.Select(network => Rule("not from a member", e => Vni(e, NfCompare.Equal, network.Vni).Counter().Drop())),
        Rule("for another program", e => Vni(e, NfCompare.NotEqual, 0).Verdict(NfVerdict.Return)),
        Rule("a fragment that ends before the VNI", e => e.Counter().Drop()),
    ];

    private IEnumerable<NamedRule> OtherVxlan(NfVerdict verdict) => links.OtherVnis(config.VxlanPort)
        .Select(vni => Rule("a VNI of another program", e => Vni(e, NfCompare.Equal, vni).Verdict(verdict)));

    private static NfExpressions Vni(NfExpressions e, NfCompare how, int vni) =>
        e.Payload(NfPayloadBase.Transport, 12, 3, 0).Compare(how, 0, [(byte)(vni >> 16), (byte)(vni >> 8), (byte)vni]);

    private IEnumerable<NamedRule> Forward() =>
    [
        .. When(_egress,
            Rule("from networks", e => e.MatchInputPrefix(_transit).Verdict(NfVerdict.Goto(FromNetworks))),
            Rule("to networks only replies and published ports",
                e => e.MatchOutputPrefix(_transit).NotEstablished().Translated(false).Drop()),
            Rule("to networks", e => e.MatchOutputPrefix(_transit).Accept())),
        // With br_netfilter, bridged frames come here too. Routed ones are addressed to the bridge itself.
        Rule("bridged", e => e.Meta(NfMeta.InputInterfaceName, 0).Meta(NfMeta.OutputInterfaceName, NameRegisters).Lookup(Bridges, 0)
            .Meta(NfMeta.InputInterfaceType, 0).Compare(NfCompare.Equal, 0, BitConverter.GetBytes(Ethernet))
            .Meta(NfMeta.InputInterfaceName, 0).Payload(NfPayloadBase.LinkLayer, 0, 6, NameRegisters).Lookup(BridgeMacs, 0, inverted: true)
            .Accept()),
        Rule("VXLAN to a member", e => ToMember(e.UdpPort(config.VxlanPort)).Verdict(NfVerdict.Jump(VxlanForward))),
        // From a container on one of Docker's bridges, for example.
        .. config.TunnelOnly.Jumps(),
        .. links.Owners.Where(owner => owner != config.NodeShortId).Select(owner => TransitReconciler.OutsidePrefix + owner)
            .SelectMany(prefix => When(true,
                Rule("from another daemon's networks", e => e.MatchInputPrefix(prefix).Accept()),
                Rule("to another daemon's networks", e => e.MatchOutputPrefix(prefix).Accept()))),
        .. When(forwarding.Guarded4.Count > 0,
            // Docker, podman or libvirt may start while this daemon is stopped and cannot lift the guard.
            Rule("replies to a newer link", e => ToNewerLink(e).IsEstablished().Accept()),
            Rule("ports published on a newer link", e => ToNewerLink(e).Translated().Accept()),
            Rule("this host is not a router", e => e.Family(ipv6: false).InputIn(Guarded).Counter().Drop())),
        .. (forwarding.Routers6 ?? [])
        .Select(link => Rule("routes by its own setting", e => e.Family(ipv6: true).MatchInputInterface(link).Accept())),
        .. When(forwarding.Routers6 is not null, Rule("this host is not a router", e => e.Family(ipv6: true).Counter().Drop())),
    ];

    private IEnumerable<NamedRule> Egress() =>
    [
        Rule("VXLAN would be masqueraded to a member's address", e => ToMember(e.UdpPort(config.VxlanPort)).Counter().Drop()),
        Rule("would leave with a transit address", e => e.IsInvalid().Counter().Drop()),
        Rule("published ports, ours and Docker's", e => e.Translated().Accept()),
        Rule("networks reach each other only by published ports", e => e.MatchOutputPrefix(_transit).Drop()),
        .. config.TunnelOnly.Jumps(),
        Rule("replies", e => e.IsEstablished().Accept()),
        Rule("Docker's bridges stay closed", e => e.OutputIn(RuntimeBridges).Counter().Drop()),
        Rule("not a runtime's bridge", e => e.OutputIn(Lookalikes).Accept()),
        // By prefix, for bridges that are made while this daemon is stopped.
        .. HostLinks.RuntimePrefixes.Select(prefix =>
            Rule("bridges of runtimes stay closed", e => e.MatchOutputPrefix(prefix).Counter().Drop())),
    ];

    private IEnumerable<NamedRule> SourceNat() =>
    [
        // Inside the network they would be looked for among the neighbours.
        .. from network in config.Networks
           where network.Ingress is not null
           from subnet in new[] { network.Subnet4, network.Subnet6 }.OfType<IPNetwork>()
           select Rule($"outside clients with addresses in {subnet}",
               e => e.MatchOutputInterface(TransitReconciler.OutsideName(config, network)).From(subnet).Masquerade()),
        // Replies would otherwise stay inside the network.
        Rule("from containers of this node to published ports",
            e => e.MatchInputPrefix(_transit).MatchOutputPrefix(_transit).Translated().Masquerade()),
        .. new[] { Loopback4, Loopback6 }.Select(range =>
            Rule("from the host's loopback addresses", e => e.MatchOutputPrefix(_transit).From(range).Masquerade())),
        .. new[] { TransitAddresses.Range4, TransitAddresses.Range6 }.Select(range =>
            Rule("egress", e => e.From(range).MatchOutputPrefix(_transit, inverted: true).Masquerade())),
    ];

    private NfExpressions FromMember(NfExpressions e) => e.Family(_ipv6).LoadSource(_ipv6).Lookup(Members, 0);

    private NfExpressions ToMember(NfExpressions e) => e.Family(_ipv6).LoadDestination(_ipv6).Lookup(Members, 0);

    private static NfExpressions ToNewerLink(NfExpressions e) => e.Family(ipv6: false).OutputIn(Known, inverted: true);

    private static IEnumerable<NfElement> Names(string set, IEnumerable<string> names) =>
        names.Select(name => NfElement.Of(set, Key(name)));

    private static NamedRule[] When(bool condition, params NamedRule[] rules) => condition ? rules : [];
}
