using System.Net;

namespace OverlayNet.Contracts;

/// <summary>An end of a connection, as a policy knows it.</summary>
/// <param name="Names">As in <see cref="PolicyFlow"/>.</param>
public sealed record PolicyParty(IReadOnlyList<string> Names)
{
    /// <summary>Of a service VIP: the strictest mode of its backends. Null: the mode follows from the names.</summary>
    public PolicyMode? Ingress { get; init; }

    /// <summary>Of an external backend with a port of its own: the service's port, which rules name. Otherwise 0.</summary>
    public int ServicePort { get; init; }

    /// <summary>Of an external backend: its address, for which a rule allows the connection too.</summary>
    public IPAddress? Address { get; init; }
}

/// <summary>A service VIP, or a backend that is not a container.</summary>
/// <param name="Protocol">0, like the port: all of the address.</param>
public readonly record struct PolicyServer(IPAddress Address, int Protocol, int Port);

/// <summary>Who is behind each address that a network's containers connect to. Pure.</summary>
/// <param name="endpoints">Those of the network, as are the services.</param>
public sealed class PolicyParties(Network network, IEnumerable<Endpoint> endpoints, IReadOnlyList<ServiceBackends> services,
    OutsideAddresses outside)
{
    public static PolicyParty Host { get; } = new([PolicyNames.Host]);

    public static PolicyParty Multicast { get; } = new([PolicyNames.Multicast]);

    public Network Network => network;

    public PolicyRules Rules { get; } = PolicyRules.Of(network.Policy);

    public OutsideAddresses Outside => outside;

    public IReadOnlyList<ServiceBackends> Services => services;

    /// <summary>Without those that are pending.</summary>
    public IReadOnlyList<(Endpoint Endpoint, PolicyParty Party)> Containers => field ??=
    [
        .. endpoints.Where(endpoint => endpoint.Kind == EndpointKind.Container && !IsPending(endpoint))
            .Select(endpoint => (endpoint, new PolicyParty(GroupsOf(endpoint)))),
    ];

    public IReadOnlyDictionary<PolicyServer, PolicyParty> Servers => field ??= services.SelectMany(ServersOf)
        .GroupBy(one => one.Server, one => one.Party).ToDictionary(same => same.Key, same => same.First() with
        {
            Names = [.. same.SelectMany(party => party.Names).Distinct()],
        });

    private Dictionary<string, string> ServiceGroups =>
        field ??= services.ToDictionary(one => one.Service.Id, one => PolicyNames.GroupFor(one.Service.Name));

    private Dictionary<IPAddress, PolicyParty> ByAddress => field ??= Containers
        .SelectMany(one => new Backend(one.Endpoint).Addresses, (one, address) => (address, one.Party))
        .DistinctBy(one => one.address).ToDictionary();

    public static PolicyParties Of(RegistrySnapshot snapshot, Network network) =>
        new(network, snapshot.Endpoints.Where(endpoint => endpoint.NetworkId == network.Id),
            [.. ServiceBackends.OfAll(snapshot).Where(one => one.Service.NetworkId == network.Id)],
            new(snapshot.Nodes, snapshot.Vips, snapshot.Networks));

    /// <summary>A multicast or broadcast address, which reaches every container.</summary>
    public static bool IsForAll(Network network, IPAddress address) => Prefixes.IsMulticast(address) || address.Equals(IPAddress.Broadcast)
        || (network.Subnet4 is { } subnet && address.Equals(Prefixes.At(subnet, Prefixes.LastOffset(subnet))));

    /// <summary>Its groups are in labels that its runtime has not reported yet. A driver option takes their place.</summary>
    public static bool IsPending(Endpoint endpoint) => endpoint is { ServiceId: null, Labels: var labels }
        && !labels.ContainsKey(PolicyNames.GroupLabel) && !labels.ContainsKey(PolicyNames.RuntimeGroupsLabel)
        && !labels.ContainsKey(PluginLabels.DockerContainer) && !labels.ContainsKey(PluginLabels.PodmanContainer)
        && (labels.ContainsKey(PluginLabels.DockerEndpoint) || RuntimeStates.Of(endpoint) == RuntimeState.Starting);

    /// <summary>Its services first, whatever its health. A container in no group has one of its own name.</summary>
    public string[] GroupsOf(Endpoint container) => GroupsOf(container, ServiceGroups.GetValueOrDefault);

    /// <inheritdoc cref="GroupsOf(Endpoint)"/>
    /// <param name="serviceName">By a service's id.</param>
    public static string[] GroupsOf(Endpoint container, Func<string, string?> serviceName)
    {
        string[] groups =
        [
            .. container.Served().Select(serviceName).OfType<string>().Select(PolicyNames.GroupFor).Union(
                new[] { PolicyNames.GroupLabel, PolicyNames.RuntimeGroupsLabel }
                    .SelectMany(label => PolicyNames.Split(container.Labels.GetValueOrDefault(label))).Where(PolicyNames.IsGroup)),
        ];
        return groups is [] ? [PolicyNames.GroupFor(container.Name)] : groups;
    }

    public PolicyParty? ContainerAt(IPAddress address) => ByAddress.GetValueOrDefault(address);

    /// <returns>Null: an address of the network that no known container or service has.</returns>
    public PolicyParty? At(IPAddress address, int protocol, int port) => IsForAll(network, address) ? Multicast
        : Servers.GetValueOrDefault(new(address, protocol, port)) ?? ContainerAt(address) ?? Servers.GetValueOrDefault(new(address, 0, 0))
        ?? (IsInside(address) ? null : new(outside.NamesOf(address)));

    public CheckedFlow Check(PolicyParty from, PolicyParty to, int protocol, int port)
    {
        if (to.Address is { } address && Check(from, new(outside.NamesOf(address)), protocol, port) is { Verdict.Rule: not null } byAddress)
            return byAddress;
        var flow = new PolicyFlow(from.Names, to.Names, protocol, to.ServicePort > 0 ? to.ServicePort : port);
        return new(network.Name, flow, Rules.Judge(flow, to.Ingress));
    }

    /// <param name="from">Null: a program on the host.</param>
    /// <returns>Null: the policy does not refuse the connection.</returns>
    public CheckedFlow? Denial(Endpoint? from, IPAddress address, int protocol, int port) =>
        network.EnforcesPolicy && At(address, protocol, port) is { } to
        && Check(from is null ? Host : new(GroupsOf(from)), to, protocol, port) is { Verdict.Allowed: false } denied ? denied : null;

    /// <summary>
    /// It is judged before a backend is chosen, so it has only the groups that all of them have, and their strictest mode.
    /// </summary>
    public PolicyParty VipOf(ServiceBackends service)
    {
        string[] own = [ServiceGroups[service.Service.Id]];
        var backends = service.All.Select(one => one.Origin == BackendOrigin.Container ? GroupsOf(one.Endpoint) : own)
            .DefaultIfEmpty(own).ToList();
        string[] external = service.All.Any(one => one.Origin == BackendOrigin.External) ? [PolicyNames.External] : [];
        return new([.. own.Union(backends.Aggregate((common, groups) => [.. common.Intersect(groups)])), .. external])
        {
            Ingress = backends.Max(groups => Rules.IngressOf(groups)),
        };
    }

    /// <summary>For a connection to a service's port that a container's own balancer has sent to this backend.</summary>
    public CheckedFlow Check(PolicyParty from, Backend backend, Service service, int protocol, int port) =>
        backend.Origin == BackendOrigin.Container ? Check(from, new PolicyParty(GroupsOf(backend.Endpoint)), protocol, port)
        : backend.Address is { } address && At(address, protocol, backend.PortFor(port)) is { } server
            ? Check(from, server, protocol, backend.PortFor(port))
        : Check(from, new PolicyParty([ServiceGroups[service.Id]]), protocol, port);

    private bool IsInside(IPAddress address) => network.Subnets().Any(subnet => subnet.Contains(address));

    private IEnumerable<(PolicyServer Server, PolicyParty Party)> ServersOf(ServiceBackends backends)
    {
        var (service, name, vip) = (backends.Service, ServiceGroups[backends.Service.Id], VipOf(backends));
        return new[] { service.Vip4, service.Vip6 }.OfType<IPAddress>().Select(address => (new PolicyServer(address, 0, 0), vip)).Concat(
            from backend in backends.All
            where backend.Origin != BackendOrigin.Container
            from address in backend.Addresses
            let isOutside = backend.Origin == BackendOrigin.External && !IsInside(address)
            let party = isOutside ? new PolicyParty([name, PolicyNames.External]) { Address = address } : new([name])
            from one in PortsOf(service, backend)
            select (new PolicyServer(address, one.Protocol, one.Port), party with { ServicePort = one.ServicePort }));
    }

    /// <summary>The other ports of an external backend's host are outside. An import has its addresses to itself.</summary>
    private static IEnumerable<(int Protocol, int Port, int ServicePort)> PortsOf(Service service, Backend backend) =>
        backend.Origin != BackendOrigin.External || (backend.Port == 0 && service.ForwardsEveryPort()) ? [(0, 0, 0)]
        : service.Ports.Count == 0 ? [(PolicyPorts.Tcp, backend.Port, 0), (PolicyPorts.Udp, backend.Port, 0)]
        : from port in service.Ports
          from number in Enumerable.Range(port.Target, port.Count)
          select ((int)port.Protocol.Number(), backend.PortFor(number), backend.Port == 0 ? 0 : number);
}
