using System.Globalization;
using System.Net;
using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Registry;
using static OverlayNet.Daemon.Consul.ConsulBody;

namespace OverlayNet.Daemon.Consul;

/// <summary>
/// Registrations as Consul's agent takes them, brought about in the registry: an instance is an endpoint of this node that joins a service,
/// its TTL check the application's own word. An address that is no endpoint's cannot be registered: it has no path in the overlay.
/// </summary>
internal sealed class ConsulAgent(NodeAgent agent, bool scripts = false)
{
    private static readonly TimeSpan ApplyTimeout = TimeSpan.FromSeconds(15);

    /// <summary>What a registration may say in Consul and has no meaning here.</summary>
    private static readonly string[] Unsupported = ["Kind", "Proxy", "Connect", "SocketPath", "TaggedAddresses", "Locality"];

    private Snapshot Current => agent.Follower.Current;

    public async Task RegisterAsync(HttpContext context)
    {
        var body = await BodyAsync(context);
        var name = Text(body, "Name") ?? throw Bad("Missing service name");
        var id = Text(body, "ID") ?? name;
        var port = (int)(Number(body, "Port") ?? 0);
        RefuseOthers(body, "", Unsupported);
        var checks = ((body["Checks"] as JsonArray)?.AsEnumerable() ?? []).Prepend(body["Check"]).OfType<JsonObject>()
            .Where(one => one.Any(field => IsSet(field.Value))).ToList();
        if (checks.Count > 1)
            throw Bad($"Checks: {checks.Count.ToString(CultureInfo.InvariantCulture)} were given, " +
                "but OverlayNet supports one check per instance; register only the check that decides whether the instance gets traffic");
        var check = checks.FirstOrDefault();
        var endpoint = EndpointAt(Text(body, "Address"), context.Connection.RemoteIpAddress);
        if (Find(id) is { } other && other.Endpoint.Id != endpoint.Id)
            throw Bad(
                $"ID: {id} is registered for {other.Name} ({other.Address}); deregister it first, or choose another ID");
        var spec = check is null ? null : ConsulChecks.Spec(check, scripts);
        var labels = new Dictionary<string, string> { [ConsulCatalog.IdLabel] = id };
        if (Texts(body, "Tags") is { Count: > 0 } tags)
            labels[ConsulCatalog.TagsLabel] = ConsulCatalog.WriteTags(tags);
        if (check is not null)
            Describe(labels, check);
        foreach (var (key, value) in Fields(body, "Meta"))
        {
            if (key.Length is 0 or > 100 || !key.All(ConsulCatalog.IsOfMetaKey))
                throw Bad($"Meta: '{key}' is not a valid key; use up to 100 letters, digits, '-' and '_'");
            labels[ConsulCatalog.MetaLabel + key] = value?.ToString() ?? "";
        }
        var weight = (int?)Number(Fields(body, "Weights"), "Passing");
        var service = await ServiceAsync(endpoint, name, port, spec, context.RequestAborted);
        // As in Consul, an id that is registered again under another name leaves the first one.
        if (Find(id) is { } before && before.ServiceId != service.Id)
        {
            await DeregisterAsync(id, context.RequestAborted);
            endpoint = Current.Endpoints[endpoint.Id];
        }
        var own = OwnCheck(service, spec);
        // As in Consul, an instance with a check begins as failing until it has passed; registering again changes nothing of it.
        EndpointState? state = (own is not null || service.Health is not null) && !endpoint.Serves(service.Id)
            ? EndpointState.Starting
            : null;
        if (endpoint.ServiceId is null || endpoint.ServiceId == service.Id)
        {
            foreach (var (key, value) in WithoutRegistration(endpoint))
                labels[key] = value;
            await UpdateAsync(endpoint.Id, new EndpointUpdateRequest
            {
                Service = endpoint.ServiceId is null ? service.Id : null,
                Labels = labels,
                Health = own,
                State = state,
                Weight = weight
            }, context.RequestAborted);
        }
        else
        {
            await UpdateAsync(endpoint.Id,
                new EndpointUpdateRequest
                {
                    Further = new FurtherServiceRequest
                    {
                        Service = service.Id,
                        Labels = labels,
                        Health = own,
                        State = state,
                        Weight = weight
                    }
                }, context.RequestAborted);
        }
        SayFirst(id, check);
    }

    public async Task DeregisterAsync(string id, CancellationToken cancellation)
    {
        var server = Require(id);
        var endpoint = server.Endpoint;
        await UpdateAsync(endpoint.Id, new EndpointUpdateRequest
        {
            // Managers of the release before this one know no further services.
            Service = endpoint.FurtherServices.Count == 0 ? "" : null,
            Further = endpoint.FurtherServices.Count == 0 ? null : new FurtherServiceRequest { Service = server.ServiceId!, Leave = true },
            Labels = server.Id == endpoint.Id ? WithoutRegistration(endpoint) : null,
            State = endpoint.FurtherServices.Count == 0 ? EndpointState.Healthy : null,
        }, cancellation);
    }

    public async Task MaintainAsync(string id, HttpContext context)
    {
        var endpoint = Require(id);
        var enable = QueryFlag("enable", context.Request.Query["enable"].FirstOrDefault());
        var resumed = HealthTargets.CheckOf(Current, endpoint) is null ? EndpointState.Healthy : EndpointState.Starting;
        if (enable != (endpoint.State == EndpointState.Maintenance))
            await ChangeAsync(endpoint, null, null, enable ? EndpointState.Maintenance : resumed, context.RequestAborted);
    }

    public async Task RegisterCheckAsync(HttpContext context)
    {
        var body = await BodyAsync(context);
        var serviceId = Text(body, "ServiceID")
            ?? throw Bad("ServiceID: the field is required; OverlayNet supports service checks, but not node checks");
        var name = Text(body, "ID") ?? Text(body, "CheckID") ?? Text(body, "Name") ?? throw Bad("Missing check name");
        var endpoint = Require(serviceId);
        if (endpoint.Labels.TryGetValue(ConsulCatalog.CheckLabel, out var other) && other != name)
            throw Bad($"ID: {serviceId} already has check {other}, and OverlayNet supports one check per instance; " +
                "deregister the existing check first, or reuse its ID");
        var labels = new Dictionary<string, string>(endpoint.Labels) { [ConsulCatalog.IdLabel] = serviceId };
        Describe(labels, body);
        labels[ConsulCatalog.CheckLabel] = name;
        await ChangeAsync(endpoint, OwnCheck(Current.Services[endpoint.ServiceId!], ConsulChecks.Spec(body, scripts)), labels, null,
            context.RequestAborted);
        SayFirst(serviceId, body);
    }

    /// <summary>What it was registered with goes; its service's check, where there is one, is every instance's and stays.</summary>
    public Task DeregisterCheckAsync(string checkId, CancellationToken cancellation)
    {
        var endpoint = RequireCheck(checkId);
        return ChangeAsync(endpoint, ["none"],
            endpoint.Labels.Where(label => !label.Key.StartsWith(ConsulCatalog.CheckLabel, StringComparison.Ordinal))
                .ToDictionary(label => label.Key, label => label.Value), null, cancellation);
    }

    public Task SayAsync(string checkId, string word, string? note)
    {
        agent.Health.Say(RequireCheck(checkId).Id, new CheckWord { Status = word, Note = note });
        return Task.CompletedTask;
    }

    public async Task UpdateCheckAsync(string checkId, HttpContext context)
    {
        var body = await BodyAsync(context);
        var word = Text(body, "Status") switch
        {
            "passing" => "pass",
            "warning" => "warn",
            "critical" => "fail",
            var other => throw Bad($"Invalid check status: '{other}'; use passing, warning or critical"),
        };
        await SayAsync(checkId, word, Text(body, "Output"));
    }

    private async Task<Service> ServiceAsync(Endpoint endpoint, string name, int port, List<string>? check, CancellationToken cancellation)
    {
        if (Current.Find(Kinds.Service, name, endpoint.NetworkId).Value is { } existing)
        {
            if (port != 0 && existing.Ports.Count > 0 && existing.Ports.All(one => one.Target != port))
                throw Bad($"Port: {port} is not a port of service {name}, whose backends listen " +
                    $"on {string.Join(", ", existing.Ports.Select(one => one.Target))}");
            return existing;
        }
        try
        {
            var (created, revision) = await agent.Registry.CreateServiceAsync(new ServiceCreateRequest
            {
                Name = name,
                Network = endpoint.NetworkId,
                Ports = port == 0 ? null : [port.ToString(CultureInfo.InvariantCulture)],
                Health = check,
            }, cancellation);
            await agent.Follower.WaitForAsync(revision, cancellation);
            return created;
        }
        catch (RegistryException e) when (e.Status == StatusCodes.Status403Forbidden)
        {
            throw new ConsulException(e.Status,
                $"service {name} does not exist on network {NetworkOf(endpoint)}, and a worker cannot create it; "
                    + $"run on a manager: overlaynet service create " +
                        $"--network {NetworkOf(endpoint)}{(port == 0 ? "" : $" --port {port}")}{(check is null ? "" : $" --health {check[0]}")} {name}");
        }
    }

    /// <summary>An instance that asks for another check than its service's has one of its own.</summary>
    /// <returns>Null: its service's will do.</returns>
    private static List<string>? OwnCheck(Service service, List<string>? check) =>
        check is null || ConsulChecks.IsMetBy(check, service.Health) ? null : check;

    /// <summary>What clients read of a check as they registered it.</summary>
    private static void Describe(Dictionary<string, string> labels, JsonObject check)
    {
        foreach (var (field, label) in ((string, string)[])[("CheckID", ConsulCatalog.CheckLabel), ("Name", ConsulCatalog.CheckNameLabel),
            ("Notes", ConsulCatalog.CheckNotesLabel)])
        {
            if (Text(check, field) is { } text)
                labels[label] = text;
            else
                labels.Remove(label);
        }
        if (Text(check, "DeregisterCriticalServiceAfter") is { } after)
            labels[ConsulCatalog.ExpiryLabel] = Milliseconds("DeregisterCriticalServiceAfter", after);
        else
            labels.Remove(ConsulCatalog.ExpiryLabel);
    }

    /// <summary>Changes a registration where it is: at the endpoint itself, or at one of its further services.</summary>
    private Task ChangeAsync(Backend server, List<string>? health, Dictionary<string, string>? labels, EndpointState? state,
        CancellationToken cancellation) =>
            server.Endpoint.Id is var id && id == server.Id
                ? UpdateAsync(id, new EndpointUpdateRequest { Health = health, Labels = labels, State = state }, cancellation)
                : UpdateAsync(id, new EndpointUpdateRequest
                {
                    Further = new FurtherServiceRequest
                    {
                        Service = server.ServiceId!,
                        Health = health,
                        Labels = labels?.Where(label => Backend.IsRegistrationLabel(label.Key)).ToDictionary(),
                        State = state,
                    },
                }, cancellation);

    private async Task UpdateAsync(string endpointId, EndpointUpdateRequest request, CancellationToken cancellation)
    {
        var (_, revision) = await agent.Registry.UpdateEndpointAsync(endpointId, request, cancellation);
        // What comes next (a word about its check, a question for the service) finds it.
        await agent.Follower.WaitForAsync(revision, cancellation).WaitAsync(ApplyTimeout, cancellation);
        await agent.Reconciler.ApplyThroughAsync(revision).WaitAsync(ApplyTimeout, cancellation);
    }

    /// <summary>A check that is registered as passing has its first word with it.</summary>
    private void SayFirst(string id, JsonObject? check)
    {
        if (check is not null && Text(check, "Status") == "passing" && HealthTargets.CheckOf(Current, Require(id))?.Kind == CheckKind.Ttl)
            agent.Health.Say(Require(id).Id, new CheckWord { Status = "pass" });
    }

    private Endpoint EndpointAt(string? address, IPAddress? caller)
    {
        var wanted = address is null ? caller is { IsIPv4MappedToIPv6: true } ? caller.MapToIPv4() : caller
            : IPAddress.TryParse(address, out var parsed) ? parsed
            : throw Bad($"Address: '{address}' is not an IP address; give the container's address on its overlay network");
        return Own().FirstOrDefault(backend => backend.Addresses.Contains(wanted))?.Endpoint
            ?? throw Bad($"Address: no container on node {agent.Membership.NodeName} has address {wanted} on an overlay network; " +
                "attach the container first (overlaynet attach), then register its overlay address on the node where it runs");
    }

    /// <summary>What this node's containers serve.</summary>
    private IEnumerable<Backend> Own() => Current.BackendsOn(agent.Membership.NodeId);

    private Backend? Find(string id) =>
        Own().FirstOrDefault(endpoint => endpoint.ServiceId is not null && ConsulCatalog.IdOf(endpoint) == id);

    private Backend Require(string id) => Find(id)
        ?? throw new ConsulException(StatusCodes.Status404NotFound,
            $"Unknown service ID \"{id}\". Ensure that the service ID is passed, not the service name, to the agent of the instance's " +
                $"own node.");

    private Backend RequireCheck(string id)
    {
        // Several checks of one registration are numbered: service:ID:1.
        return Own().FirstOrDefault(
            endpoint => endpoint.ServiceId is not null
                && (ConsulCatalog.CheckIdOf(endpoint) == id
                    || id == $"service:{ConsulCatalog.IdOf(endpoint)}" || id == $"service:{ConsulCatalog.IdOf(endpoint)}:1"))
            ?? throw new ConsulException(StatusCodes.Status404NotFound,
                $"Unknown check ID \"{id}\". Ensure that the check ID is passed, not the check name.");
    }

    /// <summary>Its labels without those that a registration here has made.</summary>
    private static Dictionary<string, string> WithoutRegistration(Endpoint endpoint) =>
        endpoint.Labels.Where(label => !Backend.IsRegistrationLabel(label.Key)).ToDictionary(label => label.Key, label => label.Value);

    private string NetworkOf(Endpoint endpoint) => Current.Networks.GetValueOrDefault(endpoint.NetworkId)?.Name ?? endpoint.NetworkId;
}
