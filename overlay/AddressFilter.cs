using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using static OverlayNet.Overlay.RuleParts;
using NamedRule = (string Comment, OverlayNet.Kernel.Netlink.NfExpressions Expressions);

namespace OverlayNet.Overlay;

/// <summary>
/// Keeps a container from taking over what the registry has given to somebody else. At the bridge, a container sends only from its own MAC,
/// and neither sends from nor claims (by ARP or neighbour discovery) the address of another endpoint, a node, the gateway or the resolver.
/// It cannot claim a service VIP either, but may send from one, as the backends of IPVS do. All other addresses pass, so a container can be
/// a router or a VPN gateway.
/// </summary>
internal static class AddressFilter
{
    private const string Ports = "ports", Macs = "macs", Own = "own", Assigned = "assigned", Vips = "vips", Arp = "arp_claims",
        Discovery = "nd_claims";

    // NF_BR_PRI_FILTER_BRIDGED, and the register after a port's name and MAC.
    private const int Priority = -200, AddressRegister = NameRegisters + 2;
    private const ushort TypeIPv4 = 0x0800, TypeArp = 0x0806, TypeIPv6 = 0x86dd;
    private const byte RouterSolicitation = 133, RouterAdvertisement = 134, NeighbourSolicitation = 135, NeighbourAdvertisement = 136,
        Redirect = 137;

    private static readonly bool[] Families = [false, true];
    private static readonly ushort[] VlanTypes = [0x8100, 0x88a8];

    private static readonly OwnedTable Layout = new OwnedTable(new NfTable(NfFamily.Bridge, "overlaynet-addresses"))
    {
        Sets =
        [
            Set(Ports, NameLength, NfType.InterfaceName),
            Set(Macs, NameLength + 8, NfType.InterfaceName, NfType.EtherAddress),
            Set(Of(Own, false), NameLength + 8 + 4, NfType.InterfaceName, NfType.EtherAddress, NfType.IPv4Address),
            Set(Of(Own, true), NameLength + 8 + 16, NfType.InterfaceName, NfType.EtherAddress, NfType.IPv6Address),
            .. Families.SelectMany(ipv6 => new[] { AddressSet(Of(Assigned, ipv6), ipv6), AddressSet(Of(Vips, ipv6), ipv6) }),
        ],
    }
        .With(NfChain.Base("prerouting", "filter", NfHook.PreRouting, Priority),
        [
            // Nearly every frame ends at one of the first three.
            Rule("not from a container", e => e.MatchInputPrefix(EndpointReconciler.PortPrefix, inverted: true).Accept()),
            Rule("its own address", e => FromOwn(FrameType(e, 0, TypeIPv4), ipv6: false).Accept()),
            Rule("its own address",
                e => FromOwn(FrameType(e, 0, TypeIPv6).Meta(NfMeta.L4Protocol, 0).Compare(NfCompare.NotEqual, 0, [Icmp6]), ipv6: true)
                    .Accept()),
            Rule("attached by a release without this table", e => e.InputIn(Ports, inverted: true).Accept()),
            Rule("another MAC", e => Sender(e).Lookup(Macs, 0, inverted: true).Counter().Drop()),
            // These rules see what is behind one tag. The receiver takes off any number of tags of VLAN 0.
            .. from outer in VlanTypes
               from inner in VlanTypes
               select Rule("nested VLAN tags", e => FrameType(FrameType(e, 0, outer), 1, inner).Drop()),
            Rule("ARP", e => Type(e, TypeArp).Verdict(NfVerdict.Goto(Arp))),
            Rule("ICMPv6", e => Type(e, TypeIPv6).MatchL4Protocol(Icmp6).Verdict(NfVerdict.Jump(Discovery))),
            .. Families.SelectMany(ipv6 => new[]
            {
                Rule("its own address", e => FromOwn(Type(e, ipv6 ? TypeIPv6 : TypeIPv4), ipv6).Accept()),
                Rule("another's address",
                    e => Type(e, ipv6 ? TypeIPv6 : TypeIPv4).LoadSource(ipv6).Lookup(Of(Assigned, ipv6), 0).Counter().Drop()),
            }),
        ])
        .With(new NfChain(Arp), Claims(false, (e, register) => e.Payload(NfPayloadBase.Network, 14, 4, register), e => Type(e, TypeArp)))
        .With(new NfChain(Discovery),
        [
            Rule("only the node is the gateway", e => Message(e, RouterAdvertisement).Counter().Drop()),
            Rule("only the node is the gateway", e => Message(e, Redirect).Counter().Drop()),
            // These update the receiver's neighbour entry for their source.
            .. new[] { RouterSolicitation, NeighbourSolicitation }.Select(type =>
                Rule("claims a VIP", e => Message(e, type).LoadSource(true).Lookup(Of(Vips, true), 0).Counter().Drop())),
            .. Claims(true, (e, register) => e.Payload(NfPayloadBase.Transport, 8, 16, register), e => Message(e, NeighbourAdvertisement)),
        ]);

    /// <summary>Compares the whole table with the kernel.</summary>
    /// <returns>Whether the kernel has it now.</returns>
    internal static bool Apply(Reconciliation account, OverlayConfig config, OverlayNetwork network, NfTables kernel)
    {
        var table = Layout with
        {
            Elements =
            [
                .. network.Endpoints.SelectMany(PortElements),
                .. AssignedAddresses(config, network).Distinct().Select(address => Element(Assigned, address)),
                .. network.ExtraNeighbours.Select(vip => Element(Vips, vip.Address)),
            ],
        };
        return table.IsIn(kernel)
            || account.Mend(network.Name, $"set {table.Table}", () => table.Reconcile(kernel, _ => table.Elements, write: true));
    }

    /// <summary>Writes a change without reading the table.</summary>
    /// <param name="network">The state after the change.</param>
    /// <returns>False when the table is not as it was left: it has to be compared.</returns>
    internal static bool TryChange(OverlayConfig config, OverlayNetwork network, NetworkChange change, NfTables kernel)
    {
        // An address may have gone to another endpoint in the same change.
        var freed = change.Left.SelectMany(Addresses).Concat(change.Gone.SelectMany(remote => remote.Addresses)).ToHashSet();
        if (freed.Count > 0)
            freed.ExceptWith(AssignedAddresses(config, network));
        HashSet<NfElement> added =
        [
            .. change.Arrived.SelectMany(PortElements),
            .. change.Arrived.SelectMany(Addresses).Concat(change.Come.SelectMany(remote => remote.Addresses))
                .Select(address => Element(Assigned, address)),
            .. change.VipsAdded.Select(vip => Element(Vips, vip.Address)),
        ];
        var deleted = change.Left.SelectMany(PortElements).Concat(freed.Select(address => Element(Assigned, address)))
            .Concat(change.VipsRemoved.Select(vip => Element(Vips, vip.Address))).Except(added);
        try
        {
            Layout.Change(kernel, [.. added], [.. deleted]);
            return true;
        }
        catch (NetlinkException)
        {
            return false;
        }
    }

    /// <summary>The rules for a message that says where an address is.</summary>
    /// <param name="load">Loads that address into a register.</param>
    /// <param name="match">Matches the message.</param>
    private static NamedRule[] Claims(bool ipv6, Func<NfExpressions, int, NfExpressions> load, Func<NfExpressions, NfExpressions> match) =>
    [
        Rule("claims its own address", e => load(Sender(match(e)), AddressRegister).Lookup(Of(Own, ipv6), 0).Verdict(NfVerdict.Return)),
        Rule("claims another's address", e => load(match(e), 0).Lookup(Of(Assigned, ipv6), 0).Counter().Drop()),
        Rule("claims a VIP", e => load(match(e), 0).Lookup(Of(Vips, ipv6), 0).Counter().Drop()),
    ];

    private static IEnumerable<NfElement> PortElements(LocalEndpoint endpoint)
    {
        byte[] sender = [.. Key(endpoint.HostInterface), .. Key(endpoint.Mac)];
        return
        [
            NfElement.Of(Ports, Key(endpoint.HostInterface)),
            NfElement.Of(Macs, sender),
            .. Addresses(endpoint).Select(address => NfElement.Of(Of(Own, address.IsIPv6()), [.. sender, .. address.GetAddressBytes()])),
        ];
    }

    private static IEnumerable<IPAddress> AssignedAddresses(OverlayConfig config, OverlayNetwork network) =>
        Addresses(network.Gateway4, network.Gateway6, network.GatewayMac)
            .Concat(new[] { network.Node, network.Ingress }.OfType<NodeEndpoint>()
            .SelectMany(own => Addresses(own.Address4, own.Address6, own.Mac)))
            .Concat(config.ResolverAddresses)
            .Concat(network.Endpoints.SelectMany(Addresses))
            .Concat(network.Remotes.SelectMany(remote => remote.Addresses));

    private static IEnumerable<IPAddress> Addresses(LocalEndpoint endpoint) =>
        Addresses(endpoint.Address4, endpoint.Address6, endpoint.Mac);

    private static IEnumerable<IPAddress> Addresses(IPAddress? four, IPAddress? six, MacAddress mac) =>
        new[] { four, six, LinkLocal(mac) }.OfType<IPAddress>();

    /// <summary>By modified EUI-64 (RFC 4291 appendix A), as the kernel makes it. Neighbour discovery is sent from it.</summary>
    private static IPAddress LinkLocal(MacAddress address)
    {
        var mac = Key(address);
        return new IPAddress([0xfe, 0x80, 0, 0, 0, 0, 0, 0, (byte)(mac[0] ^ 2), mac[1], mac[2], 0xff, 0xfe, mac[3], mac[4], mac[5]]);
    }

    private static NfElement Element(string set, IPAddress address) => NfElement.Of(Of(set, address.IsIPv6()), address.GetAddressBytes());

    private static string Of(string set, bool ipv6) => set + (ipv6 ? "6" : "4");

    private static NfExpressions FromOwn(NfExpressions e, bool ipv6) =>
        Sender(e).LoadSource(ipv6, AddressRegister).Lookup(Of(Own, ipv6), 0);

    /// <summary>The EtherType as it is in the frame, behind a number of VLAN tags.</summary>
    private static NfExpressions FrameType(NfExpressions e, int tags, ushort type) =>
        e.Payload(NfPayloadBase.LinkLayer, 12 + 4 * tags, 2, 0).Compare(NfCompare.Equal, 0, [(byte)(type >> 8), (byte)type]);

    /// <summary>The EtherType behind a VLAN tag, if there is one.</summary>
    private static NfExpressions Type(NfExpressions e, ushort type) =>
        e.Meta(NfMeta.Protocol, 0).Compare(NfCompare.Equal, 0, [(byte)(type >> 8), (byte)type]);

    private static NfExpressions Message(NfExpressions e, byte type) =>
        Type(e, TypeIPv6).MatchL4Protocol(Icmp6).Payload(NfPayloadBase.Transport, 0, 1, 0).Compare(NfCompare.Equal, 0, [type]);

    /// <summary>Loads the port's name and the frame's source MAC.</summary>
    private static NfExpressions Sender(NfExpressions e) =>
        e.Meta(NfMeta.InputInterfaceName, 0).Payload(NfPayloadBase.LinkLayer, 6, 6, NameRegisters);
}
