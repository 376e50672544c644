using System.Buffers.Binary;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Ingress;

/// <summary>
/// The host's table for the published ports of one network and family: whatever comes to one of the host's own addresses at such a port
/// goes to the network's end of the uplink, where the balancer takes it. Pure.
/// </summary>
internal static class IngressTables
{
    internal const string TablePrefix = "overlaynet-publish-";
    internal const string Ports = "ports", LoopbackPorts = "loopback";
    private const string Fronts = "fronts";
    private const uint RtnLocal = 2;

    /// <summary>A published port.</summary>
    internal readonly record struct Port(byte Protocol, ushort Published);

    internal static string HostPrefix(string owner) => $"{TablePrefix}{owner}-";

    internal static NfTable HostTable(NfFamily family, string owner, int vni) =>
        new(family, string.Create(CultureInfo.InvariantCulture, $"{HostPrefix(owner)}{vni}"));

    /// <summary>The ports that this node answers.</summary>
    internal static List<Port> PortsOf(VipNetwork network, NfFamily family) =>
    [
        .. network.Services.SelectMany(service => service.Ports.Where(port => port.Published > 0
                && (!port.PublishHostOnly || service.RealServers.Any(
                    server => server.Local && (family == NfFamily.IPv4 ? server.Address4 : server.Address6) is not null))))
            .Select(port => new Port(port.Protocol, port.Published)),
    ];

    /// <summary>The floating addresses' ports that this network's services answer.</summary>
    internal static List<VipFront> FrontsOf(VipNetwork network, NfFamily family) =>
        [.. network.Services.SelectMany(service => service.Fronts).Where(front => FamilyOf(front.Address) == family)];

    /// <param name="loopback">Those of the ports that the host's own clients reach at its loopback addresses too.</param>
    /// <param name="inside">The network's end of the uplink.</param>
    internal static OwnedTable Host(NfTable name, IReadOnlyList<Port> ports, IReadOnlyList<Port> loopback, IPAddress inside,
        IReadOnlyList<VipFront> fronts)
    {
        const string prerouting = "prerouting", output = "output";
        var family = name.Family;
        var length = family == NfFamily.IPv4 ? 4 : 16;
        var words = length / 4;
        var loopbackAddresses = family == NfFamily.IPv4 ? IPNetwork.Parse("127.0.0.0/8") : IPNetwork.Parse("::1/128");
        // The floating addresses first: while this node holds one it is an address of its own as well.
        NfExpressions[] rules =
            [.. fronts.Select(front => front.Protocol).Distinct().Order().Select(FrontRule), Rule(Ports, atLoopback: false)];
        return new OwnedTable(name, "overlaynet")
        {
            Sets = [PortSet(Ports), PortSet(LoopbackPorts), .. fronts.Count > 0 ? [FrontMap()] : Array.Empty<NfSet>()],
            Chains = [NfChain.Base(prerouting, "nat", NfHook.PreRouting, NfPriority.DestinationNat),
                NfChain.Base(output, "nat", NfHook.Output, NfPriority.DestinationNat)],
            Rules =
            [
                .. rules.Select(rule => OwnedRule.ByContent(prerouting, rule)),
                .. rules.Append(Rule(LoopbackPorts, atLoopback: true)).Select(rule => OwnedRule.ByContent(output, rule)),
            ],
            Elements = new[]
            {
                ports.Select(port => NfElement.Of(Ports, [port.Protocol, 0, 0, 0, .. Octets(port.Published), 0, 0])),
                loopback.Select(port => NfElement.Of(LoopbackPorts, [port.Protocol, 0, 0, 0, .. Octets(port.Published), 0, 0])),
                fronts.Select(
                    front => NfElement.Of(Fronts,
                        [.. front.Address.GetAddressBytes(), front.Protocol, 0, 0, 0, .. Octets(front.Port), 0, 0], Octets(front.Inside))),
            }.SelectMany(elements => elements).DistinctBy(element => (element.Set, element.Key)).ToList(),
        };

        static NfSet PortSet(string set) =>
            new(set) { KeyType = NfType.Concatenate(NfType.InetProtocol, NfType.InetService), KeyLength = 8 };

        NfSet FrontMap() => NfSet.Map(
            Fronts, NfType.Concatenate(family == NfFamily.IPv4 ? NfType.IPv4Address : NfType.IPv6Address, NfType.InetProtocol,
                NfType.InetService), length + 8, NfType.InetService, 2);

        // Only where the address is the node's own: its clients elsewhere go to the holder. One rule for each protocol, because nft
        // does not read back a translation of ports without a match of the protocol.
        NfExpressions FrontRule(byte protocol) => new NfExpressions().MatchL4Protocol(protocol)
            .Fib(NfFibFlags.Destination, NfFibResult.AddressType, 0).Compare(NfCompare.Equal, 0, BitConverter.GetBytes(RtnLocal))
            .Payload(NfPayloadBase.Network, family == NfFamily.IPv4 ? 16 : 24, length, 0).Meta(NfMeta.L4Protocol, words)
            .Payload(NfPayloadBase.Transport, 2, 2, words + 1)
            .Map(Fronts, 0, 8).Immediate(12, inside.GetAddressBytes()).DestinationNat(family, 12, 8);

        NfExpressions Rule(string set, bool atLoopback) => new NfExpressions()
            .Fib(NfFibFlags.Destination, NfFibResult.AddressType, 0).Compare(NfCompare.Equal, 0, BitConverter.GetBytes(RtnLocal))
            .MatchDestination(loopbackAddresses, inverted: !atLoopback)
            .Meta(NfMeta.L4Protocol, 0).Payload(NfPayloadBase.Transport, 2, 2, 1).Lookup(set, 0)
            .Immediate(0, inside.GetAddressBytes()).DestinationNat(family, 0);
    }

    private static byte[] Octets(int port) => [(byte)(port >> 8), (byte)port];

    /// <summary>What a host's table has in one of its sets of ports.</summary>
    internal static IEnumerable<Port> In(NfTables kernel, NfTable table, string set) =>
        kernel.Sets(table).Any(there => there.Set.Name == set)
            ? kernel.Elements(table, set).Select(
                element => new Port(element.Key[0], BinaryPrimitives.ReadUInt16BigEndian(element.Key.AsSpan(4))))
            : [];

    internal static NfFamily FamilyOf(IPAddress address) =>
        address.AddressFamily == AddressFamily.InterNetwork ? NfFamily.IPv4 : NfFamily.IPv6;
}
