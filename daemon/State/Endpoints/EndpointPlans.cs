using System.Net;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Adds an endpoint, with its addresses and index keys, to a transaction, or removes one.</summary>
internal static class EndpointPlans
{
    /// <summary>Validates a request, and gives the endpoint without its network, services and addresses.</summary>
    public static Endpoint Template(EndpointCreateRequest request)
    {
        if (request.Kind != EndpointKind.Container)
            throw Refuse.Invalid("invalid-kind", "kind", "node",
                "an endpoint of kind 'node' cannot be created by request; each node creates its own automatically",
                "use kind 'container'");
        if (request.Netns.Length > 0 && request.Netns[0] != '/')
            throw Refuse.Invalid("invalid-netns", "netns", request.Netns, "expected an absolute path", "write it as /run/netns/NAME");
        return new Endpoint
        {
            Id = Names.Id("id", request.Id),
            Name = Names.Served("name", request.Name),
            NodeId = request.NodeId,
            NetworkId = "",
            Mac = "",
            Weight = Names.Weight(request.Weight),
            Aliases = Names.HostNames("aliases", request.Aliases),
            Netns = request.Netns,
            NetnsIdentity = request.NetnsIdentity,
            RestartName = request.RestartName is null ? null : Limits.Shown(request.RestartName),
            Interface = Names.Interface(request.Interface),
            Labels = Names.UserLabels(request.Labels),
        };
    }

    /// <param name="isRestart">The container ran on the node before, so the node need not be active.</param>
    public static Endpoint Create(
        Draft draft, Endpoint template, string networkReference, string? serviceReference, List<string>? health, IPAddress? ip,
        IPAddress? ip6, string? mac, out bool isNew, bool isRestart = false)
    {
        isNew = false;
        if (!draft.Snapshot.Nodes.TryGetValue(template.NodeId, out var node))
            throw Refuse.NodeUnknown(template.NodeId);
        WitnessRules.RefuseContainers(node);
        var network = Resolve.Network(draft.Snapshot, networkReference);
        if (draft.Snapshot.Endpoints.TryGetValue(template.Id, out var existing))
        {
            return existing.NodeId == node.Id && existing.NetworkId == network.Id
                ? existing
                : throw Refuse.Conflict("id-taken", "id", template.Id, $"endpoint '{existing.Name}' already has this id",
                    "choose another id");
        }
        if (node.Availability != NodeAvailability.Active && !isRestart)
            throw Refuse.Conflict("node-not-active", "node", node.Name,
                $"the node does not accept new endpoints (availability: {node.Availability})".ToLowerInvariant(),
                $"activate it with 'overlaynet node activate {node.Name}', or attach on another node");
        if (network.Encrypted)
            EncryptionRules.RequireTunnels([node], "network", network.Name, network.Subnet6 is not null);
        if (network.EnforcesPolicy)
            PolicyAccess.Require(node, "network", network.Name);
        EgressRules.Require(draft.Snapshot, node, network);
        var services = ServicesOn(draft.Snapshot, network, serviceReference ?? "");
        if (services.Count > 1 && health is { Count: > 0 })
            throw Refuse.Invalid("health-of-several", "health", health[0],
                $"the endpoint belongs to several services ({Names.Some([.. services.Select(one => $"'{one.Name}'")])}), " +
                    "and each service has its own health check",
                "leave --health out, and set the check on each service: overlaynet service update --health");
        var service = services.FirstOrDefault();
        ThrowIfNamed(draft.Snapshot, network, template.Name);
        template = ServedServices.Set(template, [.. services.Select(one => one.Id)],
            id => Begin(draft, id, hasPath: false)) with
        { Health = OwnCheck(service, health, null) };
        RequireSeveral(draft.Snapshot, template);
        ServedNames.Check(draft, network, template, null);

        isNew = true;
        var (address4, address6) = draft.Allocate(network, Kinds.Endpoint.Key(template.Id), ip, ip6, "ip", "ip6");
        var endpoint = template with
        {
            NetworkId = network.Id,
            Address4 = address4,
            Address6 = address6,
            Mac = string.IsNullOrEmpty(mac)
                ? MacAddresses.Derive(network.Id, (address4 ?? address6)!)
                : MacAddresses.Wanted(mac, network, (address4 ?? address6)!),
            StateSinceUnixMs = draft.NowUnixMs,
            CreatedAtUnixMs = draft.NowUnixMs,
        };
        Insert(draft, network, endpoint);
        EnsureNodeEndpoint(draft, network, node);
        return endpoint;
    }

    /// <summary>
    /// Stores an endpoint that its node created from its reserve, as the node has it. It replaces an endpoint with the same id and
    /// addresses: an earlier version of itself, or the container's previous endpoint.
    /// </summary>
    public static Endpoint Commit(Draft draft, Endpoint endpoint)
    {
        var node = draft.Snapshot.Nodes.GetValueOrDefault(endpoint.NodeId) ?? throw Refuse.NodeUnknown(endpoint.NodeId);
        WitnessRules.RefuseContainers(node);
        var network = draft.Snapshot.Networks.GetValueOrDefault(endpoint.NetworkId)
            ?? throw Refuse.Conflict("network-gone", "network", endpoint.NetworkId, "the network no longer exists in the cluster",
                "start the container on another network");
        if (endpoint.Address4 is null != network.Subnet4 is null || endpoint.Address6 is null != network.Subnet6 is null)
            throw Refuse.Invalid("invalid-address", "ip", Addresses(endpoint), $"expected one address in each subnet of '{network.Name}'",
                "give address4 and address6 as the network requires");
        endpoint = ServedServices.Keep(endpoint, id => draft.Snapshot.Services.GetValueOrDefault(id)?.NetworkId == network.Id) with
        {
            Mac = MacAddresses.Wanted(endpoint.Mac, network, (endpoint.Address4 ?? endpoint.Address6)!),
        };
        var before = draft.Snapshot.Endpoints.GetValueOrDefault(endpoint.Id);
        if (before is not null && (before.NodeId != node.Id || before.Kind != EndpointKind.Container))
            throw Refuse.Conflict("id-taken", "id", endpoint.Id, $"endpoint '{before.Name}' already has this id", "choose another id");
        if (before is not null && (before.NetworkId, before.Mac, Addresses(before)) != (network.Id, endpoint.Mac, Addresses(endpoint)))
            throw Refuse.Conflict("endpoint-differs", "id", endpoint.Id, $"endpoint '{before.Name}' has this id and other addresses",
                "remove that endpoint first");
        if (before?.Name != endpoint.Name)
            ThrowIfNamed(draft.Snapshot, network, endpoint.Name);
        ServedNames.Check(draft, network, endpoint, before);
        if (before is null)
        {
            draft.Allocate(network, Kinds.Endpoint.Key(endpoint.Id), endpoint.Address4, endpoint.Address6, "ip", "ip6", reserveOf: node.Id);
            Insert(draft, network, endpoint);
            EnsureNodeEndpoint(draft, network, node);
            return endpoint;
        }
        // A repeated commit must not undo what an operator decided in between.
        if (before.CreatedAtUnixMs == endpoint.CreatedAtUnixMs && before.State is EndpointState.Draining or EndpointState.Maintenance)
            endpoint = endpoint with { State = before.State, StateSinceUnixMs = before.StateSinceUnixMs };
        JoinServices(draft, endpoint);
        draft.Put(endpoint);
        if (before.Name != endpoint.Name)
            MoveName(draft, before, endpoint.Name);
        return endpoint;
    }

    /// <summary>Moves a renamed endpoint's index key. The caller checks that the name is free, and stores the endpoint.</summary>
    public static void MoveName(Draft draft, Endpoint before, string name)
    {
        draft.Release(Keys.EndpointName(before.NetworkId, before.Name));
        draft.Claim(Keys.EndpointName(before.NetworkId, name), before.Id);
    }

    /// <summary>Stores a new endpoint whose addresses are allocated, with its index keys.</summary>
    public static void Insert(Draft draft, Network network, Endpoint endpoint)
    {
        draft.GuardAlive(Kinds.Network.Key(network.Id));
        draft.GuardAlive(Kinds.Node.Key(endpoint.NodeId));
        draft.Mark(Keys.NodeMembers(endpoint.NodeId), endpoint.Id);
        JoinServices(draft, endpoint);
        draft.Put(endpoint);
        if (endpoint.Kind == EndpointKind.Container)
            draft.Claim(Keys.EndpointName(network.Id, endpoint.Name), endpoint.Id);
        ClaimMac(draft, network, endpoint);
    }

    public static void JoinServices(Draft draft, Endpoint endpoint)
    {
        foreach (var service in endpoint.Served())
        {
            draft.GuardAlive(Kinds.Service.Key(service));
            draft.Mark(Keys.ServiceMembers(service), endpoint.Id);
        }
    }

    /// <summary>The check of an endpoint itself; settings alone change the one it has, or else its service's.</summary>
    /// <returns>Null: its service's counts.</returns>
    /// <exception cref="RegistryException">400: a word is wrong, no port is known, or there is no service for which a check could
    /// decide.</exception>
    public static HealthCheck? OwnCheck(Service? service, List<string>? words, HealthCheck? before)
    {
        if (words is null || words.Count == 0)
            return service is null ? null : before;
        if (service is null)
            throw Refuse.Invalid("health-without-service", "health", words[0],
                "the endpoint does not belong to a service, so a health check would have no effect",
                "add the endpoint to a service with --service");
        var check = HealthSpecs.Parse(words, before ?? service.Health);
        if (check is not null)
            HealthTargets.RequirePort(service with { Health = check });
        return check;
    }

    public static void ThrowIfNamed(Snapshot snapshot, Network network, string name)
    {
        if (snapshot.EndpointsNamed(name, network).FirstOrDefault(e => e.Kind == EndpointKind.Container) is { } namesake)
            throw Refuse.Conflict("name-taken", "name", name,
                $"an endpoint of network '{network.Name}' on node '{snapshot.Nodes.GetValueOrDefault(namesake.NodeId)?.Name}' already " +
                    "has this name",
                "choose another name with --name, or detach the other endpoint first");
    }

    /// <param name="references">Names or ids with commas between them.</param>
    public static List<Service> ServicesOn(Snapshot snapshot, Network network, string references) =>
        [.. references.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries)
            .Select(reference => ServiceOn(snapshot, network, reference)).DistinctBy(service => service.Id)];

    /// <param name="hasPath">The endpoint is attached already: only a check can keep it from serving at once.</param>
    public static FurtherService Begin(Draft draft, string serviceId, bool hasPath) => new()
    {
        ServiceId = serviceId,
        State = hasPath && draft.Snapshot.Services[serviceId].Health is null ? EndpointState.Healthy : EndpointState.Starting,
        StateSinceUnixMs = draft.NowUnixMs,
    };

    public static void RequireSeveral(Snapshot snapshot, Endpoint endpoint)
    {
        if (endpoint.FurtherServices.Count > 0 && NewCapabilities.OlderNode(snapshot) is { } older)
            throw Refuse.Conflict("node-too-old", "service",
                string.Join(',', endpoint.Served().Select(id => snapshot.Services.GetValueOrDefault(id)?.Name ?? id)),
                $"node '{older.Name}' runs an earlier release, which supports only one service per endpoint",
                "upgrade that node first, or give only one --service");
    }

    public static Service ServiceOn(Snapshot snapshot, Network network, string reference) =>
        snapshot.Find(Kinds.Service, reference, network.Id) switch
        {
            { Value: { } service } => service,
            { Ambiguous: true } several => throw Refuse.Ambiguous(
                Kinds.Service, reference, several.Candidates.Select(s => s.Id), "give more characters of the id"),
            _ => throw Refuse.NotFound(Kinds.Service, reference, $"network '{network.Name}' has no such service",
                $"create it first: overlaynet service create --network {network.Name} {reference}"),
        };

    /// <summary>The node's own address on the network: what the node itself originates must not come from the shared gateway.</summary>
    public static void EnsureNodeEndpoint(Draft draft, Network network, Node node)
    {
        var id = Snapshot.NodeEndpointId(node.Id, network.Id);
        if (draft.Snapshot.Endpoints.ContainsKey(id))
        {
            draft.GuardAlive(Kinds.Endpoint.Key(id));
            return;
        }
        // The reserve may be gaining addresses for this endpoint right now.
        draft.GuardUnchanged(Keys.NodeMembers(node.Id));
        var (reserved4, reserved6) = Reserves.NodeAddresses(draft.Snapshot, node.Id, network.Id);
        // A container that was started in another history of the registry can have them.
        if (draft.Takes(network, reserved4) || draft.Takes(network, reserved6))
            (reserved4, reserved6) = (null, null);
        var (address4, address6) = draft.Allocate(network, Kinds.Endpoint.Key(id), reserved4, reserved6, "ip", "ip6", reserveOf: node.Id);
        var endpoint = Reserves.NewNodeEndpoint(node, network, address4, address6) with { CreatedAtUnixMs = draft.NowUnixMs };
        draft.Put(endpoint);
        ClaimMac(draft, network, endpoint);
    }

    /// <summary>MACs follow from IPv4 addresses one to one; from IPv6 addresses only nearly, and others are people's choice, so those are
    /// claimed.</summary>
    public static bool IsClaimed(Network network, Endpoint endpoint) => network.Subnet4 is null || HasOwnMac(endpoint);

    /// <summary>Whether the user chose the endpoint's MAC.</summary>
    public static bool HasOwnMac(Endpoint endpoint) =>
        (endpoint.Address4 ?? endpoint.Address6) is { } address && endpoint.Mac != MacAddresses.Derive(endpoint.NetworkId, address);

    private static void ClaimMac(Draft draft, Network network, Endpoint endpoint)
    {
        if (!IsClaimed(network, endpoint))
            return;
        if (network.Subnet4 is not null)
        {
            if (draft.State.Key(Keys.Mac(network.Id, endpoint.Mac)).Mod != 0)
                throw Refuse.Conflict("mac-taken", "mac", endpoint.Mac,
                    $"another endpoint of network '{network.Name}' has this MAC address",
                    "choose another MAC, or leave it out");
            draft.Claim(Keys.Mac(network.Id, endpoint.Mac), endpoint.Id);
            return;
        }
        if (endpoint.Mac == network.GatewayMac || draft.State.Key(Keys.Mac(network.Id, endpoint.Mac)).Mod != 0)
            throw Refuse.Conflict("mac-taken", "ip6", endpoint.Address6!.ToString(),
                "the last 32 bits match another address in the network, so both would get the same MAC address",
                "choose an address that differs in the last 32 bits, or leave it out");
        draft.Claim(Keys.Mac(network.Id, endpoint.Mac), endpoint.Id);
    }

    /// <summary>Removes a container's endpoint, and the node's own with the last one. The node keeps what a restart needs.</summary>
    public static void RemoveContainer(Draft draft, Endpoint endpoint)
    {
        var network = draft.Snapshot.Networks[endpoint.NetworkId];
        Remove(draft, network, endpoint, reserve: IsReservedAfter(draft, endpoint));
        RemoveNodeEndpointWithout(draft, network, endpoint.NodeId, endpoint);
    }

    private static bool IsReservedAfter(Draft draft, Endpoint endpoint) =>
        Reserves.IsRestartable(endpoint) && Reserves.IsEnabled(draft.Snapshot, endpoint.NodeId);

    /// <param name="reserve">Its addresses stay with its node; otherwise they are freed.</param>
    public static void Remove(Draft draft, Network network, Endpoint endpoint, bool reserve = false)
    {
        draft.Delete(Kinds.Endpoint.Key(endpoint.Id));
        foreach (var address in Reserves.AddressesOf(endpoint))
        {
            if (reserve)
                draft.Reserve(endpoint.NodeId, network.Id, address, forNode: endpoint.Kind == EndpointKind.Node);
            else
                draft.Free(network.Id, address);
        }
        if (endpoint.Kind == EndpointKind.Container)
            draft.Release(Keys.EndpointName(network.Id, endpoint.Name));
        if (IsClaimed(network, endpoint))
            draft.Release(Keys.Mac(network.Id, endpoint.Mac));
    }

    /// <param name="leaving">The container's endpoint that goes in the same draft, if any.</param>
    /// <returns>Whether the node's own endpoint goes.</returns>
    public static bool RemoveNodeEndpointWithout(Draft draft, Network network, string nodeId, Endpoint? leaving)
    {
        if (draft.Snapshot.NodeEndpoint(nodeId, network.Id) is not { } own
            || !draft.Snapshot.Nodes.TryGetValue(nodeId, out var node)
            || draft.Snapshot.EndpointsOf(node).Any(e => e.NetworkId == network.Id && e.Id != own.Id && e.Id != leaving?.Id)
            || PeeringRules.IsRelay(draft.Snapshot, network, node))
            return false;
        draft.GuardUnchanged(Keys.NodeMembers(nodeId));
        Remove(draft, network, own,
            reserve: (leaving is not null && IsReservedAfter(draft, leaving)) || Reserves.Of(draft.Snapshot, nodeId, network.Id).Count > 0);
        return true;
    }

    public static string Addresses(Endpoint endpoint) =>
        string.Join(", ", Reserves.AddressesOf(endpoint));
}
