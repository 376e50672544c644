using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Capture.Cluster;

/// <summary>One state of the registry, indexed for the questions that packets raise. Each index is built at its first use.</summary>
internal sealed class ClusterView(RegistrySnapshot snapshot)
{
    public RegistrySnapshot Snapshot => snapshot;

    public SnapshotNames Names => field ??= new SnapshotNames(snapshot);

    /// <summary>By underlay address, and by address inside WireGuard.</summary>
    public ILookup<IPAddress, Node> NodesAt => field ??= snapshot.Nodes
        .SelectMany(AddressesOf, (node, address) => (address, node))
        .ToLookup(one => one.address, one => one.node);

    public ILookup<int, Network> NetworksByVni => field ??= snapshot.Networks.ToLookup(network => network.Vni);

    public ILookup<IPAddress, Endpoint> EndpointsAt => field ??= snapshot.Endpoints
        .SelectMany(AddressesOf, (endpoint, address) => (address, endpoint)).ToLookup(one => one.address, one => one.endpoint);

    public ILookup<IPAddress, Service> ServicesAt => field ??= snapshot.Services
        .SelectMany(AddressesOf, (service, address) => (address, service)).ToLookup(one => one.address, one => one.service);

    /// <summary>The first label of every service's name and aliases.</summary>
    public HashSet<string> ServiceNames => field ??= snapshot.Services.SelectMany(service => service.Aliases.Append(service.Name))
        .Select(name => name.Split('.')[0]).ToHashSet(StringComparer.OrdinalIgnoreCase);

    public ILookup<IPAddress, FloatingVip> FloatingVipsAt => field ??= snapshot.Vips
        .SelectMany(AddressesOf, (vip, address) => (address, vip)).ToLookup(one => one.address, one => one.vip);

    /// <summary>By the name of their bridge port.</summary>
    public ILookup<string, Endpoint> EndpointsByPort => field ??= snapshot.Endpoints.ToLookup(ObjectNames.HostVeth);

    private ILookup<(string NetworkId, MacAddress Mac), Endpoint> EndpointsByMac => field ??= snapshot.Endpoints
        .ToLookup(endpoint => (endpoint.NetworkId, MacOf(endpoint)));

    private ILookup<string, Node> NodesById => field ??= snapshot.Nodes.ToLookup(node => node.Id);

    private Vteps Vteps => field ??= new(snapshot.ClusterId, snapshot.Nodes);

    public IEnumerable<IPAddress> AddressesOf(Node node) => (node.Tunnel?.Keys() ?? []).Select(key => key.Generation)
        .SelectMany(key => new[] { TunnelAddresses.Of(snapshot.ClusterId, node.Id, key), Vteps.InTunnel(node.Id, key) })
        .Union([node.Address, node.HostAddress]);

    public static IEnumerable<IPAddress> AddressesOf(Endpoint endpoint) => new Backend(endpoint).Addresses;

    public static IEnumerable<IPAddress> AddressesOf(Service service) => new[] { service.Vip4, service.Vip6 }.OfType<IPAddress>();

    public static IEnumerable<IPAddress> AddressesOf(FloatingVip vip) =>
        vip.AllAddresses.Select(text => IPAddress.TryParse(text.Split('/')[0], out var address) ? address : null).OfType<IPAddress>();

    public static MacAddress MacOf(Endpoint endpoint) => MacAddress.TryParse(endpoint.Mac, out var mac) ? mac : default;

    public static bool Contains(Network network, IPAddress address) =>
        network.Subnet4?.Contains(address) == true || network.Subnet6?.Contains(address) == true;

    public Node? Node(string id) => NodesById[id].FirstOrDefault();

    public Network? Network(string id) => snapshot.Networks.FirstOrDefault(network => network.Id == id);

    /// <summary>The endpoint that has a MAC address, and where frames for it belong; null if there is none.</summary>
    public (Endpoint Endpoint, IPAddress Vtep)? OwnerOf(Network network, MacAddress mac) =>
        EndpointsByMac[(network.Id, mac)].FirstOrDefault() is { } endpoint && Node(endpoint.NodeId) is { } node
            ? (endpoint, Vteps.Of(network, node))
            : null;
}
