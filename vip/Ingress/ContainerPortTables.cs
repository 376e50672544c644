using System.Buffers.Binary;
using System.Globalization;
using System.Net;
using OverlayNet.Kernel.Netlink;
using static OverlayNet.Vip.Ingress.IngressTables;

namespace OverlayNet.Vip.Ingress;

/// <summary>A container's published port, and how its traffic is forwarded in one IP family.</summary>
/// <param name="Container">The container's address.</param>
/// <param name="IsDefaultRoute">The container's default route goes through this network, so it can answer any client.</param>
internal readonly record struct PortForward(ContainerPort Port, IPAddress Container, bool IsDefaultRoute)
{
    /// <summary>The port at the network's end of the uplink.</summary>
    public ushort Inside { get; init; }
}

/// <summary>The ports that containers publish through one network, in one IP family.</summary>
/// <param name="Inside">The address at the network's end of the uplink.</param>
internal sealed record NetworkForwards(VipNetwork Network, IPAddress Inside, IReadOnlyList<PortForward> Forwards);

/// <summary>
/// The nftables tables for containers' published ports in one IP family. As for a service's port, the host translates the destination to
/// the network's end of the uplink, which works even if networks share a subnet. The network's namespace translates it to the container.
/// Pure.
/// </summary>
/// <remarks>
/// A runtime gives a container's ports to each of its networks, and a bridge network publishes them itself at the standard priority.
/// The network with the default route must win, because replies leave through it. Its rules therefore come before the standard priority.
/// Those of other networks come after it, and masquerade the client so that replies return.
/// </remarks>
internal sealed class ContainerPortTables(NfFamily family, IngressHost host)
{
    private const string Comment = "overlaynet", Addresses = "addresses", Ports = "ports";
    private const int PortKeyLength = 8;
    private static readonly bool[] Both = [true, false];
    private readonly int _length = family == NfFamily.IPv4 ? 4 : 16;
    private readonly uint _addressType = family == NfFamily.IPv4 ? NfType.IPv4Address : NfType.IPv6Address;
    private readonly IPNetwork _loopback = HostForward.LoopbackOf(family);

    internal NfFamily Family => family;

    /// <summary>With the prefix of the services' tables, so that a stale copy is removed like theirs.</summary>
    internal NfTable HostName { get; } = new(family, TablePrefix + host.Owner);

    internal NfTable NetworkName { get; } = new(family, "overlaynet-container-ports");

    /// <summary>
    /// Gives each port its number on the uplink. That is the published one, so that the operator's firewall rules match, unless a service
    /// or a port at another address of the host has it. A number that is in the kernel stays, so that other containers are not disturbed.
    /// </summary>
    /// <param name="present">The elements of the host's table.</param>
    internal static List<PortForward> Number(VipNetwork network, IEnumerable<PortForward> forwards, IEnumerable<NfElement> present)
    {
        var taken = Publications.Of(network)
            .SelectMany(one => Enumerable.Range(one.Inside, one.Port.Count), (one, port) => (one.Port.Protocol, (ushort)port)).ToHashSet();
        var known = present.Where(element => element.Data.Length > 0 && element.Set.EndsWith(Suffix(network), StringComparison.Ordinal))
            .ToLookup(element => element.Key, element => BinaryPrimitives.ReadUInt16BigEndian(Convert.FromHexString(element.Data)));
        var numbered = forwards.DistinctBy(HostKey).ToList();
        var spare = ushort.MaxValue;
        Assign(forward => known[HostKey(forward)].FirstOrDefault());
        Assign(forward => forward.Port.Published);
        Assign(forward =>
        {
            while (spare > 0 && taken.Contains((forward.Port.Protocol, spare)))
                spare--;
            return spare;
        });
        return numbered.FindAll(forward => forward.Inside != 0);

        void Assign(Func<PortForward, ushort> choose)
        {
            for (var index = 0; index < numbered.Count; index++)
            {
                if (numbered[index] is { Inside: 0 } forward && choose(forward) is > 0 and var port
                    && taken.Add((forward.Port.Protocol, port)))
                    numbered[index] = forward with { Inside = port };
            }
        }
    }

    /// <param name="isContested">Whether a service publishes the port too. The container had it first, and keeps it.</param>
    internal OwnedTable Host(IReadOnlyList<NetworkForwards> networks, Func<ContainerPort, bool> isContested, HostSockets sockets)
    {
        var maps = (
            from network in networks
            from forward in network.Forwards
            let early = forward.IsDefaultRoute || isContested(forward.Port)
            group forward by (network, Early: early, Bound: forward.Port.Bound is not null) into map
            select (Name: $"{(map.Key.Early ? "early" : "late")}-{(map.Key.Bound ? "bound" : "any")}{Suffix(map.Key.network.Network)}",
                map.Key.network.Inside, map.Key.Early, map.Key.Bound, Forwards: map.ToList())).ToList();
        var table = new OwnedTable(HostName, Comment)
        {
            Sets =
            [
                .. networks.Select(network => KeySet(Masqueraded(network), bound: false)),
                .. maps.Select(map => KeyMap(map.Name, map.Bound, NfType.InetService, 2)),
            ],
            Elements =
            [
                .. networks.SelectMany(network => network.Forwards.Where(forward => !forward.IsDefaultRoute)
                    .Select(forward => NfElement.Of(Masqueraded(network), InsideKey(forward)))),
                .. maps.SelectMany(map => map.Forwards.Select(
                    forward => new NfElement(map.Name, HostKey(forward), Convert.ToHexString(Octets(forward.Inside))))),
            ],
        };
        if (maps.Exists(map => map.Bound))
            table = OtherLinks.AddTo(table, host, sockets);
        foreach (var early in Both.Where(early => maps.Exists(map => map.Early == early)))
        {
            foreach (var (name, hook) in new[] { ("prerouting", NfHook.PreRouting), ("output", NfHook.Output) })
            {
                table = table.With(
                    NfChain.Base($"{name}-{(early ? "early" : "late")}", "nat", hook,
                        early ? ContainerPriority : NfPriority.DestinationNat + 1),
                [
                    // NAT comes before the kernel drops packets for 127.0.0.1 that a neighbour has sent.
                    .. hook == NfHook.PreRouting ? new[] { ("loopback is local", Skip(Match().MatchDestination(_loopback))) } : [],
                    .. Translations(early, bound: false),
                    .. hook == NfHook.PreRouting && maps.Exists(map => map.Bound) ? new[] { OtherLinks.Guard(Match()) } : [],
                    .. Translations(early, bound: true),
                ]);
            }
        }
        return table.With(NfChain.Base("postrouting", "nat", NfHook.PostRouting, NfPriority.SourceNat), networks.SelectMany(SourceNat));

        // nft reads a port translation back only after a match of the protocol.
        IEnumerable<(string, NfExpressions)> Translations(bool early, bool bound) =>
            from map in maps.Where(map => (map.Early, map.Bound) == (early, bound))
            from protocol in Protocols(map.Forwards)
            select ("to the network", LoadKey(Match().MatchL4Protocol(protocol).MatchLocalDestination(), bound)
                .Map(map.Name, 0, 8).Immediate(12, map.Inside.GetAddressBytes()).DestinationNat(family, 12, 8));
    }

    /// <summary>The table in the network's namespace.</summary>
    internal OwnedTable Network(NetworkForwards network) => new OwnedTable(NetworkName, Comment)
    {
        Sets = [KeyMap(Addresses, bound: false, _addressType, _length), KeyMap(Ports, bound: false, NfType.InetService, 2)],
        Elements =
        [
            .. network.Forwards.Select(forward => NfElement.Of(Addresses, InsideKey(forward), forward.Container.GetAddressBytes())),
            .. network.Forwards.Select(forward => NfElement.Of(Ports, InsideKey(forward), Octets(forward.Port.Target))),
        ],
    }.With(NfChain.Base("prerouting", "nat", NfHook.PreRouting, NfPriority.DestinationNat), Protocols(network.Forwards).Select(protocol =>
    {
        var match = ToUplink(network).MatchInputInterface(network.Network.Uplink).MatchL4Protocol(protocol);
        LoadKey(match, bound: false).Map(Addresses, 0, 8);
        return ("to the container", LoadKey(match, bound: false).Map(Ports, 0, 12).DestinationNat(family, 8, 12));
    }));

    /// <summary>The UDP ports in the keys of elements of these tables.</summary>
    internal static HashSet<ushort> UdpPorts(IEnumerable<NfElement> elements) =>
    [
        .. elements.Select(element => Convert.FromHexString(element.Key)).Where(key => key.Length >= PortKeyLength
            && key[^PortKeyLength] == VipPort.Udp).Select(key => BinaryPrimitives.ReadUInt16BigEndian(key.AsSpan(key.Length - 4))),
    ];

    private IEnumerable<(string, NfExpressions)> SourceNat(NetworkForwards network)
    {
        // The node's main table has these too. After a flush it may return later, and a UDP flow would keep its first, wrong source.
        yield return ("from the host's loopback addresses", ToUplink(network).MatchSource(_loopback).Masquerade());
        yield return ("from containers of this network", ToUplink(network).MatchSource(new(network.Inside, _length * 8)).Masquerade());
        yield return ("the container's default route is elsewhere",
            LoadKey(ToUplink(network), bound: false).Lookup(Masqueraded(network), 0).Masquerade());
        if ((family == NfFamily.IPv4 ? network.Network.Subnet4 : network.Network.Subnet6) is { } subnet)
            yield return ("outside clients with addresses in the subnet", ToUplink(network).MatchSource(subnet).Masquerade());
    }

    private static NfExpressions Match() => new();

    private static NfExpressions Skip(NfExpressions match) => match.Verdict(NfVerdict.Accept);

    private NfExpressions ToUplink(NetworkForwards network) => Match().MatchDestination(new IPNetwork(network.Inside, _length * 8));

    /// <summary>Loads the destination address if <paramref name="bound"/>, then the protocol and the destination port.</summary>
    private NfExpressions LoadKey(NfExpressions match, bool bound)
    {
        var next = bound ? _length / 4 : 0;
        return (bound ? match.LoadDestination(family != NfFamily.IPv4) : match)
            .Meta(NfMeta.L4Protocol, next).Payload(NfPayloadBase.Transport, 2, 2, next + 1);
    }

    private NfSet KeySet(string name, bool bound) => new(name)
    {
        KeyType = bound
            ? NfType.Concatenate(_addressType, NfType.InetProtocol, NfType.InetService)
            : NfType.Concatenate(NfType.InetProtocol, NfType.InetService),
        KeyLength = (bound ? _length : 0) + PortKeyLength,
    };

    private NfSet KeyMap(string name, bool bound, uint dataType, int dataLength) =>
        KeySet(name, bound) with { Flags = NfSetFlags.Map, DataType = dataType, DataLength = dataLength };

    private static IEnumerable<byte> Protocols(IEnumerable<PortForward> forwards) =>
        forwards.Select(forward => forward.Port.Protocol).Distinct().Order();

    private static string Suffix(VipNetwork network) => string.Create(CultureInfo.InvariantCulture, $"-{network.Vni}");

    private static string Masqueraded(NetworkForwards network) => "masqueraded" + Suffix(network.Network);

    private static string HostKey(PortForward forward) =>
        Convert.ToHexString(Key(forward.Port.Bound, forward.Port.Protocol, forward.Port.Published));

    private static byte[] InsideKey(PortForward forward) => Key(null, forward.Port.Protocol, forward.Inside);

    // Each field of a concatenation is padded to four bytes.
    private static byte[] Key(IPAddress? address, byte protocol, ushort port) =>
        [.. address?.GetAddressBytes() ?? [], protocol, 0, 0, 0, .. Octets(port), 0, 0];
}
