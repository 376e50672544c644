using System.Net;
using System.Numerics;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// Finds the objects that a change could conflict with, without reading all others: a cluster file asks once for each of its objects.
/// Subnets and port ranges are written as strings of bits, so that two overlap when one string begins with the other.
/// </summary>
internal static class SnapshotQueries
{
    private const int PortBits = 16;

    private static readonly SecondaryIndex<Network>
        NetworkIds = new(Kinds.Network, one => [one.Id]),
        NetworkSubnets = new(Kinds.Network, one => one.Subnets().Select(KeyOf)),
        NetworkVnis = new(Kinds.Network, one => [$"{one.Vni}"]);

    private static readonly SecondaryIndex<Service>
        ServiceIds = new(Kinds.Service, one => [one.Id]),
        ServiceNames = new(Kinds.Service, one => [one.Name]),
        ServiceAliases = new(Kinds.Service, one => one.Aliases.Select(alias => $"{one.NetworkId}/{alias}")),
        ServicePorts = new(Kinds.Service, one => one.Ports.SelectMany(KeysOf)),
        ServiceRanges = new(Kinds.Service, one => one.Ports.Any(port => port is { Published: not 0, Further: > 0 }) ? [one.NetworkId] : []),
        ServiceServers = new(Kinds.Service, one => one.Backends.SelectMany(backend => backend.Servers, (_, own) => KeyOf(own.Address))),
        ServiceHosts = new(Kinds.Service, one => one.Backends.Select(backend => backend.Host)),
        ServiceExports = new(Kinds.Service, one => one.Peering?.ExportedTo ?? []),
        ServiceRemotes = new(Kinds.Service, one => (one.Peering?.Remotes ?? []).Select(to => $"{one.NetworkId}/{to.Peer}:{to.Export}"));

    private static readonly SecondaryIndex<Endpoint>
        EndpointAliases = new(Kinds.Endpoint, one => one.Aliases.Select(alias => $"{one.NetworkId}/{alias}"));

    private static readonly SecondaryIndex<FloatingVip>
        VipAddresses = new(Kinds.Vip, one => one.AllAddresses.Select(text => KeyOf(Vip.Vrrp.VirtualAddress.Parse(text).Address))),
        VipSets = new(Kinds.Vip, one => [one.LeaseSet]),
        VipVrids = new(Kinds.Vip, VridKeys),
        VipServices = new(Kinds.Vip, one => one.ServiceIds()),
        VipEgress = new(Kinds.Vip, one => (one.Egress ?? []).Select(rule => rule.NetworkId).Distinct());

    /// <returns>Null: it is not a kind that a cluster file may misspell in each of its objects.</returns>
    public static KeyIndex? IdIndexOf(this Snapshot snapshot, ObjectKind kind) =>
        kind == Kinds.Network ? NetworkIds.In(snapshot) : kind == Kinds.Service ? ServiceIds.In(snapshot) : null;

    /// <summary>In all networks.</summary>
    public static IEnumerable<Service> ServicesNamed(this Snapshot snapshot, string name) => ServiceNames.Exactly(snapshot, name);

    public static IEnumerable<Network> NetworksOverlapping(this Snapshot snapshot, IPNetwork subnet) =>
        NetworkSubnets.Overlapping(snapshot, KeyOf(subnet));

    public static Network? NetworkContaining(this Snapshot snapshot, IPAddress address) =>
        NetworkSubnets.Overlapping(snapshot, KeyOf(address)).FirstOrDefault();

    public static Network? NetworkWithVni(this Snapshot snapshot, int vni) => NetworkVnis.Exactly(snapshot, $"{vni}").FirstOrDefault();

    /// <summary>By name or alias.</summary>
    public static IEnumerable<Service> ServicesCalled(this Snapshot snapshot, Network network, string name) =>
        snapshot.Named(Kinds.Service, name, network.Id).Concat(ServiceAliases.Exactly(snapshot, $"{network.Id}/{name}"));

    /// <summary>By name or alias.</summary>
    public static IEnumerable<Endpoint> EndpointsCalled(this Snapshot snapshot, Network network, string name) =>
        snapshot.EndpointsNamed(name, network).Concat(EndpointAliases.Exactly(snapshot, $"{network.Id}/{name}"));

    /// <summary>Those with a published port that overlaps this one.</summary>
    public static IEnumerable<Service> ServicesPublishing(this Snapshot snapshot, ServicePort port, Func<Service, bool> among) =>
        ServicePorts.Overlapping(snapshot, KeysOf(port)).Where(service => among(service) && service.Ports.Any(port.Overlaps));

    public static IEnumerable<Service> ServicesPublishingRanges(this Snapshot snapshot, string networkId) =>
        ServiceRanges.Exactly(snapshot, networkId);

    public static int CountExportsTo(this Snapshot snapshot, string peer) => ServiceExports.In(snapshot).CountOf(peer);

    /// <summary>Those that import a peer's service, or fail over to it.</summary>
    /// <param name="remote">PEER:NETWORK/SERVICE.</param>
    public static IEnumerable<Service> ServicesUsing(this Snapshot snapshot, Network network, string remote) =>
        ServiceRemotes.Exactly(snapshot, $"{network.Id}/{remote}");

    public static IEnumerable<Service> ServicesWithBackend(this Snapshot snapshot, string host) => ServiceHosts.Exactly(snapshot, host);

    public static Backend? ExternalIn(this Snapshot snapshot, IPNetwork subnet) => ServiceServers.Overlapping(snapshot, KeyOf(subnet))
        .SelectMany(service => snapshot.ExternalsOf(service.Id)).FirstOrDefault(server => subnet.Contains(server.Address!));

    public static IEnumerable<FloatingVip> VipsAt(this Snapshot snapshot, IPAddress address) =>
        VipAddresses.Exactly(snapshot, KeyOf(address));

    /// <summary>In the order of their ids.</summary>
    public static IEnumerable<FloatingVip> VipsOfSet(this Snapshot snapshot, string leaseSet) => VipSets.Exactly(snapshot, leaseSet);

    /// <summary>Those that have this one's VRID and one of its interface names, on any node.</summary>
    public static IEnumerable<FloatingVip> VipsWithVridOf(this Snapshot snapshot, FloatingVip vip) =>
        VipVrids.Overlapping(snapshot, VridKeys(vip));

    public static IEnumerable<FloatingVip> VipsForwardingTo(this Snapshot snapshot, string serviceId) =>
        VipServices.Exactly(snapshot, serviceId);

    public static IEnumerable<FloatingVip> VipsWithEgressOf(this Snapshot snapshot, string networkId) =>
        VipEgress.Exactly(snapshot, networkId);

    /// <summary>Builds the index of <see cref="VipsForwardingTo"/>, which each temporary copy would otherwise build again.</summary>
    public static void IndexVipServices(this Snapshot snapshot) => _ = (VipServices.In(snapshot), VipEgress.In(snapshot));

    private static IEnumerable<string> VridKeys(FloatingVip vip) =>
        (vip.NodeInterfaces?.Values ?? []).Append(vip.Interface).Select(name => $"{vip.Vrid}/{name}/");

    /// <summary>A single port is followed by its address. A range is split into aligned blocks.</summary>
    private static IEnumerable<string> KeysOf(ServicePort port)
    {
        for (var (first, end) = (port.Published, port.Published + port.Count); first > 0 && first < end;)
        {
            var free = Math.Min(BitOperations.TrailingZeroCount(first), BitOperations.Log2((uint)(end - first)));
            var block = Bits(port.Protocol == PortProtocol.Tcp ? 't' : 'u', (uint)first, PortBits, PortBits - free);
            yield return free == 0 && port.On is { } on ? block + KeyOf(on) : block;
            first += 1 << free;
        }
    }

    private static string KeyOf(IPAddress address) => KeyOf(address, Prefixes.Bits(address));

    private static string KeyOf(IPNetwork subnet) => KeyOf(subnet.BaseAddress, subnet.PrefixLength);

    private static string KeyOf(IPAddress address, int length) =>
        Bits(Prefixes.Bits(address) == 32 ? '4' : '6', Prefixes.ToNumber(address), Prefixes.Bits(address), length);

    /// <summary>A tag, and the first bits of a number of the given width.</summary>
    private static string Bits(char tag, UInt128 number, int width, int length)
    {
        Span<char> text = stackalloc char[length + 1];
        text[0] = tag;
        for (var bit = 1; bit <= length; bit++)
            text[bit] = UInt128.IsOddInteger(number >> (width - bit)) ? '1' : '0';
        return new string(text);
    }
}
