using System.Buffers.Binary;
using System.Net;
using System.Security.Cryptography;
using System.Text;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Planners;

/// <summary>Turns a network's rules about names into permissions between identities. Pure.</summary>
internal sealed class PolicyPlanner
{
    private const byte Icmp6 = 58;
    private readonly PolicyParties _parties;
    private readonly Dictionary<string, uint> _numbers = [];
    private readonly Dictionary<uint, Identity> _identities;

    private PolicyPlanner(PolicyParties parties)
    {
        _parties = parties;
        string[] multicast = [PolicyNames.Multicast];
        _identities = new()
        {
            [PolicyConfig.Host] = new(PolicyParties.Host, [PolicyNames.Host], [], PolicyMode.Open, PolicyMode.Open),
            [PolicyConfig.Multicast] = new(new(multicast), [], multicast, Rules.IngressOf(multicast), PolicyMode.Open),
            [PolicyConfig.Unknown] = new(new([]), [], [], Rules.StrictestIngress, Rules.StrictestEgress),
        };
    }

    private PolicyRules Rules => _parties.Rules;

    /// <returns>Null: every mode is open.</returns>
    public static PolicyConfig? Plan(Snapshot snapshot, Network network, string nodeId) =>
        network.Policy?.Strictest() > PolicyMode.Open ? new PolicyPlanner(snapshot.PartiesOf(network)).Plan(snapshot, nodeId) : null;

    private PolicyConfig Plan(Snapshot snapshot, string nodeId)
    {
        var network = _parties.Network;
        // Without a manager, a container may have taken the address of one that the registry still has. This node knows its own.
        var known = _parties.Containers.OrderBy(one => one.Endpoint.NodeId != nodeId).ThenByDescending(one => one.Endpoint.CreatedAtUnixMs)
            .DistinctBy(one => one.Endpoint.Mac).DistinctBy(one => one.Endpoint.Address4 ?? one.Endpoint.Address6);
        List<PolicyContainer> containers =
        [
            .. known.Select(one => new PolicyContainer(MacAddress.Parse(one.Endpoint.Mac), [.. new Backend(one.Endpoint).Addresses],
                Inside(one.Party, isSource: true),
                Inside(new([.. one.Party.Names.Select(name => name + PolicyNames.Routed)]), isSource: true),
                one.Endpoint.NodeId == nodeId)),
        ];
        var servers = _parties.Servers.Where(one => one.Key.Protocol != 0 || _parties.ContainerAt(one.Key.Address) is null)
            .Select(one => (one.Key.Address, (byte)one.Key.Protocol, (ushort)one.Key.Port, Inside(one.Value, isSource: false))).ToList();
        var external = _parties.Servers.Values.Select(server => server.Address).OfType<IPAddress>().Distinct().ToList();
        var outside = Rules.StrictestEgress == PolicyMode.Open && external is [] ? []
            : _parties.Outside.Boundaries.Union(Rules.Ranges).Select(range => (range, Outside(range))).ToList();
        return new PolicyConfig
        {
            NodeMacs =
            [
                .. snapshot.EndpointsOf(network).Where(endpoint => endpoint.Kind == EndpointKind.Node).Select(endpoint => endpoint.Mac)
                    .Concat([network.GatewayMac, ObjectNames.VipMac]).Select(MacAddress.Parse),
            ],
            Containers = containers,
            Servers = servers,
            Outside = outside,
            ExternalAddresses = external,
            External = Having(identity => identity.Party.Names.Contains(PolicyNames.External)),
            Vips = [.. _parties.Services.SelectMany(one => new[] { one.Service.Vip4, one.Service.Vip6 }).OfType<IPAddress>()],
            Permissions = Permissions().ToHashSet(),
            EnforcedIngress = Having(identity => identity.Ingress == PolicyMode.Enforce),
            EnforcedEgress = Having(identity => identity.Egress == PolicyMode.Enforce),
            RecordedEgress = Having(identity => identity.Egress > PolicyMode.Open),
            Identities = _identities.Where(one => one.Value.Party.Names.Count > 0)
                .ToDictionary(one => one.Key, one => (one.Value.Party.Names, one.Value.Party.ServicePort)),
        };
    }

    private HashSet<uint> Having(Func<Identity, bool> holds) => [.. _identities.Where(one => holds(one.Value)).Select(one => one.Key)];

    private IEnumerable<Permission> Permissions()
    {
        var sources = _identities.SelectMany(one => one.Value.AsSource, (one, name) => (Name: name, Number: one.Key))
            .Append((Name: PolicyNames.Any, Number: PolicyConfig.Unknown)).ToLookup(one => one.Name, one => one.Number);
        var destinations = _identities.SelectMany(one => one.Value.AsDestination, (one, name) => (Name: name, Number: one.Key))
            .ToLookup(one => one.Name, one => one.Number);
        return from rule in Rules.All
               from source in sources[rule.From]
               from destination in destinations[rule.To]
               from port in PortsOf(rule.Ports, _identities[destination])
               select new Permission(source, destination, (byte)port.Protocol, (ushort)port.Port);
    }

    private static IEnumerable<(int Protocol, int Port)> PortsOf(PolicyPorts ports, Identity destination) =>
        ports.IsAll ? [(0, 0)]
        // The identity stands for one port of an external backend.
        : destination.Party.ServicePort is > 0 and var own
            ? ports.Count > 0 && ports.Cover(ports.Protocol, own) ? [(ports.Protocol, 0)] : []
        : [(PolicyPorts.Icmp, 0), (Icmp6, 0), .. Enumerable.Range(ports.First, ports.Count).Select(port => (ports.Protocol, port))];

    private uint Inside(PolicyParty party, bool isSource) => NumberOf(new(party, isSource ? party.Names : [],
        [.. Rules.DestinationNames(party.Names)], party.Ingress ?? Rules.IngressOf(party.Names),
        isSource ? Rules.EgressOf(party.Names) : PolicyMode.Open));

    private uint Outside(IPNetwork range) => NumberOf(new(new([]), [],
        [
            .. Rules.Ranges.Where(named => OutsideAddresses.Contains(named, range)).Select(PolicySyntax.NameOf)
                .Append(_parties.Outside.ClassOf(range)).OfType<string>(),
        ], PolicyMode.Open, PolicyMode.Open));

    /// <summary>A hash, so that a number keeps its meaning in the kernel's record when others come and go, and across restarts.</summary>
    private uint NumberOf(Identity identity)
    {
        var key = $"{string.Join(',', identity.AsSource)} {string.Join(',', identity.AsDestination)} {identity.Party.ServicePort} " +
            $"{identity.Party.Ingress}";
        if (_numbers.TryGetValue(key, out var number))
            return number;
        number = BinaryPrimitives.ReadUInt32BigEndian(SHA256.HashData(Encoding.UTF8.GetBytes(key)));
        while (number < PolicyConfig.FirstFree || !_identities.TryAdd(number, identity))
            number++;
        return _numbers[key] = number;
    }

    /// <param name="AsSource">The names by which rules know it, without <c>any</c>.</param>
    private sealed record Identity(
        PolicyParty Party, IReadOnlyList<string> AsSource, IReadOnlyList<string> AsDestination, PolicyMode Ingress, PolicyMode Egress);
}
