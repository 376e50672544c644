using System.Net;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>
/// Docker's network driver: each of Docker's networks is one of the cluster's, each of its endpoints one in the registry. Every
/// request may come again, and those that take away may come for what is gone.
/// </summary>
internal sealed partial class NetworkDriver(
    IRuntimeNode agent, DockerEndpoints endpoints, IpamDriver ipam, NetworkBindings bindings, NetworkMirror mirror,
    GatewayChoice gateways, SandboxPins pins, ContainerGroups groups, IReadOnlyList<IPAddress> resolvers, ILogger logger)
{
    /// <summary>Label of an endpoint whose container has the routes to the resolver by it.</summary>
    private const string ResolverRouteLabel = "overlaynet.docker.resolver";

    private const string Generic = "com.docker.network.generic", Internal = "com.docker.network.internal";
    private const string PortMap = "com.docker.network.portmap", InterfaceNameOption = "com.docker.network.endpoint.ifname";

    public async Task CreateNetworkAsync(CreateNetworkRequest request, PluginScope scope)
    {
        if (bindings.Find(request.NetworkID) is { } bound && endpoints.Snapshot.Networks.ContainsKey(bound))
            return;
        var options = GenericOptions(request.Options);
        // Swarm repeats this call whenever a task starts on a new node. SwarmDriver checked the options when it created the network.
        var wanted = scope == PluginScope.Local
            ? LocalRequest(request, options)
            : NetworkCreateOptions.Essentials(request.NetworkID, options, request.IPv4Data);
        wanted.Internal = request.Options?.GetValueOrDefault(Internal) is { ValueKind: JsonValueKind.True };
        var network = Existing(wanted) is not null ? agent.Attachments.RequireNetwork(wanted)
            : scope == PluginScope.Local ? await CreateAsync(wanted)
            : throw Refuse.NotFound(Kinds.Network, request.NetworkID, "the network no longer exists in the cluster",
                "remove the Swarm network and create it again");
        // Unlike podman, Docker cannot adopt this setting from its driver.
        if (network.Internal && wanted.Internal != true)
            throw Refuse.Invalid("internal-differs", "internal", "false", $"network '{network.Name}' is internal", "add --internal");
        bindings.Bind(request.NetworkID, network.Id);
        Log.Bound(logger, request.NetworkID, network.Name);
    }

    public Task DeleteNetworkAsync(NetworkRequest request) => mirror.OnRemovingAsync(request.NetworkID);

    public async Task<RequestAddressResponse> RequestAddressAsync(RequestAddressRequest request)
    {
        await mirror.NameNewNetworksAsync();
        return await ipam.RequestAddressAsync(request);
    }

    public async Task<CreateEndpointResponse> CreateEndpointAsync(CreateEndpointRequest request)
    {
        var network = Network(request.NetworkID);
        var given = request.Interface ?? new EndpointInterface();
        var endpoint = endpoints.Find(request.EndpointID);
        if (endpoint is null)
        {
            var (ip, ip6) = (Address(given.Address, 32), Address(given.AddressIPv6, 128));
            var lease = ip is null && ip6 is null ? null : endpoints.At(network, (ip ?? ip6)!);
            if (lease is not null && !DockerEndpoints.IsLease(lease))
                throw Refuse.Conflict("address-taken", "ip", (ip ?? ip6)!.ToString(), $"the address is in use by endpoint '{lease.Name}'",
                    "remove the container that uses the address, or choose another address");
            lease ??= await endpoints.ReserveAsync(network, ip, ip6);
            if (ip6 is not null && !ip6.Equals(lease.Address6))
                throw Refuse.Conflict("address-pair", "ip6", ip6.ToString(),
                    "this IPv6 address was reserved together with a different IPv4 address",
                    "start the container again");
            if (given.MacAddress.Length > 0 && given.MacAddress != lease.Mac)
                throw Refuse.Invalid("mac-differs", "mac-address", given.MacAddress,
                    $"the MAC is derived from the IP address and must be {lease.Mac}",
                    "omit --mac-address");
            var labels = Strings(request.Options ?? []).Where(option => option.Key.StartsWith("overlaynet.", StringComparison.Ordinal))
                .ToDictionary();
            if (labels.Keys.Except(DriverOptions.Keys).FirstOrDefault() is { } unknown)
                throw Refuse.Invalid("unknown-option", "driver-opt", unknown, "the option is unknown",
                    $"use {string.Join(", ", DriverOptions.Keys)}");
            if (Strings(request.Options ?? []).GetValueOrDefault(InterfaceNameOption) is { Length: > 0 } name)
                throw Refuse.Invalid("unknown-option", InterfaceNameOption, name, "Docker does not let a network plugin name an interface",
                    "omit the option (interface_name in a Compose file)");
            var options = DriverOptions.From(labels);
            (endpoint, _) = await endpoints.UpdateAsync(lease, new EndpointUpdateRequest
            {
                Name = options.Name is null ? null : new ContainerNames(endpoints.Snapshot, network, lease.NodeId,
                    ContainerNames.Services(endpoints.Snapshot, network, options.Service).Ids).Rename(lease, options.Name),
                Service = options.Service,
                Aliases = options.Aliases,
                Weight = options.Weight,
                // Docker cannot be asked about the container's HEALTHCHECK before the container has started.
                Labels = new(RuntimeStates.With(labels, RuntimeState.Starting)) { [RuntimeLabels.DockerEndpoint] = request.EndpointID },
            });
        }
        return new CreateEndpointResponse(new EndpointInterface { MacAddress = given.MacAddress.Length > 0 ? "" : endpoint.Mac });
    }

    /// <param name="dockerd">The caller's pid.</param>
    public async Task<JoinEndpointResponse> JoinAsync(JoinEndpointRequest request, int dockerd)
    {
        var network = HostIPv6.Usable(Network(request.NetworkID));
        var endpoint = endpoints.Find(request.EndpointID)
            ?? throw Refuse.NotFound(Kinds.Endpoint, request.EndpointID, "the endpoint was removed while the container was starting",
                "start the container again");
        if (!request.SandboxKey.StartsWith('/'))
            throw Refuse.Invalid("sandbox-relative", "sandbox", request.SandboxKey,
                "the container's network namespace path is not absolute",
                "start dockerd with an absolute --exec-root");
        var sandbox = pins.Expose(request.SandboxKey, dockerd);
        // Docker can add the route only once, and a later network must not take it over. ContainerRoutes adds one for every network.
        var hasResolver = endpoint.Labels.ContainsKey(ResolverRouteLabel)
            || !endpoints.All.Any(other => other.Id != endpoint.Id && pins.PathOf(other.Netns) == sandbox);
        // Docker publishes ports only through a bridge, and adds docker_gwbridge if no network offers a gateway.
        var needsBridge = !network.Internal && Publishes(request.Options);
        var offersGateway = !network.Internal && !needsBridge && !await gateways.KeepsDefaultRouteAsync(sandbox);
        var labels = endpoint.Labels.ToDictionary();
        if (hasResolver)
            labels[ResolverRouteLabel] = "yes";
        var hasEgress = endpoints.Snapshot.Vips.Values.Any(vip => vip.Egress is not null);
        var asked = hasEgress || network.Policy?.Strictest() > PolicyMode.Open
            ? await groups.AskAsync(request.NetworkID, request.EndpointID, hasEgress ? id => bindings.Find(id) is not null : null)
            : null;
        if (asked is not null)
            labels[PolicyNames.RuntimeGroupsLabel] = asked.Groups;
        labels.Remove(EgressRule.OtherRouteLabel);
        if ((needsBridge ? "the bridge that Docker's -p adds" : asked?.OtherNetwork) is { } otherRoute)
            labels[EgressRule.OtherRouteLabel] = otherRoute;
        agent.Attachments.RequireNoEgressBypass(endpoint with { Netns = sandbox, Labels = labels });
        (endpoint, var revision) = await endpoints.UpdateAsync(endpoint, new EndpointUpdateRequest
        {
            Netns = sandbox,
            State = EndpointState.Starting,
            Labels = labels.ToHashSet().SetEquals(endpoint.Labels) ? null : labels,
        });
        await agent.Endpoints.ConnectAsync(endpoint, revision);
        // Docker numbers the interfaces of each prefix by its own count, and fails if 'overlaynet attach' has taken the next name.
        var isAlsoAttached = agent.Endpoints.All.Any(other => !RuntimeLabels.IsConfiguredByRuntime(other)
            && NamespaceIdentity.IsNeeded(other.Netns) && NamespaceKey.AreSame(other.Netns, sandbox));
        return new JoinEndpointResponse(
            new InterfaceName(ObjectNames.HandOver(endpoint), isAlsoAttached ? "net" : "eth"),
            offersGateway ? network.Gateway4?.ToString() ?? "" : "",
            offersGateway ? network.Gateway6?.ToString() ?? "" : "",
            hasResolver ? [.. ResolverRoutes(network, endpoint)] : [],
            DisableGatewayService: !offersGateway && !needsBridge);
    }

    public async Task LeaveAsync(EndpointRequest request)
    {
        if (endpoints.Find(request.EndpointID) is not { Netns.Length: > 0 } endpoint)
            return;
        DockerHostsFile.Restore(endpoint);
        var (left, revision) = await endpoints.UpdateAsync(endpoint, new EndpointUpdateRequest
        {
            State = EndpointState.Starting,
            Netns = "",
            Labels = endpoint.Labels.Where(label => label.Key != ResolverRouteLabel).ToDictionary(),
        });
        await agent.Endpoints.AppliedAsync(left, revision);
    }

    public async Task DeleteEndpointAsync(EndpointRequest request)
    {
        if (endpoints.Find(request.EndpointID) is not { } endpoint)
            return;
        ipam.Withdrawn(endpoint);
        await endpoints.RemoveAsync(endpoint);
    }

    /// <summary>Docker asks this after each join, before a new container's process starts.</summary>
    public OperInfoResponse OperInfo(EndpointRequest request)
    {
        if (endpoints.Find(request.EndpointID) is not { } endpoint)
            return new(new Dictionary<string, string>());
        DockerHostsFile.Correct(endpoint);
        return new(new Dictionary<string, string>
        {
            ["overlaynet.endpoint"] = endpoint.Id,
            ["overlaynet.state"] = endpoint.State.ToString().ToLowerInvariant(),
        });
    }

    private Network Network(string dockerNetworkId) =>
        bindings.Find(dockerNetworkId) is { } id && endpoints.Snapshot.Networks.TryGetValue(id, out var network)
            ? network
            : throw Refuse.NotFound(Kinds.Network, dockerNetworkId, "this Docker network has no matching network in the cluster",
                "remove it with 'docker network rm'; list the cluster's networks with 'overlaynet network ls'");

    private Network? Existing(NetworkCreateRequest wanted)
    {
        if (endpoints.Snapshot.Find(Kinds.Network, wanted.Name).Value is { } network)
            return network;
        var owner = endpoints.Snapshot.Networks.Values.FirstOrDefault(other => other.Subnet4?.ToString() == wanted.Subnet);
        return owner is null
            ? null
            : throw Refuse.Conflict("subnet-taken", "subnet", wanted.Subnet, $"the subnet is in use by network '{owner.Name}'",
                $"choose another subnet, or add -o {IpamDriver.NetworkOption}={owner.Name} to use the existing network");
    }

    private NetworkCreateRequest LocalRequest(CreateNetworkRequest request, Dictionary<string, string> options)
    {
        if (request.IPv4Data is [{ AddressSpace: not IpamDriver.AddressSpace and var space }, ..])
            throw Refuse.Invalid("ipam-foreign", "ipam-driver", space,
                "other IPAM drivers assign addresses per host, which would cause duplicate addresses in the cluster",
                "create the network with '--ipam-driver overlaynet'");
        var wanted = NetworkCreateOptions.All(request.NetworkID, options, request.IPv4Data, request.IPv6Data);
        return wanted with
        {
            IpRange = Prefixes.Parse(wanted.Subnet!) is var (address, length) ? ipam.TakeOffer(Prefixes.Of(address, length)) : null,
            Labels = new() { [NetworkLabels.CreatedBy] = request.NetworkID, [NetworkLabels.CreatedOn] = agent.Cluster.NodeId },
        };
    }

    private async Task<Network> CreateAsync(NetworkCreateRequest wanted)
    {
        var (network, revision) = await agent.Registry.CreateNetworkAsync(wanted, CancellationToken.None);
        await agent.Cluster.WaitForAsync(revision, CancellationToken.None);
        return network;
    }

    private IEnumerable<StaticRoute> ResolverRoutes(Network network, Endpoint endpoint) =>
        // No IPv6 route: Docker 28 fails to start a container that has turned IPv6 off if it cannot add one. ContainerRoutes adds it.
        from resolver in resolvers
        where Prefixes.Bits(resolver) == 32 && network.Gateway4 is not null && endpoint.Address4 is not null
        select new StaticRoute($"{resolver}/32", 0, $"{network.Gateway4}");

    private static bool Publishes(Dictionary<string, JsonElement>? options) =>
        options?.GetValueOrDefault(PortMap) is { ValueKind: JsonValueKind.Array } ports && ports.GetArrayLength() > 0;

    private static Dictionary<string, string> GenericOptions(Dictionary<string, JsonElement>? options) =>
        options?.GetValueOrDefault(Generic) is { ValueKind: JsonValueKind.Object } generic
            ? Strings(generic.EnumerateObject().ToDictionary(entry => entry.Name, entry => entry.Value))
            : [];

    private static Dictionary<string, string> Strings(Dictionary<string, JsonElement> options) =>
        options.Where(entry => entry.Value.ValueKind == JsonValueKind.String).ToDictionary(entry => entry.Key, entry => $"{entry.Value}");

    private static IPAddress? Address(string cidr, int bits) => cidr.Length > 0 ? Names.Address("ip", cidr.Split('/')[0], bits) : null;

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Information, "docker: Docker network {DockerId} is linked to overlay network {Network}")]
        public static partial void Bound(ILogger logger, string dockerId, string network);
    }
}
