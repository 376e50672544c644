using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Api;

/// <summary>The table of a manager's routes: the handler of each declared operation.</summary>
internal static class ManagerRoutes
{
    public static IReadOnlyList<ApiRoute> All { get; } =
    [
        NetworksApi.List.Answer(call => call.Current.Networks.Values.Listed(call, one => one.Labels, one => one.Name)),
        NetworksApi.Create.Answer((call, request) => call.Registry.Networks.CreateAsync(request, call.By, call.Aborted)),
        NetworksApi.Prune.Answer(PruneNetworksAsync),
        NetworksApi.Show.Answer(call => Resolve.Network(call.Current, call.Route("ref"))),
        NetworksApi.Update.Answer(UpdateNetworkAsync),
        NetworksApi.Remove.Answer(call => call.Registry.Networks.RemoveAsync(call.Route("ref"), call.By, call.Aborted)),
        NetworksApi.Propagation.Answer(PropagationAsync),
        PolicyRoutes.Manager,

        ServicesApi.List.Answer(ListServices),
        ServicesApi.Create.Answer(CreateServiceAsync),
        ServicesApi.Show.Answer(FindService),
        ServicesApi.Update.Answer(UpdateServiceAsync),
        ServicesApi.Remove.Answer(call =>
            call.Registry.Services.RemoveAsync(call.Route("ref"), call.Query("network"), call.Flag("force"), call.By, call.Aborted)),
        ServicesApi.CollectGarbage.Answer(CollectGarbageAsync),
        ServicesApi.Backends.Answer(HealthRoutes.Backends),

        EndpointsApi.List.Answer(ListEndpoints),
        EndpointsApi.Create.Answer(CreateEndpointAsync),
        EndpointsApi.Show.Answer(FindEndpoint),
        EndpointsApi.Update.Answer(UpdateEndpointAsync),
        EndpointsApi.Remove.Answer(RemoveEndpointAsync),

        NodesApi.List.Answer(call => call.Current.Nodes.Values.Listed(call, one => one.Labels, one => one.Name)),
        NodesApi.Show.Answer(call => Resolve.Node(call.Current, call.Route("ref"))),
        NodesApi.Update.Answer(UpdateNodeAsync),
        NodesApi.RotateKey.Answer(call => call.Registry.Nodes.RetireKeyAsync(call.Route("ref"), call.By, call.Aborted)),
        AgentsApi.Heartbeat.Answer((call, request) =>
        {
            call.RequireNodeOfPath(request.NodeId);
            return WatchStream.HearAsync(call, request);
        }),

        .. DepartureRoutes.All,
        AgentsApi.ChangeReserve.Answer((call, request) => call.Registry.Reserves.ChangeAsync(call.Route("id"), request, call.Aborted))
            .ForOwnNode(),
        AgentsApi.CommitEndpoint.Answer((call, endpoint) =>
        {
            call.RequireNodeOfPath(endpoint.NodeId);
            return call.Registry.Endpoints.CommitAsync(endpoint, call.By, call.Aborted);
        }).ForOwnNode(),
        AgentsApi.ChangeRegistrations.Answer(
            (call, changes) => call.Registry.Registrations.ChangeAsync(call.Route("id"), changes, call.By, call.Aborted)).ForOwnNode(),
        .. CatalogTokenRoutes.All,
        .. VipRoutes.All,
        .. FederationRoutes.All,
        .. ApplyRoutes.All,

        .. HealthRoutes.Manager,

        ClusterApi.Snapshot.Answer(call => call.Current.ToContract()),
        ClusterApi.Watch.Handle(WatchStream.AnswerAsync),
        ReachabilityRoute.Manager,

        TokensApi.Show.Answer(async call => await call.Secrets.TokensAsync(call.Aborted) with { Host = Host(call) }),
        TokensApi.Rotate.Answer(RotateTokensAsync),
        TokensApi.Create.Answer(async (call, request) =>
        {
            NewCapabilities.RequireTokenLabels(call.Current, request.Labels);
            return await call.Secrets.CreateTokenAsync(request, call.Aborted) with { Host = Host(call) };
        }),
        TokensApi.List.Answer(call => call.Secrets.ListTokensAsync(call.Aborted)),
        TokensApi.Inspect.Answer(async call =>
            (await call.Secrets.ListTokensAsync(call.Aborted)).Find(token => token.Id == call.Route("id"))
                ?? throw Refuse.NotFound("token", call.Route("id"))),
        TokensApi.Update.Answer((call, request) =>
        {
            NewCapabilities.RequireTokenLabels(call.Current, request.Labels);
            return call.Secrets.UpdateTokenAsync(call.Route("id"), request, call.Aborted);
        }),
        TokensApi.Revoke.Answer(call => call.Secrets.RevokeTokenAsync(call.Route("id"), call.Aborted)),
        ClusterApi.AuthorityRotation.Answer(AuthorityAsync),
        ClusterApi.RotateAuthority.Answer(async call =>
        {
            await call.Secrets.RotateAuthorityAsync(call.Aborted);
            return await AuthorityAsync(call);
        }),
        ClusterApi.Authority.Handle(ShowAuthorityAsync),
        ClusterApi.Join.Answer((call, request) => call.Join.JoinAsync(request, call.From, call.Aborted)),
        ClusterApi.Document.Handle(ShowDocumentAsync),
        .. ManagerDutyRoutes.All,
    ];

    private static async Task<Written<List<Network>>> PruneNetworksAsync(ApiCall call)
    {
        var written = await call.Registry.Networks.PruneAsync(call.By, call.Aborted);
        return new Written<List<Network>>([.. written.Value], written.Revision);
    }

    private static async Task<Written<Node>> UpdateNodeAsync(ApiCall call, NodeUpdateRequest request)
    {
        var before = call.Current;
        var written = await call.Registry.Nodes.UpdateAsync(call.Route("ref"), request, call.By, call.Aborted);
        if (request.Availability == NodeAvailability.Drain && LostAllBackends(before, call.Registry.Current).ToList() is [_, ..] services)
            call.Warn($"these services have no backend on another node, so new connections to them fail: {Assessment.List(services)}");
        return written;
    }

    private static IEnumerable<string> LostAllBackends(Snapshot before, Snapshot after) =>
        from service in after.Services.Values
        where before.Services.TryGetValue(service.Id, out var was) && before.BackendsOf(was).Eligible.Any()
            && !after.BackendsOf(service).Eligible.Any()
        select service.Name;

    private static async Task<Written<Network>> UpdateNetworkAsync(ApiCall call, NetworkUpdateRequest request)
    {
        var written = await call.Registry.Networks.UpdateAsync(call.Route("ref"), request, call.By, call.Aborted);
        if (request.Encrypted is not null && await EncryptionSwitch.ConfirmAsync(call, written.Value) is { } unconfirmed)
            throw new RegistryException(StatusCodes.Status504GatewayTimeout, unconfirmed);
        return written;
    }

    private static async Task<PropagationReport> PropagationAsync(ApiCall call)
    {
        var (registry, network) = (call.Registry, Resolve.Network(call.Current, call.Route("ref")));
        var revision = call.Number("revision") ?? call.Current.Revision;
        // No node could reach a revision that does not exist, and all of them would count as stuck.
        if (revision < 0 || revision > call.Current.Revision)
            throw Refuse.Invalid("invalid-query", "revision", Names.Text(revision),
                $"no such revision; the latest cluster state revision is {call.Current.Revision}",
                "give the revision returned by a completed write, or omit the parameter");
        return await call.Part.Propagation.WaitAsync(revision, () => registry.Heartbeats.ProgressOn(network), call.Aborted);
    }

    private static Service FindService(ApiCall call) => Resolve.Service(call.Current, call.Route("ref"), call.Query("network"));

    private static List<Service> ListServices(ApiCall call)
    {
        var services = call.Query("network") is { } network
            ? call.Current.ServicesOf(Resolve.Network(call.Current, network))
            : call.Current.Services.Values;
        return services.Listed(call, one => one.Labels, one => one.Name);
    }

    private static async Task<Written<Service>> CreateServiceAsync(ApiCall call, ServiceCreateRequest request)
    {
        await FederationRoutes.RefreshAsync(call, request.Import, request.Failover);
        new PortCheck(call).RefuseHeld(PortSpecs.Parse(request.Ports, request.PublishMode ?? default), []);
        return await call.WarnOfSharedNamesAsync(() => call.Registry.Services.CreateAsync(request, call.By, call.Aborted));
    }

    private static async Task<Written<Service>> UpdateServiceAsync(ApiCall call, ServiceUpdateRequest request)
    {
        await FederationRoutes.RefreshAsync(call, request.Import, request.Failover);
        if (request.Ports is not null)
        {
            var before = FindService(call).Ports;
            new PortCheck(call).RefuseHeld(PortSpecs.Parse(request.Ports, before.FirstOrDefault()?.Mode ?? PublishMode.Ingress), before);
        }
        return await call.WarnOfSharedNamesAsync(
            () => call.Registry.Services.UpdateAsync(call.Route("ref"), call.Query("network"), request, call.By, call.Aborted));
    }

    private static async Task<List<Endpoint>> CollectGarbageAsync(ApiCall call)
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
        return [.. residual];
    }

    private static Endpoint FindEndpoint(ApiCall call) => Resolve.Server(call.Current, call.Route("ref"), call.Query("network"));

    private static List<Endpoint> ListEndpoints(ApiCall call)
    {
        var current = call.Current;
        var network = call.Query("network") is { } inNetwork ? Resolve.Network(current, inNetwork) : null;
        var service = call.Query("service") is { } ofService ? Resolve.Service(current, ofService, network?.Id) : null;
        var node = call.Query("node") is { } onNode ? Resolve.Node(current, onNode) : null;
        var endpoints = service is not null ? current.EndpointsOf(service)
            : network is not null ? current.EndpointsOf(network)
            : current.Endpoints.Values;
        return [.. endpoints.Where(e => node is null || e.NodeId == node.Id).WithLabels(call, e => e.Labels)
            .OrderBy(e => e.Name, StringComparer.Ordinal).ThenBy(e => e.Id, StringComparer.Ordinal)];
    }

    private static async Task<Written<Endpoint>> CreateEndpointAsync(ApiCall call, EndpointCreateRequest request)
    {
        call.MayActFor(request.NodeId);
        return await call.Registry.Endpoints.CreateAsync(request, call.By, call.Aborted);
    }

    private static async Task<Written<Endpoint>> UpdateEndpointAsync(ApiCall call)
    {
        var endpoint = FindEndpoint(call);
        call.MayActFor(endpoint.NodeId);
        var request = await EndpointsApi.Update.ReadAsync(call);
        return endpoint.Kind == EndpointKind.External
            ? await call.Registry.ExternalBackends.UpdateAsync(endpoint.Id, null, request, call.By, call.Aborted)
            : await call.Registry.Endpoints.UpdateAsync(endpoint.Id, null, request, call.By, call.Aborted);
    }

    private static async Task<Written<Endpoint>> RemoveEndpointAsync(ApiCall call)
    {
        var endpoint = FindEndpoint(call);
        call.MayActFor(endpoint.NodeId);
        if (endpoint.Kind == EndpointKind.External)
            throw Refuse.Conflict("external-backend", "endpoint", endpoint.Name,
                "this backend is an external address, not a container, and can be removed only by updating its service",
                "remove the backend with: overlaynet service update --backend-rm HOST:PORT SERVICE");
        return await call.Registry.Endpoints.RemoveAsync(endpoint.Id, null, call.By, call.Aborted);
    }

    private static async Task<AuthorityReport> AuthorityAsync(ApiCall call) =>
        await call.Secrets.ReportAsync(call.Registry.Heartbeats.NodeTrusts(), call.Aborted);

    /// <summary>This manager, for whoever joins: the port only where it is not the usual one.</summary>
    private static string? Host(ApiCall call) =>
        call.Manager.Part?.Store.Place.Name is { } id && call.Current.Nodes.TryGetValue(id, out var self)
            ? self.ApiPort == HostPort.DefaultPort ? self.Address.ToString() : HostPort.Of(self).ToString()
            : null;

    private static async Task<TokenBody> RotateTokensAsync(ApiCall call)
    {
        NodeRole? role = call.Query("role") switch
        {
            null => null,
            "worker" => NodeRole.Worker,
            "manager" => NodeRole.Manager,
            var other => throw Refuse.Invalid("invalid-query", "role", other, "unknown role", "use worker or manager"),
        };
        return await call.Secrets.RotateAsync(role, call.Aborted) with { Host = Host(call) };
    }

    private static async Task ShowAuthorityAsync(ApiCall call)
    {
        call.Context.Response.Headers[Protocol.WitnessHeader] = "supported";
        call.Context.Response.Headers[Protocol.RejoinHeader] = "supported";
        var pem = await call.Secrets.TrustPemAsync(call.Aborted);
        call.Context.Response.ContentType = ContentTypes.Pem;
        await call.Context.Response.WriteAsync(pem, call.Aborted);
    }

    private static Task ShowDocumentAsync(ApiCall call)
    {
        call.Context.Response.ContentType = "application/json";
        return call.Context.Response.WriteAsync(OpenApiDocument.Text, call.Aborted);
    }
}
