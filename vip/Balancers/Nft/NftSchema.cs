using System.Globalization;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Balancers.Nft;

/// <summary>A rule with a comment that ends in a hash of its expressions: how a rule read back is known to be the one meant.</summary>
internal sealed record RuleSpec(NfExpressions Expressions, string Comment)
{
    internal static RuleSpec Of(string what, NfExpressions expressions)
    {
        ulong hash = 0;
        foreach (var octet in expressions.Written)
            hash = Buckets.Mix(hash ^ octet);
        return new RuleSpec(expressions, string.Create(CultureInfo.InvariantCulture, $"{what} #{(uint)hash:x8}"));
    }
}

/// <summary>A chain and all its rules.</summary>
internal sealed record ChainSpec(NfChain Chain, IReadOnlyList<RuleSpec> Rules);

/// <summary>The maps of a table.</summary>
internal enum NftMap
{
    /// <summary>VIP → class.</summary>
    Services,

    /// <summary>VIP, protocol, port → port at the server.</summary>
    Ports,

    /// <summary>VIP, bucket or slot → server.</summary>
    Servers,

    /// <summary>Services with affinity: VIP, bucket → slot, a number that stays with a server however the buckets change.</summary>
    Slots,

    /// <summary>Servers on this node (network's namespace only).</summary>
    Local,

    /// <summary>VIP, bucket or slot → the server's own port, where it has one.</summary>
    OwnPorts,
}

/// <summary>
/// What a table of the nft writer looks like: one for each network and family, the same in every namespace where connections begin.
/// A VIP's class is looked up in one map for all services; the class's chain chooses a bucket, whose server is the destination.
/// </summary>
/// <param name="entrance">The table is for what comes in by the uplink; null: for all traffic to VIPs.</param>
internal sealed class NftSchema(NfFamily family, int vni, Entrance? entrance = null)
{
    internal const string Prefix = "overlaynet-vip-",
        PublishedPrefix = "overlaynet-ingress-", Comment = "overlaynet", Classes = "classes", Sticky = "sticky";
    private const string Output = "output", Prerouting = "prerouting", Postrouting = "postrouting";
    private const byte IcmpPortUnreachable = 3, Icmp6PortUnreachable = 4, Tcp = 6, Icmp = 1, Icmp6 = 58;
    private const byte TcpFlagsOffset = 13, Syn = 0x02;
    private const uint DestinationTranslated = 1 << 5;

    // Turns are counted for all services of one bucket count together. A caller that alternates between two of them would always meet
    // the same buckets, so now and then a turn is skipped: one in four keeps a single service's shares tight and breaks such a beat soon.
    private const uint SkipOneIn = 4;
    private const int StickyElements = 65536;
    private readonly int _words = LengthOf(family) / 4;

    /// <summary>Some server has a port of its own: it is looked for, which costs every new connection.</summary>
    internal bool HasOwnPorts { get; set; }

    internal NfTable Table { get; } = new(family, entrance is null
        ? string.Create(CultureInfo.InvariantCulture, $"{Prefix}{vni}")
        : string.Create(CultureInfo.InvariantCulture, $"{PublishedPrefix}{entrance.Name}-{vni}"));

    internal int AddressLength { get; } = LengthOf(family);

    private static int LengthOf(NfFamily family) => family == NfFamily.IPv4 ? 4 : 16;

    internal static string NameOf(NftMap map) => map switch
    {
        NftMap.Services => "services",
        NftMap.Ports => "ports",
        NftMap.Servers => "servers",
        NftMap.Slots => "slots",
        NftMap.OwnPorts => "ownports",
        _ => "local",
    };

    internal int KeyLength(NftMap map) => map switch
    {
        NftMap.Ports => AddressLength + 8,
        NftMap.Servers or NftMap.Slots or NftMap.OwnPorts => AddressLength + 4,
        _ => AddressLength,
    };

    internal int DataLength(NftMap map) => map switch
    {
        NftMap.Services or NftMap.Slots => 4,
        NftMap.Ports or NftMap.OwnPorts => 2,
        NftMap.Servers => AddressLength,
        _ => 0,
    };

    private uint AddressType => family == NfFamily.IPv4 ? NfType.IPv4Address : NfType.IPv6Address;

    internal IEnumerable<NfSet> Sets(bool networkNamespace)
    {
        yield return NfSet.Map(NameOf(NftMap.Services), AddressType, AddressLength, NfType.Mark, 4) with { HostByteOrderData = true };
        yield return NfSet.VerdictMap(Classes, NfType.Mark, 4) with { HostByteOrderKey = true };
        yield return NfSet.Map(NameOf(NftMap.Ports), NfType.Concatenate(AddressType, NfType.InetProtocol, NfType.InetService),
            KeyLength(NftMap.Ports), NfType.InetService, 2);
        yield return NfSet.Map(NameOf(NftMap.Servers), NfType.Concatenate(AddressType, NfType.Mark), KeyLength(NftMap.Servers), AddressType,
            AddressLength);
        yield return NfSet.Map(NameOf(NftMap.Slots), NfType.Concatenate(AddressType, NfType.Mark), KeyLength(NftMap.Slots), NfType.Mark,
            4) with
        { HostByteOrderData = true };
        yield return NfSet.Map(Sticky, NfType.Concatenate(AddressType, AddressType), 2 * AddressLength, NfType.Mark, 4) with
        {
            HostByteOrderData = true,
            Flags = NfSetFlags.Map | NfSetFlags.Timeout | NfSetFlags.Dynamic,
            Size = StickyElements,
        };
        if (HasOwnPorts)
            yield return NfSet.Map(NameOf(NftMap.OwnPorts), NfType.Concatenate(AddressType, NfType.Mark), KeyLength(NftMap.OwnPorts),
                NfType.InetService, 2);
        if (networkNamespace)
            yield return new NfSet(NameOf(NftMap.Local)) { KeyType = AddressType, KeyLength = AddressLength };
    }

    /// <summary>Where packets come in, and in the network's namespace the source of what leaves it.</summary>
    /// <param name="nodeAddress">The node's own address in the network; null: not the network's namespace.</param>
    /// <param name="uplink">Where published ports come in.</param>
    internal IEnumerable<ChainSpec> BaseChains(IPAddress? nodeAddress, IPNetwork? subnet, string uplink = "")
    {
        var first = entrance is null ? new NfExpressions() : Protocol(new NfExpressions().MatchInputInterface(uplink));
        // The host and the CNI portmap plugin also send to containers' own addresses, at any port.
        if (entrance?.Protocol is not null && subnet is { } containers)
            first.MatchDestination(containers, inverted: true);
        if (entrance is { IsRange: true })
            first.MatchDestinationPorts(entrance.First, entrance.Count);
        var dispatch = RuleSpec.Of("a VIP's class", Vip(first, 0)
            .Map(NameOf(NftMap.Services), 0, _words).CtSet(NfCt.Mark, _words).Ct(NfCt.Mark, 0).VerdictMap(Classes, 0));
        RuleSpec[] rules = entrance is null ? [KeepOlderConnections(onlyLocal: nodeAddress is not null), dispatch] : [dispatch];
        if (entrance is null)
            yield return new ChainSpec(NfChain.Base(Output, "nat", NfHook.Output, NfPriority.DestinationNat), rules);
        yield return new ChainSpec(NfChain.Base(Prerouting, "nat", NfHook.PreRouting, NfPriority.DestinationNat), rules);
        if (nodeAddress is null || subnet is not { } inside)
            yield break;
        // A server on another node would answer through its own node's gateway: it must see this node's address. One on this node
        // answers through us and may see the client.
        var fromOutside = DestinationAddress(Protocol(Translated()).MatchSource(inside, inverted: true), 0)
            .Lookup(NameOf(NftMap.Local), 0, inverted: true);
        List<RuleSpec> sources = [RuleSpec.Of("to servers on other nodes as this node", AsNode(fromOutside))];
        // A container without a table of its own yet. The server would answer it directly, from an address that it did not ask.
        if (entrance is null)
            sources.Add(RuleSpec.Of("from containers as this node", AsNode(Translated().MatchSource(inside).MatchDestination(inside))));
        yield return new ChainSpec(NfChain.Base(Postrouting, "nat", NfHook.PostRouting, NfPriority.SourceNat), sources);

        NfExpressions Protocol(NfExpressions match) => entrance?.Protocol is { } protocol ? match.MatchL4Protocol(protocol) : match;

        NfExpressions AsNode(NfExpressions match) => match.Immediate(0, nodeAddress.GetAddressBytes()).SourceNat(family, 0);

        static NfExpressions Translated() => new NfExpressions().Ct(NfCt.Status, 0)
            .Bitwise(0, 0, BitConverter.GetBytes(DestinationTranslated), [0, 0, 0, 0]).Compare(NfCompare.NotEqual, 0, [0, 0, 0, 0]);
    }

    /// <summary>
    /// A connection that a container opened before it had this table runs through the network's namespace. Conntrack picks it up
    /// midway as a new one, and translating it then would send the rest to a server that does not know it.
    /// </summary>
    /// <param name="onlyLocal">In the network's namespace: only connections that IPVS still carries, which keeps their VIP local.</param>
    private static RuleSpec KeepOlderConnections(bool onlyLocal)
    {
        var midway = new NfExpressions().MatchL4Protocol(Tcp).Payload(NfPayloadBase.Transport, TcpFlagsOffset, 1, 0)
            .Bitwise(0, 0, [Syn], [0]).Compare(NfCompare.Equal, 0, [0]);
        return RuleSpec.Of("connections older than this table",
            (onlyLocal ? midway.MatchLocalDestination() : midway).Verdict(NfVerdict.Accept));
    }

    internal ChainSpec TurnChain(int buckets) => new(new NfChain(ServiceClass.TurnChainOf(buckets)),
        [RuleSpec.Of("next turn", new NfExpressions().Number(0, (uint)buckets, random: false).CtSet(NfCt.Mark, 0))]);

    /// <summary>
    /// From a bucket to its server, for all classes without affinity. The kernel walks a whole map when a new chain refers to it, and a
    /// class comes with every new number of servers: so these rules stand apart from the classes.
    /// </summary>
    internal IEnumerable<ChainSpec> ServerChains() => new[] { false, true }.Select(ported =>
        new ChainSpec(new NfChain(ServerChainOf(ported)), [.. ToServer(new ServiceClass(1, ported, false, 0))]));

    internal ChainSpec ClassChain(ServiceClass service) => new(new NfChain(service.Chain), service switch
    {
        { Buckets: 0 } => [.. Refusals()],
        { AffinitySeconds: > 0 } => [.. ChooseWithAffinity(service), .. ToServer(service)],
        _ => [.. Choose(service), RuleSpec.Of("to its server", new NfExpressions().Verdict(NfVerdict.Goto(ServerChainOf(service.Ported))))],
    });

    // Every release deletes chains named "turn-" after the classes that lead to them, so a downgrade can remove these.
    private static string ServerChainOf(bool ported) => ported ? "turn-to-port" : "turn-to-server";

    private IEnumerable<RuleSpec> ChooseWithAffinity(ServiceClass service)
    {
        // The server may have gone since: then the slot is in no map, the rule does not match, and the choice is made again.
        if (service.Ported && HasOwnPorts)
            yield return RuleSpec.Of("a known client's server at its own port", TranslateToOwnPort(Known()));
        yield return RuleSpec.Of("a known client's server", Translate(service, Known()));
        foreach (var rule in Choose(service))
            yield return rule;
        yield return RuleSpec.Of("the bucket's slot", Vip(new NfExpressions(), 0)
            .Ct(NfCt.Mark, _words).Map(NameOf(NftMap.Slots), 0, 8).CtSet(NfCt.Mark, 8));
        // An update leaves the data of an element that exists. A ping or a closed port gets here too, although the server is still there.
        // The lookup alone ends the rule for those. nft lists a comparison of its result in a form that it cannot load again.
        var isServed = service.Ported ? Target(new NfExpressions()) : new NfExpressions();
        yield return RuleSpec.Of("forget the last server",
            StickyKey(isServed).Ct(NfCt.Mark, 8).Dynset(NfDynset.Delete, Sticky, 0, 8));

        NfExpressions Known() => Remember(StickyKey(new NfExpressions()).Map(Sticky, 0, 8).CtSet(NfCt.Mark, 8), service);
    }

    private IEnumerable<RuleSpec> ToServer(ServiceClass service)
    {
        if (service.Ported && HasOwnPorts)
            yield return RuleSpec.Of("the bucket's server at its own port", TranslateToOwnPort(Begin()));
        yield return RuleSpec.Of("the bucket's server", Translate(service, Begin()));
        if (!service.Ported)
            yield break;
        yield return RuleSpec.Of("ping",
            Server(new NfExpressions().MatchL4Protocol(family == NfFamily.IPv4 ? Icmp : Icmp6)).DestinationNat(family, 8));
        foreach (var rule in Refusals())
            yield return rule;

        NfExpressions Begin() => service.AffinitySeconds > 0 ? Remember(new NfExpressions(), service) : new NfExpressions();
    }

    private IEnumerable<RuleSpec> Refusals() =>
    [
        RuleSpec.Of("refuse", new NfExpressions().MatchL4Protocol(Tcp).Reject(NfReject.TcpReset)),
        RuleSpec.Of("refuse",
            new NfExpressions().Reject(NfReject.IcmpUnreachable, family == NfFamily.IPv4 ? IcmpPortUnreachable : Icmp6PortUnreachable)),
    ];

    /// <summary>Leaves the bucket in the connection's mark, which only the first packet needs.</summary>
    private IEnumerable<RuleSpec> Choose(ServiceClass service)
    {
        if (service.Hashed)
        {
            yield return RuleSpec.Of("bucket by client", SourceAddress(new NfExpressions(), 0)
                .Hash(0, AddressLength, _words, (uint)service.Buckets, seed: 0x6f76).CtSet(NfCt.Mark, _words));
        }
        else if (service.OwnTurns > 0)
        {
            yield return RuleSpec.Of("bucket by turn",
                new NfExpressions().Number(0, (uint)service.Buckets, random: false).CtSet(NfCt.Mark, 0));
        }
        else if (service.TurnChain is { } turn)
        {
            var jump = NfVerdict.Jump(turn);
            yield return RuleSpec.Of("bucket by turn", new NfExpressions().Verdict(jump));
            yield return RuleSpec.Of("skip one now and then", new NfExpressions()
                .Number(0, SkipOneIn, random: true).Compare(NfCompare.Equal, 0, [0, 0, 0, 0]).Verdict(jump));
        }
        else
        {
            yield return RuleSpec.Of("the only bucket", new NfExpressions().Immediate(0, [0, 0, 0, 0]).CtSet(NfCt.Mark, 0));
        }
    }

    // Registers 8-11 hold the server's address (or 8 a number), 12 its port; 0-7 are for keys.
    private NfExpressions Server(NfExpressions expressions) =>
        Vip(expressions, 0).Ct(NfCt.Mark, _words).Map(NameOf(NftMap.Servers), 0, 8);

    private NfExpressions StickyKey(NfExpressions expressions) => Vip(SourceAddress(expressions, 0), _words);

    private NfExpressions Remember(NfExpressions expressions, ServiceClass service) =>
        StickyKey(expressions).Ct(NfCt.Mark, 8).Dynset(NfDynset.Update, Sticky, 0, 8, TimeSpan.FromSeconds(service.AffinitySeconds));

    private NfExpressions Translate(ServiceClass service, NfExpressions expressions)
    {
        Server(expressions);
        return service.Ported ? Target(expressions).DestinationNat(family, 8, 12) : expressions.DestinationNat(family, 8);
    }

    /// <summary>Only where the server has one, and only for ports that the service has.</summary>
    private NfExpressions TranslateToOwnPort(NfExpressions expressions) =>
        Vip(Target(Server(expressions)), 0).Ct(NfCt.Mark, _words).Map(NameOf(NftMap.OwnPorts), 0, 12).DestinationNat(family, 8, 12);

    /// <summary>The port that the one asked for leads to.</summary>
    private NfExpressions Target(NfExpressions expressions) =>
        Vip(expressions, 0).Meta(NfMeta.L4Protocol, _words).Payload(NfPayloadBase.Transport, 2, 2, _words + 1).Map(NameOf(NftMap.Ports), 0,
            12);

    private NfExpressions SourceAddress(NfExpressions expressions, int register) =>
        expressions.LoadSource(family != NfFamily.IPv4, register);

    /// <summary>The VIP asked for, or the port that stands for it.</summary>
    private NfExpressions Vip(NfExpressions expressions, int register) => entrance switch
    {
        not { Protocol: not null } => DestinationAddress(expressions, register),
        { IsRange: true } => expressions.Immediate(register,
            Entrance.KeyOf(entrance.First, family == NfFamily.IPv4 ? AddressFamily.InterNetwork : AddressFamily.InterNetworkV6)
                .GetAddressBytes()),
        _ => expressions.Immediate(register, new byte[AddressLength]).Payload(NfPayloadBase.Transport, 2, 2, register),
    };

    private NfExpressions DestinationAddress(NfExpressions expressions, int register) =>
        expressions.LoadDestination(family != NfFamily.IPv4, register);
}
