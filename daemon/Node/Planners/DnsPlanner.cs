using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Dns;

namespace OverlayNet.Daemon.Planners;

/// <summary>
/// From a node's state to what its DNS server answers. The same input gives the same output; parts that did
/// not change since the plan before are the same objects, by which the server knows what it need not look at.
/// </summary>
public sealed class DnsPlanner
{
    private const int WeightUnit = 8;
    private Dictionary<string, PlannedNetwork> _networks = [];
    private PlanInput? _before;
    private (IReadOnlyDictionary<string, Node>? Source, List<DnsNode> Planned) _nodes = (null, []);

    public DnsConfig Plan(PlanInput input)
    {
        var (snapshot, nodeId) = (input.Snapshot, input.Node.NodeId);
        if (input.Uncommitted != _before?.Uncommitted || !ReferenceEquals(input.Node.PeerRoutes, _before.Node.PeerRoutes)
            || input.Node.Reachability != _before.Node.Reachability)
            _networks = [];
        _networks = LocalNetworks.Of(snapshot, nodeId).ToDictionary(network => network.Id, network => PlanNetwork(input, network));
        _before = input;
        var self = snapshot.Nodes.GetValueOrDefault(nodeId);
        return new DnsConfig
        {
            Synced = true,
            Revision = snapshot.Revision,
            ClusterDomain = snapshot.ClusterDomain,
            DataCenter = self?.Dc ?? "dc1",
            NodeName = self?.Name ?? "",
            // The host searches them in this order, so a short name prefers a network in which the node has containers.
            Networks =
            [
                .. _networks.Values.Select(entry => LocalNetworks.IsHiddenFromHost(snapshot, nodeId, entry.Source)
                        ? entry.Planned with { IsHiddenFromHost = true }
                        : entry.Planned)
                    .OrderBy(network => snapshot.NodeEndpoint(nodeId, network.Id) is null)
                    .ThenBy(network => network.Id, StringComparer.Ordinal),
            ],
            Nodes = PlanNodes(snapshot),
            Sources = PlanSources(input),
            FixedAddresses = input.Node.ResolverAddresses,
            Forward = input.Node.DnsForward,
        };
    }

    /// <summary>The containers of this node that may have a runtime's resolver, whose queries are to be redirected.</summary>
    public static List<RedirectedContainer> PlanRedirects(PlanInput input) =>
    [
        .. ByContainer(input, endpoint => !input.Suppressed.Contains(endpoint.Id) && RedirectedContainer.IsCandidate(endpoint))
            .Select(endpoints => RedirectedContainer.Of(endpoints, input.Snapshot)).OfType<RedirectedContainer>(),
    ];

    /// <summary>One namespace may be attached by several paths, such as Docker's and /proc/PID/ns/net.</summary>
    private static IEnumerable<List<Endpoint>> ByContainer(PlanInput input, Func<Endpoint, bool> which) =>
        input.Snapshot.ContainersOn(input.Node.NodeId).Where(which).GroupBy(endpoint => endpoint.Netns).GroupBy(
            path => input.NamespaceKeys.GetValueOrDefault(path.Key, path.Key), (_, paths) => paths.SelectMany(path => path).ToList());

    private List<DnsNode> PlanNodes(Snapshot snapshot)
    {
        if (!ReferenceEquals(_nodes.Source, snapshot.Nodes))
            _nodes = (snapshot.Nodes,
                [.. snapshot.Nodes.Values.OrderBy(node => node.Name, StringComparer.Ordinal)
                    .Select(node => new DnsNode(node.Name, [node.Address]))]);
        return _nodes.Planned;
    }

    private PlannedNetwork PlanNetwork(PlanInput input, Network network)
    {
        var before = _networks.GetValueOrDefault(network.Id);
        if (before is not null && input.IsSame(_before!, network) && !input.DependsOnTime(network))
            return before;
        var changed = before is null ? null : input.ChangedEndpoints(_before!, network);
        var planned = PlanServices(input, network, before, changed);
        var services = planned.ConvertAll(service => service.Planned);
        var alone = changed?.Any(IsAlone) == false
            ? before!.Alone
            : PlanEndpoints(input.Snapshot.EndpointsOf(network).Where(one => IsAlone(one) && !input.Suppressed.Contains(one.Id))
                .SelectMany(input.Snapshot.BackendsOf), null, before?.Alone, input.Now);
        var endpoints = alone.ConvertAll(endpoint => endpoint.Planned);
        if (ReferenceEquals(before?.Source, network)
            && before.Planned.Services.SequenceEqual(services, ReferenceEqualityComparer.Instance)
            && before.Planned.Endpoints.SequenceEqual(endpoints, ReferenceEqualityComparer.Instance))
            return before;
        return new PlannedNetwork(network, planned, alone, new DnsNetwork
        {
            Id = network.Id,
            Name = network.Name,
            Alias = DockerSpelling(network),
            Subnets = [.. network.Subnets()],
            ListenerAddresses = [.. new[] { network.Gateway4, network.Gateway6 }.OfType<IPAddress>()],
            Services = services,
            Endpoints = endpoints,
            Internal = network.Internal,
        });
    }

    /// <param name="changed">All that differs from the plan before; null: anything may.</param>
    private List<PlannedService> PlanServices(PlanInput input, Network network, PlannedNetwork? before, IReadOnlyList<Endpoint>? changed)
    {
        if (before is not null && changed?.SelectMany(endpoint => endpoint.Served()).ToHashSet() is { } ids)
            return before.Services.ConvertAll(old => ids.Contains(old.Source.Id) ? PlanService(input, old.Source, old) : old);
        var byId = before?.Services.ToDictionary(old => old.Source.Id);
        return [.. input.Snapshot.OrderedServicesOf(network)
            .Select(service => PlanService(input, service, byId?.GetValueOrDefault(service.Id)))];
    }

    private PlannedService PlanService(PlanInput input, Service service, PlannedService? before)
    {
        if (before is not null && input.IsSame(_before!, service))
            return before;
        // Backends in peer clusters are reachable only through the service VIP.
        var all = input.BackendsOf(service);
        var (backends, isRemote) = (input.Uncommitted.Restrict(all.Own), all.ActiveRemote is not null);
        var members = PlanEndpoints(backends.All, backends, before?.Members, input.Now);
        AddressFamily? family =
            (isRemote && service.EndpointMode == EndpointMode.Vip ? all : backends).ServedFamilies is [var only] ? only : null;
        if (ReferenceEquals(before?.Source, service) && before.Planned.IsRemote == isRemote && before.Planned.OnlyFamily == family
            && before.Members.SequenceEqual(members, ReferenceEqualityComparer.Instance))
            return before;
        return new PlannedService(service, members, new DnsService
        {
            Name = service.Name,
            Aliases = service.Peering is { Imported: true, Remotes: [var remote] } && remote.Export.Split('/') is [var network, var name]
                ? [.. service.Aliases, $"{name}.{network}.{remote.Peer}.{input.Snapshot.ClusterDomain}"]
                : service.Aliases,
            Mode = service.EndpointMode == EndpointMode.Vip ? DnsServiceMode.Vip : DnsServiceMode.RoundRobin,
            AllAddresses = service.AllAddresses,
            Preferred = service is { PreferLocal: true, EndpointMode: EndpointMode.Dnsrr }
                ? backends.SeenFrom(input.Node.NodeId).Eligible.Select(backend => backend.Endpoint.Id).ToHashSet()
                : null,
            VipV4 = service.Vip4,
            VipV6 = service.Vip6,
            IsRemote = isRemote,
            OnlyFamily = family,
            Ports =
            [
                .. service.Ports.Where(port => port.Count == 1).Select(port => new DnsPort(
                    port.Name ?? WellKnownPorts.NameOf(port),
                    port.Protocol == PortProtocol.Tcp ? "tcp" : "udp",
                    port.Target,
                    port.Port)),
            ],
            Endpoints = members.ConvertAll(member => member.Planned),
            PublishNotReady = service.PublishNotReady,
        });
    }

    /// <param name="service">Null: they are containers without a service.</param>
    private static List<PlannedEndpoint> PlanEndpoints(IEnumerable<Backend> backends, ServiceBackends? service,
        List<PlannedEndpoint>? before, DateTimeOffset now)
    {
        var known = before?.ToDictionary(endpoint => endpoint.Source.Id);
        // A container has its names from its attachment on. Before that, its endpoint only reserves an address.
        return [.. backends.Where(backend => backend.State != EndpointState.Starting || backend.Endpoint.Netns.Length > 0
                || service?.Service.PublishNotReady == true)
            .OrderBy(backend => backend.Endpoint.Id, StringComparer.Ordinal)
            .Select(one => PlanEndpoint(one, service, now, known?.GetValueOrDefault(one.Endpoint.Id)))];
    }

    private static PlannedEndpoint PlanEndpoint(Backend backend, ServiceBackends? service, DateTimeOffset now, PlannedEndpoint? before)
    {
        var eighths = service?.EighthsOf(backend, now) ?? 0;
        if (ReferenceEquals(before?.Source, backend.Endpoint) && ReferenceEquals(before.Node, backend.Node)
            && before.Planned.Eighths == eighths)
            return before;
        return new PlannedEndpoint(backend.Endpoint, backend.Node, new DnsEndpoint
        {
            Id = backend.Endpoint.Id,
            Name = backend.Origin == BackendOrigin.External ? LabelOf(backend) : backend.Name,
            External = backend.Origin == BackendOrigin.External,
            IsNameProvisional = RuntimeLabels.IsConfiguredByRuntime(backend.Endpoint)
                && !backend.Endpoint.Labels.ContainsKey(RuntimeLabels.DockerContainer),
            Port = backend.Port,
            Addresses = [.. backend.Addresses],
            Skips = backend.MissingIpVersion switch { 4 => AddressFamily.InterNetwork, 6 => AddressFamily.InterNetworkV6, _ => null },
            Weight = backend.Weight * WeightUnit,
            State = backend.Health switch
            {
                _ when service?.IsAvoided(backend) == true => DnsEndpointState.Unhealthy,
                EndpointState.Starting => DnsEndpointState.Starting,
                EndpointState.Recovering => DnsEndpointState.Recovering,
                EndpointState.Draining => DnsEndpointState.Draining,
                _ when backend.IsHealthy => DnsEndpointState.Healthy,
                _ => eighths > 0 ? DnsEndpointState.Fallback : DnsEndpointState.Unhealthy,
            },
            Eighths = eighths,
            Aliases = backend.Endpoint.Aliases,
            Node = backend.NodeName,
        });
    }

    /// <summary>
    /// A container on several networks sees the names of all. A Docker container does not choose the network on which it asks, so its
    /// search order is Docker's: by name, and internal networks last.
    /// </summary>
    private List<DnsSource> PlanSources(PlanInput input)
    {
        var (snapshot, sources) = (input.Snapshot, new List<DnsSource>());
        foreach (var container in _networks.Count > 1 ? ByContainer(input, _ => true).Where(one => one.Count > 1) : [])
        {
            var all = container.Select(endpoint => endpoint.NetworkId).Distinct().Select(snapshot.Networks.GetValueOrDefault)
                .OfType<Network>().OrderBy(network => network.Internal).ThenBy(network => network.Name, StringComparer.Ordinal)
                .Select(network => network.Id).ToList();
            if (all.Count < 2)
                continue;
            var isDocker = container.Any(RuntimeLabels.IsConfiguredByRuntime);
            foreach (var endpoint in container)
            {
                foreach (var address in new[] { endpoint.Address4, endpoint.Address6 }.OfType<IPAddress>())
                    sources.Add(new DnsSource(endpoint.NetworkId, address, all, HasFixedOrder: isDocker));
            }
        }
        return sources;
    }

    /// <summary>A machine outside has no name here, and SRV needs one: its address as one label.</summary>
    private static string LabelOf(Backend external) =>
        external.Address4 is { } four ? four.ToString().Replace('.', '-') : Convert.ToHexStringLower(external.Address6!.GetAddressBytes());

    /// <summary>In Docker, <c>web.shop_default</c> resolves.</summary>
    private static string? DockerSpelling(Network network) =>
        (network.Labels.GetValueOrDefault(PluginLabels.DockerName) ?? network.Labels.GetValueOrDefault(PluginLabels.ImportedFrom))
        ?.ToLowerInvariant() is { } name && name != network.Name && DnsLabel.From(name, keepUnderscores: true) == name ? name : null;

    private static bool IsAlone(Endpoint endpoint) => endpoint is { Kind: EndpointKind.Container, ServiceId: null };

    private sealed record PlannedEndpoint(Endpoint Source, Node? Node, DnsEndpoint Planned);

    private sealed record PlannedService(Service Source, List<PlannedEndpoint> Members, DnsService Planned);

    /// <param name="Alone">Endpoints without a service.</param>
    private sealed record PlannedNetwork(Network Source, List<PlannedService> Services, List<PlannedEndpoint> Alone, DnsNetwork Planned);
}
