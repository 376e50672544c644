using System.Globalization;
using System.Net;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>
/// Docker's network driver: each of Docker's networks is one of the cluster's, each of its endpoints one in the registry. Every
/// request may come again, and those that take away may come for what is gone.
/// </summary>
internal sealed partial class NetworkDriver(
    NodeAgent agent, DockerEndpoints endpoints, IpamDriver ipam, NetworkBindings bindings, NetworkMirror mirror,
    IReadOnlyList<IPAddress> resolvers, ILogger logger)
{
    /// <summary>Label of a network that <c>docker network create</c> made: the id of Docker's.</summary>
    public const string CreatedByLabel = "overlaynet.docker.network";

    public const string ProvisionalPrefix = "docker-";

    /// <summary>Label of an endpoint whose container has the routes to the resolver by it.</summary>
    private const string ResolverRouteLabel = "overlaynet.docker.resolver";

    private const string Generic = "com.docker.network.generic", Internal = "com.docker.network.internal";
    private const string PortMap = "com.docker.network.portmap", MtuOption = "com.docker.network.driver.mtu";
    private const string VniOption = "overlaynet.vni", EncryptedOption = "encrypted";
    private static readonly string[] KnownOptions = [IpamDriver.NetworkOption, EncryptedOption, MtuOption, VniOption,
        "com.docker.network.enable_ipv4", "com.docker.network.enable_ipv6"];

    public async Task CreateNetworkAsync(CreateNetworkRequest request, PluginScope scope)
    {
        if (bindings.Find(request.NetworkID) is { } bound && endpoints.Snapshot.Networks.ContainsKey(bound))
            return;
        var options = GenericOptions(request.Options);
        if (request.IPv4Data is not [var data4, ..])
            throw Refuse.Invalid("subnet-missing", "subnet", null, "Docker's request to create the network has no IPv4 subnet",
                "create the network with '--ipam-driver overlaynet'");
        if (scope == PluginScope.Local && data4.AddressSpace != IpamDriver.AddressSpace)
            throw Refuse.Invalid("ipam-foreign", "ipam-driver", data4.AddressSpace,
                "other IPAM drivers assign addresses per host, which would cause duplicate addresses in the cluster",
                "create the network with '--ipam-driver overlaynet'");
        var wanted = new NetworkCreateRequest
        {
            // Docker does not tell a driver the network's name; it is taken over as soon as Docker's events say it.
            Name = options.GetValueOrDefault(IpamDriver.NetworkOption) is { Length: > 0 } name ? name : ProvisionalName(request.NetworkID),
            Subnet = data4.Pool,
            Internal = request.Options?.GetValueOrDefault(Internal) is { ValueKind: JsonValueKind.True },
            Encrypted = AsksForEncryption(options),
            Labels = new() { [CreatedByLabel] = request.NetworkID },
        };
        // Swarm repeats this call whenever a task starts on a new node, which is too late to refuse the network's other options.
        if (scope == PluginScope.Local)
            wanted = WithLocalOptions(wanted, options, data4, request.IPv6Data?.FirstOrDefault());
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

    public Task DeleteNetworkAsync(NetworkRequest request) => mirror.ForgetAsync(request.NetworkID, CancellationToken.None);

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

    public async Task<JoinEndpointResponse> JoinAsync(JoinEndpointRequest request)
    {
        var network = Network(request.NetworkID);
        var endpoint = endpoints.Find(request.EndpointID)
            ?? throw Refuse.NotFound(Kinds.Endpoint, request.EndpointID, "the endpoint was removed while the container was starting",
                "start the container again");
        if (!request.SandboxKey.StartsWith('/'))
            throw Refuse.Invalid("sandbox-relative", "sandbox", request.SandboxKey,
                "the container's network namespace path is not absolute",
                "start dockerd with an absolute --exec-root");
        var hasResolver = endpoint.Labels.ContainsKey(ResolverRouteLabel)
            || !endpoints.All.Any(
                other => other.Id != endpoint.Id && other.Netns == request.SandboxKey && other.Labels.ContainsKey(ResolverRouteLabel));
        (endpoint, var revision) = await endpoints.UpdateAsync(endpoint, new EndpointUpdateRequest
        {
            Netns = request.SandboxKey,
            State = EndpointState.Starting,
            Labels = hasResolver ? new(endpoint.Labels) { [ResolverRouteLabel] = "yes" } : null,
        });
        await agent.Endpoints.ConnectAsync(endpoint, revision);
        // Docker publishes ports only through docker_gwbridge, which it adds for want of another gateway.
        var leadsOutside = !network.Internal && !Publishes(request.Options);
        return new JoinEndpointResponse(
            new InterfaceName(ObjectNames.HandOver(endpoint), "eth"),
            leadsOutside ? network.Gateway4?.ToString() ?? "" : "",
            leadsOutside ? network.Gateway6?.ToString() ?? "" : "",
            hasResolver ? [.. ResolverRoutes(network, endpoint)] : [],
            DisableGatewayService: network.Internal);
    }

    public async Task LeaveAsync(EndpointRequest request)
    {
        if (endpoints.Find(request.EndpointID) is not { Netns.Length: > 0 } endpoint)
            return;
        try
        {
            var (left, revision) = await endpoints.UpdateAsync(endpoint, new EndpointUpdateRequest
            {
                State = EndpointState.Starting,
                Netns = "",
                Labels = endpoint.Labels.Where(label => label.Key != ResolverRouteLabel).ToDictionary(),
            }).WaitAsync(agent.Endpoints.TeardownTimeout);
            await agent.Endpoints.AppliedAsync(left, revision);
        }
        catch (Exception e) when (e is TimeoutException or RegistryException { Status: StatusCodes.Status503ServiceUnavailable })
        {
            // No manager. Docker calls DeleteEndpoint next, which queues the removal.
        }
    }

    public async Task DeleteEndpointAsync(EndpointRequest request)
    {
        if (endpoints.Find(request.EndpointID) is not { } endpoint)
            return;
        ipam.Withdrawn(endpoint);
        await endpoints.RemoveAsync(endpoint);
    }

    public OperInfoResponse OperInfo(EndpointRequest request) => new(endpoints.Find(request.EndpointID) is { } endpoint
        ? new Dictionary<string, string>
        {
            ["overlaynet.endpoint"] = endpoint.Id,
            ["overlaynet.state"] = endpoint.State.ToString().ToLowerInvariant(),
        }
        : []);

    /// <summary>The name of a network whose name Docker has not told yet.</summary>
    public static string ProvisionalName(string dockerId) => $"{ProvisionalPrefix}{dockerId[..Math.Min(12, dockerId.Length)]}";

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

    /// <summary>Swarm's <c>-o encrypted</c>, which has no value.</summary>
    public static bool AsksForEncryption(IReadOnlyDictionary<string, string> options) =>
        options.TryGetValue(EncryptedOption, out var value) && (string.IsNullOrEmpty(value) || (Booleans.Parse(value)
            ?? throw Refuse.Invalid("invalid-field", EncryptedOption, value, "it is neither true nor false", "write --opt encrypted")));

    private NetworkCreateRequest WithLocalOptions(NetworkCreateRequest wanted, Dictionary<string, string> options, IpamData data4,
        IpamData? data6)
    {
        if (options.Keys.Except(KnownOptions).FirstOrDefault() is { } unknown)
            throw Refuse.Invalid("invalid-option", unknown, options[unknown], "the driver does not have this option",
                $"omit it; the supported options are {string.Join(", ", KnownOptions)}");
        return wanted with
        {
            Subnet6 = data6?.Pool,
            IpRange = Prefixes.Parse(data4.Pool) is var (address, length) ? ipam.TakeOffer(Prefixes.Of(address, length)) : null,
            Gateway = data4.Gateway.Split('/')[0] is { Length: > 0 } gateway ? gateway : null,
            Gateway6 = data6?.Gateway.Split('/')[0] is { Length: > 0 } gateway6 ? gateway6 : null,
            Mtu = Number(options, MtuOption) ?? 0,
            Vni = Number(options, VniOption),
        };
    }

    private async Task<Network> CreateAsync(NetworkCreateRequest wanted)
    {
        var (network, revision) = await agent.Registry.CreateNetworkAsync(wanted, CancellationToken.None);
        await agent.Follower.WaitForAsync(revision, CancellationToken.None);
        return network;
    }

    private IEnumerable<StaticRoute> ResolverRoutes(Network network, Endpoint endpoint)
    {
        foreach (var resolver in resolvers)
        {
            var bits = Prefixes.Bits(resolver);
            var (gateway, has) = bits == 32
                ? (network.Gateway4, endpoint.Address4 is not null)
                : (network.Gateway6, endpoint.Address6 is not null);
            if (gateway is not null && has)
                yield return new StaticRoute($"{resolver}/{bits}", 0, gateway.ToString());
        }
    }

    private static bool Publishes(Dictionary<string, JsonElement>? options) =>
        options?.GetValueOrDefault(PortMap) is { ValueKind: JsonValueKind.Array } ports && ports.GetArrayLength() > 0;

    private static Dictionary<string, string> GenericOptions(Dictionary<string, JsonElement>? options) =>
        options?.GetValueOrDefault(Generic) is { ValueKind: JsonValueKind.Object } generic
            ? Strings(generic.EnumerateObject().ToDictionary(entry => entry.Name, entry => entry.Value))
            : [];

    private static Dictionary<string, string> Strings(Dictionary<string, JsonElement> options) =>
        options.Where(entry => entry.Value.ValueKind == JsonValueKind.String).ToDictionary(entry => entry.Key, entry => $"{entry.Value}");

    private static int? Number(Dictionary<string, string> options, string key)
    {
        if (!options.TryGetValue(key, out var text))
            return null;
        return int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var number)
            ? number
            : throw Refuse.Invalid("invalid-option", key, text, "the value is not a number", $"use -o {key}=NUMBER");
    }

    private static IPAddress? Address(string cidr, int bits) => cidr.Length > 0 ? Names.Address("ip", cidr.Split('/')[0], bits) : null;

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Information, "docker: Docker network {DockerId} is linked to overlay network {Network}")]
        public static partial void Bound(ILogger logger, string dockerId, string network);
    }
}
