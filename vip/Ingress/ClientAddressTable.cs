using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using static OverlayNet.Vip.Ingress.IngressTables;
using NamedRule = (string Comment, OverlayNet.Kernel.Netlink.NfExpressions Expressions);

namespace OverlayNet.Vip.Ingress;

/// <summary>
/// The table in a network's namespace for services with <see cref="VipService.KeepsClientAddress"/>. It exempts their connections to other
/// nodes from the masquerade, by translating the source to itself first. The overlay returns the replies.
/// </summary>
internal sealed class ClientAddressTable
{
    internal static readonly NfTable Name = new(NfFamily.Inet, "overlaynet-client-address");
    private const string Ports = "ports", Keep = "keep", Masqueraded = "masqueraded", Misrouted = "misrouted";
    private readonly VipNetwork _network;
    private readonly HashSet<IPAddress> _misrouted;

    /// <param name="uplink">The addresses at the network's end of the uplink.</param>
    /// <param name="misrouted">The local backends whose default route is elsewhere; see <see cref="DefaultRoutes.UdpTasks"/>.</param>
    internal ClientAddressTable(VipNetwork network, IEnumerable<Publication> publications, IReadOnlyList<IPAddress> uplink,
        IEnumerable<IPNetwork> transitRanges, IEnumerable<IPAddress> misrouted)
    {
        (_network, _misrouted) = (network, [.. misrouted]);
        var ports = publications.Where(one => one is { Service.KeepsClientAddress: true, Inside: > 0 })
            .Select(one => (one.Port.Protocol, First: one.Inside, one.Port.Count)).Distinct().ToLookup(port => port.Count > 1);
        var withoutReturnPath = network.Services.Where(service => service.KeepsClientAddress).SelectMany(service => service.RealServers)
            .Where(server => server is { External: false, Local: false, HasReturnPath: false })
            .SelectMany(server => new[] { server.Address4, server.Address6 }).OfType<IPAddress>();
        bool[] families = [false, true];
        Table = new OwnedTable(Name)
        {
            Sets =
            [
                new(Ports) { KeyType = NfType.Concatenate(NfType.InetProtocol, NfType.InetService), KeyLength = 8 },
                .. families.SelectMany(ipv6 => new[] { AddressSet(Masqueraded, ipv6), AddressSet(Misrouted, ipv6) }),
            ],
            Elements =
            [
                .. ports[false].Select(port => NfElement.Of(Ports, [port.Protocol, 0, 0, 0, .. Octets(port.First), 0, 0])),
                .. withoutReturnPath.Distinct().Select(address => Element(Masqueraded, address)),
                .. _misrouted.Select(address => Element(Misrouted, address)),
            ],
        }
            .With(new NfChain(Keep), uplink.Select(inside => KeepSource(inside, transitRanges)))
            .With(NfChain.Base("postrouting", "nat", NfHook.PostRouting, NfPriority.SourceNat - 20),
            [
                .. families.Select(MasqueradeUdp),
                ("stays on this node",
                    new NfExpressions().MatchOutputInterface(network.IngressLink, inverted: true).Verdict(NfVerdict.Accept)),
                ("single ports", new NfExpressions().Meta(NfMeta.L4Protocol, 0).Ct(NfCt.DestinationPort, 1, reply: false)
                    .Lookup(Ports, 0).Verdict(NfVerdict.Goto(Keep))),
                .. ports[true].Select(range => ("a range of ports", new NfExpressions().MatchL4Protocol(range.Protocol)
                    .Ct(NfCt.DestinationPort, 0, reply: false).Compare(NfCompare.GreaterOrEqual, 0, Octets(range.First))
                    .Compare(NfCompare.LessOrEqual, 0, Octets(range.First + range.Count - 1)).Verdict(NfVerdict.Goto(Keep)))),
            ]);
    }

    internal OwnedTable Table { get; }

    internal bool IsSameAs(ClientAddressTable? other) => other is not null && Table.Elements.ToHashSet().SetEquals(other.Table.Elements)
        && Table.Rules.Select(rule => rule.Comment).SequenceEqual(other.Table.Rules.Select(rule => rule.Comment));

    /// <summary>Deletes the UDP flows that began before their backend's default route moved, and get no replies since.</summary>
    /// <returns>How many were deleted.</returns>
    internal int DeleteMisroutedFlows(NetworkNamespace netns)
    {
        if (_misrouted.Count == 0)
            return 0;
        using var conntrack = Conntrack.Open(netns);
        return conntrack.Delete(conntrack.ListConnectionless().FindAll(flow => flow.Original.Protocol == VipPort.Udp
            && _misrouted.Contains(flow.Original.Destination) && !_network.IsInSubnet(flow.Reply.Destination)));
    }

    /// <summary>A transit address means nothing on another node. The host uses one for loopback and for its containers.</summary>
    private static NamedRule KeepSource(IPAddress inside, IEnumerable<IPNetwork> transitRanges)
    {
        var ipv6 = IsIPv6(inside);
        var rule = Family(ipv6).Ct(ipv6 ? NfCt.DestinationIPv6 : NfCt.DestinationIPv4, 0, reply: false)
            .Compare(NfCompare.Equal, 0, inside.GetAddressBytes());
        foreach (var transit in transitRanges.Where(range => IsIPv6(range.BaseAddress) == ipv6))
            rule.MatchSource(transit, inverted: true);
        return ("keep the client's address", rule.LoadDestination(ipv6).Lookup(Of(Masqueraded, ipv6), 0, inverted: true)
            .LoadSource(ipv6).SourceNat(FamilyOf(inside), 0));
    }

    private NamedRule MasqueradeUdp(bool ipv6) => ("would answer from another network",
        Family(ipv6).MatchInputInterface(_network.IngressLink).MatchL4Protocol(VipPort.Udp).LoadDestination(ipv6)
            .Lookup(Of(Misrouted, ipv6), 0).Masquerade());

    private static NfExpressions Family(bool ipv6) => new NfExpressions().MatchFamily(ipv6 ? NfFamily.IPv6 : NfFamily.IPv4);

    private static NfSet AddressSet(string set, bool ipv6) =>
        new(Of(set, ipv6)) { KeyType = ipv6 ? NfType.IPv6Address : NfType.IPv4Address, KeyLength = ipv6 ? 16 : 4 };

    private static NfElement Element(string set, IPAddress address) => NfElement.Of(Of(set, IsIPv6(address)), address.GetAddressBytes());

    private static string Of(string set, bool ipv6) => set + (ipv6 ? "6" : "4");

    private static bool IsIPv6(IPAddress address) => address.AddressFamily == AddressFamily.InterNetworkV6;
}
