using OverlayNet.Contracts;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using static OverlayNet.Contracts.OverlayNetJson;

namespace OverlayNet.Daemon.Api;

/// <summary>The table of a manager's routes: what is mapped, who may use it, and what the OpenAPI document says.</summary>
internal static class ManagerRoutes
{
    private const string Get = "GET", Post = "POST", Patch = "PATCH", Delete = "DELETE";

    private static readonly QueryParameter InNetwork =
        new("network", "network name or id; required if the name exists on several networks");

    public static IReadOnlyList<ApiRoute> All { get; } =
    [
        new(Get, "/v1/networks", Access.Read, "List networks", ListNetworksAsync, null, Default.ListNetwork, Query: [LabelFilter.Parameter]),
        new(Post, "/v1/networks", Access.Manage, "Create a network", CreateNetworkAsync,
            Default.NetworkCreateRequest, Default.Network, StatusCodes.Status201Created),
        new(Post, "/v1/networks/prune", Access.Manage, "Remove all networks without endpoints or services, and list them",
            PruneNetworksAsync, null, Default.ListNetwork),
        new(Get, "/v1/networks/{ref}", Access.Read, "Show a network",
            call => call.AnswerAsync(Resolve.Network(call.Current, call.Route("ref")), Default.Network), null, Default.Network),
        new(Patch, "/v1/networks/{ref}", Access.Manage, "Change a network's labels or encryption, or rename an unused network",
            UpdateNetworkAsync,
            Default.NetworkUpdateRequest, Default.Network),
        new(Delete, "/v1/networks/{ref}", Access.Manage, "Remove an unused network", RemoveNetworkAsync, null, Default.Network),
        new(Get, "/v1/networks/{ref}/propagation", Access.Read, "Wait up to 5 s for a network's nodes to apply a cluster change",
            PropagationAsync, null, Default.PropagationReport, Quiet: true,
            Query: [new("revision", "cluster state revision to wait for; default: the current revision")]),

        new(Get, "/v1/services", Access.Read, "List services", ListServicesAsync, null, Default.ListService,
            Query: [InNetwork, LabelFilter.Parameter]),
        new(Post, "/v1/services", Access.Manage, "Create a service", CreateServiceAsync,
            Default.ServiceCreateRequest, Default.Service, StatusCodes.Status201Created),
        new(Get, "/v1/services/{ref}", Access.Read, "Show a service",
            call => call.AnswerAsync(FindService(call), Default.Service), null, Default.Service, Query: [InNetwork]),
        new(Patch, "/v1/services/{ref}", Access.Manage, "Change a service", UpdateServiceAsync,
            Default.ServiceUpdateRequest, Default.Service, Query: [InNetwork]),
        new(Delete, "/v1/services/{ref}", Access.Manage, "Remove a service", RemoveServiceAsync, null, Default.Service,
            Query: [InNetwork, new("force", "true: remove the service even if it has backends; they stay attached", IsFlag: true)]),
        new(Post, "/v1/services/gc", Access.Manage, "Remove endpoints that have long been unreachable on nodes that send no " +
            "heartbeats, and list them", CollectGarbageAsync,
            null, Default.ListEndpoint, Query: [new("after",
                "minimum time that an endpoint has been unreachable, in seconds or with a unit; default: 1h"),
                new("dry-run", "true: list the endpoints without removing them", IsFlag: true),
                new("service", "only this service, by name or id; default: all"),
                new("network", "only this network, by name or id; default: all")]),
        new(Get, "/v1/services/{ref}/backends", Access.Read, "List a service's backends with their health and traffic share",
            HealthRoutes.BackendsAsync, null, Default.ListBackendReport, Query: [InNetwork]),

        new(Get, "/v1/endpoints", Access.Read, "List endpoints", ListEndpointsAsync, null, Default.ListEndpoint,
            Query: [new("network", "only this network, by name or id"), new("service", "only this service, by name or id"),
                new("node", "only this node, by name or id"), LabelFilter.Parameter]),
        new(Post, "/v1/endpoints", Access.OwnNode, "Create an endpoint and allocate its addresses", CreateEndpointAsync,
            Default.EndpointCreateRequest, Default.Endpoint, StatusCodes.Status201Created),
        new(Get, "/v1/endpoints/{ref}", Access.Read, "Show an endpoint",
            call => call.AnswerAsync(FindEndpoint(call), Default.Endpoint), null, Default.Endpoint, Query: [InNetwork]),
        new(Patch, "/v1/endpoints/{ref}", Access.OwnNode, "Change an endpoint", UpdateEndpointAsync,
            Default.EndpointUpdateRequest, Default.Endpoint, Query: [InNetwork]),
        new(Delete, "/v1/endpoints/{ref}", Access.OwnNode, "Remove an endpoint and free its addresses", RemoveEndpointAsync,
            null, Default.Endpoint, Query: [InNetwork]),

        new(Get, "/v1/nodes", Access.Read, "List nodes", ListNodesAsync, null, Default.ListNode, Query: [LabelFilter.Parameter]),
        new(Get, "/v1/nodes/{ref}", Access.Read, "Show a node",
            call => call.AnswerAsync(Resolve.Node(call.Current, call.Route("ref")), Default.Node), null, Default.Node),
        new(Patch, "/v1/nodes/{ref}", Access.Manage, "Change a node's availability or labels", UpdateNodeAsync,
            Default.NodeUpdateRequest, Default.Node),
        new(Post, "/v1/nodes/{ref}/tunnel/rotate", Access.Manage, "Ask a node to replace its WireGuard key",
            async call =>
                await call.AnswerAsync(await call.Registry.Nodes.RetireKeyAsync(call.Route("ref"), call.By, call.Aborted), Default.Node),
            null, Default.Node),
        new(Post, "/v1/nodes/{id}/heartbeat", Access.OwnNode, "Internal: send a node's heartbeat", HeartbeatAsync,
            Default.HeartbeatRequest, Default.HeartbeatResponse, Quiet: true),

        .. DepartureRoutes.All,
        .. ReserveRoutes.All,
        RegistrationRoutes.Change,
        .. VipRoutes.All,
        .. FederationRoutes.All,
        .. ApplyRoutes.All,

        .. HealthRoutes.Manager,

        new(Get, "/v1/snapshot", Access.Read, "Return a consistent snapshot of the whole cluster state",
            call => call.AnswerAsync(call.Current.ToContract(), Default.RegistrySnapshot), null, Default.RegistrySnapshot),
        new(Get, "/v1/watch", Access.Read, "Stream cluster state changes as JSON lines; see docs/api.md", WatchStream.AnswerAsync,
            null, Default.WatchMessage, ContentType: "application/x-ndjson",
            Query: [new("from", "last cluster state revision that the client has; if omitted or negative, the full state is sent first"),
                new("incarnation",
                    "cluster state generation (changes at a restore or recovery) of the 'from' revision; default: current")]),

        new(Get, "/v1/tokens", Access.Manage, "Show the join tokens", ShowTokensAsync, null, Default.TokenBody),
        new(Post, "/v1/tokens/rotate", Access.Manage, "Replace the join tokens; the old tokens stop working", RotateTokensAsync, null,
            Default.TokenBody,
            Query: [new("role", "token to replace: worker or manager; default: both")]),
        new(Post, "/v1/tokens", Access.Manage, "Create an additional join token that expires", async call => await call.AnswerAsync(
            await call.Secrets.CreateTokenAsync(await call.BodyAsync(Default.TokenCreateRequest, strict: true),
                call.Aborted) with { Host = Host(call) },
            Default.TokenInfo), Default.TokenCreateRequest, Default.TokenInfo),
        new(Get, "/v1/tokens/list", Access.Manage, "List join tokens without their secrets", async call => await call.AnswerAsync(
            await call.Secrets.ListTokensAsync(call.Aborted), Default.ListTokenInfo), null, Default.ListTokenInfo),
        new(Delete, "/v1/tokens/{id}", Access.Manage, "Revoke an additional join token", async call => await call.AnswerAsync(
            await call.Secrets.RevokeTokenAsync(call.Route("id"), call.Aborted), Default.TokenInfo), null, Default.TokenInfo),
        new(Get, "/v1/ca/rotation", Access.Manage, "Show the progress of the cluster CA rotation", AuthorityAsync, null,
            Default.AuthorityReport),
        new(Post, "/v1/ca/rotate", Access.Manage, "Start rotating the cluster CA while the cluster keeps running", async call =>
        {
            await call.Secrets.RotateAuthorityAsync(call.Aborted);
            await AuthorityAsync(call);
        }, null, Default.AuthorityReport),
        new(Get, "/v1/ca", Access.Anyone, "Return the cluster CA certificate (PEM); old and new during a CA rotation", ShowAuthorityAsync,
            ContentType: "application/x-pem-file"),
        new(Post, "/v1/join", Access.Anyone, "Add the calling node to the cluster, using a join token", JoinAsync, Default.JoinRequest,
            Default.JoinResponse),
        new(Get, "/v1/openapi.json", Access.Read, "Return this API's OpenAPI document", ShowDocumentAsync),
        .. ManagerDutyRoutes.All,
    ];

    private static Task ListNetworksAsync(ApiCall call) =>
        call.AnswerAsync([.. call.Current.Networks.Values.WithLabels(call, n => n.Labels).OrderBy(n => n.Name, StringComparer.Ordinal)],
            Default.ListNetwork);

    private static async Task CreateNetworkAsync(ApiCall call)
    {
        var request = await call.BodyAsync(Default.NetworkCreateRequest, strict: true);
        var written = await call.Registry.Networks.CreateAsync(request, call.By, call.Aborted);
        await call.AnswerAsync(written, Default.Network, StatusCodes.Status201Created);
    }

    private static async Task PruneNetworksAsync(ApiCall call)
    {
        var written = await call.Registry.Networks.PruneAsync(call.By, call.Aborted);
        await call.AnswerAsync(new Written<List<Network>>([.. written.Value], written.Revision), Default.ListNetwork);
    }

    private static async Task UpdateNetworkAsync(ApiCall call)
    {
        var request = await call.BodyAsync(Default.NetworkUpdateRequest, strict: true);
        var written = await call.Registry.Networks.UpdateAsync(call.Route("ref"), request, call.By, call.Aborted);
        if (request.Encrypted is not null && await EncryptionSwitch.ConfirmAsync(call, written.Value) is { } unconfirmed)
            throw new RegistryException(StatusCodes.Status504GatewayTimeout, unconfirmed);
        await call.AnswerAsync(written, Default.Network);
    }

    private static async Task RemoveNetworkAsync(ApiCall call) => await call.AnswerAsync(
        await call.Registry.Networks.RemoveAsync(call.Route("ref"), call.By, call.Aborted),
        Default.Network);

    private static async Task PropagationAsync(ApiCall call)
    {
        var (registry, network) = (call.Registry, Resolve.Network(call.Current, call.Route("ref")));
        var revision = call.Number("revision") ?? call.Current.Revision;
        // No node could reach a revision that does not exist, and all of them would count as stuck.
        if (revision < 0 || revision > call.Current.Revision)
            throw Refuse.Invalid("invalid-query", "revision", Names.Text(revision),
                $"no such revision; the latest cluster state revision is {call.Current.Revision}",
                "give the revision returned by a completed write, or omit the parameter");
        var report = await call.Part.Propagation.WaitAsync(revision, () => registry.Heartbeats.ProgressOn(network), call.Aborted);
        await call.AnswerAsync(report, Default.PropagationReport);
    }

    private static Service FindService(ApiCall call) => Resolve.Service(call.Current, call.Route("ref"), call.Query("network"));

    private static Task ListServicesAsync(ApiCall call)
    {
        var services = call.Query("network") is { } network
            ? call.Current.ServicesOf(Resolve.Network(call.Current, network))
            : call.Current.Services.Values;
        return call.AnswerAsync([.. services.WithLabels(call, s => s.Labels).OrderBy(s => s.Name, StringComparer.Ordinal)],
            Default.ListService);
    }

    private static async Task CreateServiceAsync(ApiCall call)
    {
        var request = await call.BodyAsync(Default.ServiceCreateRequest, strict: true);
        await FederationRoutes.RefreshAsync(call, request.Import, request.Failover);
        new PortCheck(call).RefuseHeld(PortSpecs.Parse(request.Ports, request.PublishMode ?? default), []);
        var written = await call.Registry.Services.CreateAsync(request, call.By, call.Aborted);
        await call.AnswerAsync(written, Default.Service, StatusCodes.Status201Created);
    }

    private static async Task UpdateServiceAsync(ApiCall call)
    {
        var request = await call.BodyAsync(Default.ServiceUpdateRequest, strict: true);
        await FederationRoutes.RefreshAsync(call, request.Import, request.Failover);
        if (request.Ports is not null)
        {
            var before = FindService(call).Ports;
            new PortCheck(call).RefuseHeld(PortSpecs.Parse(request.Ports, before.FirstOrDefault()?.Mode ?? PublishMode.Ingress), before);
        }
        await call.AnswerAsync(
            await call.Registry.Services.UpdateAsync(call.Route("ref"), call.Query("network"), request, call.By, call.Aborted),
            Default.Service);
    }

    private static async Task CollectGarbageAsync(ApiCall call)
    {
        var after = call.Duration("after") ?? TimeSpan.FromHours(1);
        if (after < TimeSpan.Zero)
            throw Refuse.Invalid("invalid-query", "after", call.Query("after"), "the time must not be negative",
                "give a duration, such as 1h");
        var network = call.Query("network") is { } inNetwork ? Resolve.Network(call.Current, inNetwork) : null;
        var service = call.Query("service") is { } name ? Resolve.Service(call.Current, name, network?.Id) : null;
        var residual = ResidualEndpoints.Of(call.Current, network, service, after, call.Services.Time.GetUtcNow());
        foreach (var endpoint in call.Flag("dry-run") ? [] : residual)
            await call.Registry.Endpoints.RemoveAsync(endpoint.Id, null, call.By, call.Aborted);
        await call.AnswerAsync([.. residual], Default.ListEndpoint);
    }

    private static async Task RemoveServiceAsync(ApiCall call) => await call.AnswerAsync(
        await call.Registry.Services.RemoveAsync(call.Route("ref"), call.Query("network"), call.Flag("force"), call.By, call.Aborted),
        Default.Service);

    private static Endpoint FindEndpoint(ApiCall call) => Resolve.Server(call.Current, call.Route("ref"), call.Query("network"));

    private static Task ListEndpointsAsync(ApiCall call)
    {
        var current = call.Current;
        var network = call.Query("network") is { } inNetwork ? Resolve.Network(current, inNetwork) : null;
        var service = call.Query("service") is { } ofService ? Resolve.Service(current, ofService, network?.Id) : null;
        var node = call.Query("node") is { } onNode ? Resolve.Node(current, onNode) : null;
        var endpoints = service is not null ? current.EndpointsOf(service)
            : network is not null ? current.EndpointsOf(network)
            : current.Endpoints.Values;
        return call.AnswerAsync(
            [.. endpoints.Where(e => node is null || e.NodeId == node.Id).WithLabels(call, e => e.Labels)
                .OrderBy(e => e.Name, StringComparer.Ordinal).ThenBy(e => e.Id, StringComparer.Ordinal)],
            Default.ListEndpoint);
    }

    private static async Task CreateEndpointAsync(ApiCall call)
    {
        var request = await call.BodyAsync(Default.EndpointCreateRequest, strict: false);
        call.MayActFor(request.NodeId);
        var written = await call.Registry.Endpoints.CreateAsync(request, call.By, call.Aborted);
        await call.AnswerAsync(written, Default.Endpoint, StatusCodes.Status201Created);
    }

    private static async Task UpdateEndpointAsync(ApiCall call)
    {
        var endpoint = FindEndpoint(call);
        call.MayActFor(endpoint.NodeId);
        var request = await call.BodyAsync(Default.EndpointUpdateRequest, strict: true);
        await call.AnswerAsync(
            endpoint.Kind == EndpointKind.External
                ? await call.Registry.ExternalBackends.UpdateAsync(endpoint.Id, null, request, call.By, call.Aborted)
                : await call.Registry.Endpoints.UpdateAsync(endpoint.Id, null, request, call.By, call.Aborted),
            Default.Endpoint);
    }

    private static async Task RemoveEndpointAsync(ApiCall call)
    {
        var endpoint = FindEndpoint(call);
        call.MayActFor(endpoint.NodeId);
        if (endpoint.Kind == EndpointKind.External)
            throw Refuse.Conflict("external-backend", "endpoint", endpoint.Name,
                "this backend is an external address, not a container, and can be removed only by updating its service",
                "remove the backend with: overlaynet service update --backend-rm HOST:PORT SERVICE");
        await call.AnswerAsync(
            await call.Registry.Endpoints.RemoveAsync(endpoint.Id, null, call.By, call.Aborted),
            Default.Endpoint);
    }

    private static Task ListNodesAsync(ApiCall call) =>
        call.AnswerAsync([.. call.Current.Nodes.Values.WithLabels(call, n => n.Labels).OrderBy(n => n.Name, StringComparer.Ordinal)],
            Default.ListNode);

    private static async Task UpdateNodeAsync(ApiCall call)
    {
        var request = await call.BodyAsync(Default.NodeUpdateRequest, strict: true);
        await call.AnswerAsync(
            await call.Registry.Nodes.UpdateAsync(call.Route("ref"), request, call.By, call.Aborted),
            Default.Node);
    }

    private static async Task HeartbeatAsync(ApiCall call)
    {
        var request = await call.BodyAsync(Default.HeartbeatRequest, strict: false);
        var id = call.Route("id");
        if (request.NodeId != id)
            throw Refuse.Invalid("invalid-field", "nodeId", request.NodeId, $"the URL names a different node, {id}",
                "send the same node id in the URL and the body");
        await call.AnswerAsync(await WatchStream.HearAsync(call, request), Default.HeartbeatResponse);
    }

    private static async Task AuthorityAsync(ApiCall call) => await call.AnswerAsync(
        await call.Secrets.ReportAsync(call.Registry.Heartbeats.NodeTrusts(), call.Aborted), Default.AuthorityReport);

    private static async Task ShowTokensAsync(ApiCall call) => await call.AnswerAsync(
        await call.Secrets.TokensAsync(call.Aborted) with { Host = Host(call) }, Default.TokenBody);

    /// <summary>This manager, for whoever joins: the port only where it is not the usual one.</summary>
    private static string? Host(ApiCall call) =>
        call.Manager.Part?.Store.Place.Name is { } id && call.Current.Nodes.TryGetValue(id, out var self)
            ? self.ApiPort == HostPort.DefaultPort ? self.Address.ToString() : HostPort.Of(self).ToString()
            : null;

    private static async Task RotateTokensAsync(ApiCall call)
    {
        NodeRole? role = call.Query("role") switch
        {
            null => null,
            "worker" => NodeRole.Worker,
            "manager" => NodeRole.Manager,
            var other => throw Refuse.Invalid("invalid-query", "role", other, "unknown role", "use worker or manager"),
        };
        await call.AnswerAsync(
            await call.Secrets.RotateAsync(role, call.Aborted) with { Host = Host(call) }, Default.TokenBody);
    }

    private static async Task ShowAuthorityAsync(ApiCall call)
    {
        call.Context.Response.Headers[Protocol.WitnessHeader] = "supported";
        call.Context.Response.Headers[Protocol.RejoinHeader] = "supported";
        var pem = await call.Secrets.TrustPemAsync(call.Aborted);
        call.Context.Response.ContentType = "application/x-pem-file";
        await call.Context.Response.WriteAsync(pem, call.Aborted);
    }

    private static async Task JoinAsync(ApiCall call)
    {
        var request = await call.BodyAsync(Default.JoinRequest, strict: false);
        await call.AnswerAsync(
            await call.Join.JoinAsync(request, call.From, call.Aborted), Default.JoinResponse);
    }

    private static Task ShowDocumentAsync(ApiCall call)
    {
        call.Context.Response.ContentType = "application/json";
        return call.Context.Response.WriteAsync(OpenApiDocument.Text, call.Aborted);
    }
}
