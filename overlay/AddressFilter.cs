using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using NamedRule = (string Comment, OverlayNet.Kernel.Netlink.NfExpressions Expressions);
using static OverlayNet.Kernel.NetworkPrefix;
using static OverlayNet.Overlay.RuleParts;

namespace OverlayNet.Overlay;

/// <summary>
/// Keeps a container from taking over what the registry has given to somebody else. At its port, a container sends only from its own MAC,
/// and cannot claim (by ARP or neighbour discovery) the address of another endpoint, a node, the gateway, the resolver or a service VIP.
/// It never sends from the gateway's or the resolver's address, and from another endpoint's only what it has routed. All other sources
/// pass: a container can be a router or a VPN gateway, and the backends of IPVS answer from the VIP.
/// </summary>
/// <remarks>
/// Each port has an ingress chain that passes the container's ordinary packets without a look-up. One chain for the whole bridge would also
/// see every frame from other nodes, and costs half as much again.
/// </remarks>
internal static class AddressFilter
{
    private const string Check = "check", Macs = "macs", Own = "own", Assigned = "assigned", Gateways = "gateways", Vips = "vips",
        Arp = "arp_claims",
        Discovery = "nd_claims";

    // The register after a port's name and MAC.
    private const int AddressRegister = NameRegisters + 2;
    private const byte RouterSolicitation = 133, RouterAdvertisement = 134, NeighbourSolicitation = 135, NeighbourAdvertisement = 136,
        Redirect = 137;

    private static readonly bool[] Families = [false, true];
    private static readonly byte[] InitialTtls = [64, 128, 255];
    private static readonly ushort[] VlanTypes = [0x8100, 0x88a8];

    private static readonly OwnedTable Layout = new OwnedTable(new NfTable(NfFamily.Netdev, "overlaynet-addresses"))
    {
        Sets =
        [
            Set(Macs, NameLength + 8, NfType.InterfaceName, NfType.EtherAddress),
            Set(Of(Own, false), NameLength + 8 + 4, NfType.InterfaceName, NfType.EtherAddress, NfType.IPv4Address),
            Set(Of(Own, true), NameLength + 8 + 16, NfType.InterfaceName, NfType.EtherAddress, NfType.IPv6Address),
            .. Families.SelectMany(ipv6 => new[] { Assigned, Gateways, Vips }.Select(set => AddressSet(Of(set, ipv6), ipv6))),
        ],
    }
        .With(new NfChain(Check),
        [
            Rule("another MAC", e => Sender(e).Lookup(Macs, 0, inverted: true).Counter().Drop()),
            // These rules see what is behind one tag. The receiver takes off any number of tags of VLAN 0.
            .. from outer in VlanTypes
               from inner in VlanTypes
               select Rule("nested VLAN tags", e => FrameType(FrameType(e, 0, outer), 1, inner).Drop()),
            Rule("ARP", e => e.EtherType(TypeArp).Verdict(NfVerdict.Goto(Arp))),
            Rule("ICMPv6", e => e.EtherType(TypeIPv6).MatchL4Protocol(Icmp6).Verdict(NfVerdict.Jump(Discovery))),
            .. Families.SelectMany(Sources),
        ])
        .With(new NfChain(Arp), Claims(false, (e, register) => e.Payload(NfPayloadBase.Network, 14, 4, register), e =>
            e.EtherType(TypeArp)))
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
    /// <param name="links">Names of the namespace's links: only a port that exists can have a chain.</param>
    internal static void Apply(Reconciliation report, OverlayConfig config, OverlayNetwork network, IReadOnlySet<string> links,
        NfTables kernel)
    {
        List<NfElement> elements =
        [
            .. network.Endpoints.SelectMany(PortElements),
            .. AssignedAddresses(config, network).Distinct().Select(address => Element(Assigned, address)),
            .. new[] { network.Gateway4, network.Gateway6 }.OfType<IPAddress>().Union(config.ResolverAddresses)
                .Select(address => Element(Gateways, address)),
            .. network.ExtraNeighbours.Select(vip => Element(Vips, vip.Address)),
        ];
        // Some kernels keep the chain of a port that has gone with its container, and others do not.
        var chains = kernel.Chains(Layout.Table).Select(info => info.Chain.Name).ToHashSet();
        var wanted = WithPorts(port => links.Contains(port) || chains.Contains(port));
        if (wanted.IsIn(kernel))
            return;
        report.Repair(network.Name, $"set {Layout.Table}", () =>
        {
            if (!wanted.TryUpdate(kernel))
                WithPorts(links.Contains).Replace(kernel);
        });

        OwnedTable WithPorts(Func<string, bool> has)
        {
            var ports = network.Endpoints.Where(endpoint => has(endpoint.HostInterface)).Select(PortChain).ToList();
            return Layout with
            {
                Chains = [.. Layout.Chains, .. ports.SelectMany(port => port.Chains)],
                Rules = [.. Layout.Rules, .. ports.SelectMany(port => port.Rules)],
                Elements = elements,
            };
        }
    }

    /// <summary>Puts the filter on a container's new port. Call it before the port is up.</summary>
    /// <exception cref="NetlinkException">The port or the table is missing.</exception>
    internal static void AddPort(LocalEndpoint endpoint, NfTables kernel)
    {
        // That of an earlier port with this name.
        OwnedTable.RemoveChain(kernel, Layout.Table, endpoint.HostInterface);
        PortChain(endpoint).AddChains(kernel);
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

    /// <summary>Deletes the chains of containers that have left. Call it when their ports are gone.</summary>
    internal static void RemovePorts(IEnumerable<LocalEndpoint> endpoints, NfTables kernel)
    {
        foreach (var endpoint in endpoints)
            OwnedTable.RemoveChain(kernel, Layout.Table, endpoint.HostInterface);
    }

    private static OwnedTable PortChain(LocalEndpoint endpoint) => new OwnedTable(Layout.Table).With(
        NfChain.Base(endpoint.HostInterface, "filter", NfHook.NetdevIngress, NfPriority.Filter) with { Devices = [endpoint.HostInterface] },
        [
            .. new[] { endpoint.Address4, endpoint.Address6 }.OfType<IPAddress>().Select(address => Rule("its own address", e =>
            {
                var type = address.IsIPv6() ? TypeIPv6 : TypeIPv4;
                e.Payload(NfPayloadBase.LinkLayer, 6, 8, 0)
                    .Compare(NfCompare.Equal, 0, [.. Key(endpoint.Mac)[..MacAddress.Length], (byte)(type >> 8), (byte)type])
                    .MatchSource(Only(address));
                return (address.IsIPv6() ? e.Meta(NfMeta.L4Protocol, 0).Compare(NfCompare.NotEqual, 0, [Icmp6]) : e).Accept();
            })),
            Rule("everything else", e => e.Verdict(NfVerdict.Goto(Check))),
        ]);

    /// <summary>
    /// A packet with an initial TTL has not passed a router, so its sender uses the address as its own. Neighbour discovery always has
    /// one. A raw socket can choose another TTL, but gets no replies.
    /// </summary>
    private static NamedRule[] Sources(bool ipv6)
    {
        NfExpressions From(NfExpressions e, string set) =>
            e.EtherType(ipv6 ? TypeIPv6 : TypeIPv4).LoadSource(ipv6).Lookup(Of(set, ipv6), 0);
        return
        [
            Rule("its own address", e => FromOwn(e.EtherType(ipv6 ? TypeIPv6 : TypeIPv4), ipv6).Accept()),
            Rule("the gateway's address", e => From(e, Gateways).Counter().Drop()),
            .. InitialTtls.Select(ttl => Rule("another's address", e => From(e, Assigned)
                .Payload(NfPayloadBase.Network, ipv6 ? 7 : 8, 1, 0).Compare(NfCompare.Equal, 0, [ttl]).Counter().Drop())),
        ];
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

    private static NfExpressions Message(NfExpressions e, byte type) =>
        e.EtherType(TypeIPv6).MatchL4Protocol(Icmp6).Payload(NfPayloadBase.Transport, 0, 1, 0).Compare(NfCompare.Equal, 0, [type]);

    /// <summary>Loads the port's name and the frame's source MAC.</summary>
    private static NfExpressions Sender(NfExpressions e) =>
        e.Meta(NfMeta.InputInterfaceName, 0).Payload(NfPayloadBase.LinkLayer, 6, 6, NameRegisters);
}
