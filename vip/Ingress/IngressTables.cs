using System.Buffers.Binary;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel.Netlink;
using NamedRule = (string Comment, OverlayNet.Kernel.Netlink.NfExpressions Expressions);
using static OverlayNet.Kernel.NetworkPrefix;

namespace OverlayNet.Vip.Ingress;

/// <summary>
/// The host's table for the published ports of one network and family. It sends them to the network's end of the uplink, where the
/// balancer takes them. Single ports on all addresses are in sets; anything else is one rule, however many ports it has. Pure.
/// </summary>
/// <param name="inside">The address at the network's end of the uplink.</param>
internal sealed class IngressTables(IngressHost host, HostSockets sockets, IPAddress inside)
{
    internal const string TablePrefix = "overlaynet-publish-";

    /// <summary>The order among the host's NAT chains. Docker's come after these, at the standard priority.</summary>
    internal const int FloatingPriority = NfPriority.DestinationNat - 4, ScopedPriority = NfPriority.DestinationNat - 3,
        ContainerPriority = NfPriority.DestinationNat - 2, UnscopedPriority = NfPriority.DestinationNat - 1;

    private const string Ports = "ports", LoopbackPorts = "loopback";
    private readonly NfFamily _family = FamilyOf(inside);
    private readonly IPNetwork _loopback = HostForward.LoopbackOf(FamilyOf(inside));

    internal static string HostPrefix(string owner) => $"{TablePrefix}{owner}-";

    internal static NfTable HostTable(NfFamily family, string owner, int vni) =>
        new(family, string.Create(CultureInfo.InvariantCulture, $"{HostPrefix(owner)}{vni}"));

    internal static NfFamily FamilyOf(IPAddress address) =>
        address.AddressFamily == AddressFamily.InterNetwork ? NfFamily.IPv4 : NfFamily.IPv6;

    /// <summary>The ports that a table in the kernel publishes.</summary>
    internal static List<PortRange> Read(NfTables kernel, NfTable table) => [.. ReadSets(kernel, table), .. ReadRules(kernel, table)];

    /// <summary>Those of its ports that <see cref="IsInSet"/>.</summary>
    internal static List<PortRange> ReadSets(NfTables kernel, NfTable table)
    {
        var loopback = HostForward.LoopbackOf(table.Family);
        return
        [
            .. from set in kernel.Sets(table)
               where set.Set.Name is Ports or LoopbackPorts
               from element in kernel.Elements(table, set.Set.Name)
               select new PortRange(element.Key[0], set.Set.Name == Ports ? null : loopback,
                   BinaryPrimitives.ReadUInt16BigEndian(element.Key.AsSpan(4)), 1),
        ];
    }

    /// <summary>Those of its ports that have rules of their own.</summary>
    internal static List<PortRange> ReadRules(NfTables kernel, NfTable table) =>
        [.. kernel.Rules(table).Select(rule => PortRange.Parse(rule.Comment)).OfType<PortRange>()];

    /// <summary>A single port that is open to everybody and keeps its number on the uplink.</summary>
    internal static bool IsInSet(HostForward forward) =>
        forward is { IsScoped: false, IsSuspended: false, Ports.Count: 1, Publication.Service.AllowFrom.Count: 0 }
            && forward.Inside.Port == forward.Ports.First;

    internal OwnedTable Build(int vni, IReadOnlyList<HostForward> forwards)
    {
        var shifted = forwards.Where(forward => forward.Ports.Count > 1 && forward.Inside.Port != forward.Ports.First).ToList();
        var table = new OwnedTable(HostTable(_family, host.Owner, vni), "overlaynet")
        {
            Sets =
            [
                PortSet(Ports), PortSet(LoopbackPorts),
                .. shifted.Select(MapName).Distinct().Select(name => NfSet.Map(name, NfType.InetService, 2, NfType.InetService, 2)),
                .. forwards.Where(forward => forward.NeedsHeldAddress).Take(1).Select(_ => HeldSet()),
            ],
            Elements =
            [
                .. forwards.Where(IsInSet).Select(forward => NfElement.Of(forward.IsLoopbackPart ? LoopbackPorts : Ports,
                    [forward.Ports.Protocol, 0, 0, 0, .. Octets(forward.Ports.First), 0, 0])).Distinct(),
                .. shifted.DistinctBy(MapName).SelectMany(forward => Enumerable.Range(forward.Ports.First, forward.Ports.Count),
                    (forward, port) => NfElement.Of(MapName(forward), Octets(port), Octets(forward.Target(port).Port))),
            ],
        };
        foreach (var service in forwards.Select(forward => forward.Publication.Service).DistinctBy(service => service.Id)
            .Where(service => service.AllowFrom.Count > 0))
            table = table.With(new NfChain(AllowChain(service)), Allowlist(service));
        if (forwards.Any(forward => forward.IsBoundToLink))
            table = OtherLinks.AddTo(table, host, sockets);
        foreach (var (name, hook) in new[] { ("prerouting", NfHook.PreRouting), ("output", NfHook.Output) })
        {
            table = table.With(NfChain.Base(name, "nat", hook, UnscopedPriority),
                Rules([.. forwards.Where(forward => !forward.IsScoped)], hook));
            // Chains of their own, because the same port on a subnet may be in another network's table.
            foreach (var scoped in forwards.Where(forward => forward.IsScoped).GroupBy(forward => forward.Publication.IsFloating))
            {
                var (kind, priority) = scoped.Key ? ("floating", FloatingPriority) : ("scoped", ScopedPriority);
                table = table.With(NfChain.Base($"{name}-{kind}", "nat", hook, priority), Rules([.. scoped], hook));
            }
        }
        return table;
    }

    private IEnumerable<NamedRule> Rules(List<HostForward> forwards, NfHook hook)
    {
        var isLocal = hook == NfHook.Output;
        // NAT comes before the kernel drops packets for 127.0.0.1 that a neighbour has sent.
        if (!isLocal)
            yield return ("loopback is local", new NfExpressions().MatchDestination(_loopback).Verdict(NfVerdict.Accept));
        foreach (var resolver in host.Reserved.Where(resolver => resolver.AddressFamily == inside.AddressFamily
            && forwards.Exists(forward => forward.Ports.Covers(resolver.Port))))
            yield return ("the host's resolver", new NfExpressions().MatchDestination(Only(resolver.Address))
                .MatchDestinationPort((ushort)resolver.Port).Verdict(NfVerdict.Accept));
        if (forwards.Exists(forward => IsInSet(forward) && !forward.IsLoopbackPart))
            yield return ("single ports", FromSet(Ports, atLoopback: false));
        if (isLocal && forwards.Exists(forward => IsInSet(forward) && forward.IsLoopbackPart))
            yield return ("single ports", FromSet(LoopbackPorts, atLoopback: true));
        foreach (var forward in forwards.Where(forward => !IsInSet(forward) && (isLocal || !forward.IsLoopbackPart)))
        {
            if (!isLocal && forward.Publication.Service is { AllowFrom.Count: > 0 } service)
                yield return ("allowed clients", Match(forward).Verdict(NfVerdict.Jump(AllowChain(service))));
            if (!isLocal && forward.IsBoundToLink)
                yield return OtherLinks.Guard(Match(forward));
            yield return (forward.Ports.ToString(),
                forward.IsSuspended ? Match(forward).Verdict(NfVerdict.Drop) : Translate(forward));
        }
    }

    private IEnumerable<NamedRule> Allowlist(VipService service)
    {
        foreach (var clients in service.AllowFrom.Where(clients => clients.BaseAddress.AddressFamily == inside.AddressFamily))
        {
            yield return ("allowed", new NfExpressions().MatchSource(clients).Verdict(NfVerdict.Return));
            // On another node they would arrive from their host's address. Here they have none yet.
            yield return ("containers of this node",
                new NfExpressions().MatchInputPrefix(host.TransitPrefix).MatchDestination(clients).Verdict(NfVerdict.Return));
        }
        yield return ("not allowed", new NfExpressions().Counter().Verdict(NfVerdict.Drop));
    }

    private NfExpressions Match(HostForward forward)
    {
        var ports = forward.Ports;
        // nft reads a port translation back only after a match of the protocol.
        var rule = new NfExpressions().MatchL4Protocol(ports.Protocol).MatchDestinationPorts(ports.First, ports.Count)
            .MatchDestination(ports.On ?? _loopback, inverted: ports.On is null).MatchLocalDestination();
        var (destinationOffset, length) = _family == NfFamily.IPv4 ? (16, 4) : (24, 16);
        return forward.NeedsHeldAddress
            ? rule.Payload(NfPayloadBase.Network, destinationOffset, length, 0).Lookup(HeldAddresses.SetName, 0)
            : rule;
    }

    private NfSet HeldSet() => _family == NfFamily.IPv4
        ? new(HeldAddresses.SetName) { KeyType = NfType.IPv4Address, KeyLength = 4 }
        : new(HeldAddresses.SetName) { KeyType = NfType.IPv6Address, KeyLength = 16 };

    private NfExpressions Translate(HostForward forward)
    {
        var rule = Match(forward).Immediate(8, inside.GetAddressBytes());
        if (forward.Inside.Port == forward.Ports.First)
            return rule.DestinationNat(_family, 8);
        return (forward.Ports.Count == 1
            ? rule.Immediate(12, Octets(forward.Inside.Port))
            : rule.Payload(NfPayloadBase.Transport, 2, 2, 0).Map(MapName(forward), 0, 12)).DestinationNat(_family, 8, 12);
    }

    private NfExpressions FromSet(string set, bool atLoopback) => new NfExpressions().MatchLocalDestination()
        .MatchDestination(_loopback, inverted: !atLoopback)
        .Meta(NfMeta.L4Protocol, 0).Payload(NfPayloadBase.Transport, 2, 2, 1).Lookup(set, 0)
        .Immediate(0, inside.GetAddressBytes()).DestinationNat(_family, 0);

    private static NfSet PortSet(string name) =>
        new(name) { KeyType = NfType.Concatenate(NfType.InetProtocol, NfType.InetService), KeyLength = 8 };

    private static string MapName(HostForward forward) =>
        string.Create(CultureInfo.InvariantCulture, $"shift-{forward.Ports.First}-{forward.Inside.Port}-{forward.Ports.Count}");

    private static string AllowChain(VipService service) => $"allow-{service.Id}";

    internal static byte[] Octets(int port) => [(byte)(port >> 8), (byte)port];
}
