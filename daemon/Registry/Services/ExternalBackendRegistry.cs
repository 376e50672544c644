using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

public sealed partial class ClusterRegistry
{
    /// <summary>Takes a name's answer: its addresses are the backend's servers from now on. Those that stay keep their state.</summary>
    /// <param name="host">As in <see cref="ExternalBackend.Host"/>.</param>
    /// <returns>Names of the services that have changed.</returns>
    public async Task<IReadOnlyList<string>> FollowBackendAsync(string host, IReadOnlyList<IPAddress> addresses,
        CancellationToken cancel = default)
    {
        var written = await WriteAsync(
            draft =>
            {
                var changed = new List<string>();
                foreach (var service in draft.Snapshot.Services.Values.Where(
                    service => service.Backends.Any(backend => backend.Host == host)))
                {
                    var network = draft.Snapshot.Networks[service.NetworkId];
                    // What no client of the network could ask for would only fail its checks.
                    var reached = addresses.Where(
                        address => (address.AddressFamily == AddressFamily.InterNetwork ? network.Subnet4 : network.Subnet6) is not null)
                        .ToList();
                    var backends = service.Backends.Select(
                        backend => backend.Host != host || reached.ToHashSet().SetEquals(backend.Servers.Select(server => server.Address))
                            ? backend
                            : backend with
                            {
                                Servers =
                                    [.. reached.Select(
                                        address => backend.Servers.FirstOrDefault(server => server.Address.Equals(address))
                                            ?? Begin(service, address, draft.NowUnixMs))]
                            }).ToList();
                    if (backends.SequenceEqual(service.Backends, ReferenceEqualityComparer.Instance))
                        continue;
                    draft.Put(service with { Backends = backends });
                    changed.Add(service.Name);
                }
                return changed;
            }, cancel);
        foreach (var name in written.Value)
            Record(Kinds.Service, "backend", name, "DNS lookup", written.Revision,
                addresses.Count == 0
                    ? $"external backend {host} has no usable address"
                    : $"external backend {host} resolves to {string.Join(", ", addresses)}");
        return written.Value;
    }

    /// <summary>Drains, activates or weighs an external backend, as an operator does with a container.</summary>
    /// <param name="reference">Its place, or a server's name or id.</param>
    /// <exception cref="RegistryException">It is unknown or ambiguous, or something else is to be changed.</exception>
    public async Task<Written<Endpoint>> UpdateBackendAsync(
        string reference, string? network, EndpointUpdateRequest request, string by = "local", CancellationToken cancel = default)
    {
        if (request != new EndpointUpdateRequest { State = request.State, Weight = request.Weight }
            || request.State is not (null or EndpointState.Healthy or EndpointState.Draining))
            throw Refuse.Invalid("external-backend", "endpoint", reference,
                "this is an external backend; endpoint commands can only drain it, activate it or change its weight",
                "change other settings on its service: overlaynet service update --backend");
        var found = Resolve.External(Current, reference, network) ?? throw Refuse.NotFound(Kinds.Endpoint, reference);
        var written = await WriteAsync(
            draft =>
            {
                if (draft.Snapshot.Server(found.Id) is not { } server
                    || !draft.Snapshot.Services.TryGetValue(server.ServiceId!, out var service))
                    throw Refuse.NotFound(Kinds.Endpoint, reference);
                draft.Put(
                    service with
                    {
                        Backends =
                            [.. service.Backends.Select(
                                backend => backend.Servers.All(one => ExternalServers.IdOf(service, backend, one) != server.Id)
                                    ? backend
                                    : backend with
                                    {
                                        Weight = Names.Weight(request.Weight ?? backend.Weight),
                                        DrainingSinceUnixMs = request.State switch
                                        {
                                            EndpointState.Draining =>
                                                backend.DrainingSinceUnixMs == 0 ? draft.NowUnixMs : backend.DrainingSinceUnixMs,
                                            EndpointState.Healthy => 0,
                                            _ => backend.DrainingSinceUnixMs,
                                        },
                                    })]
                    });
                return server;
            }, cancel);
        var after = Current.Server(found.Id) ?? written.Value;
        Record(Kinds.Endpoint, "update", after.Name, by, written.Revision, $"{after.State}, weight {after.Weight}".ToLowerInvariant());
        return written with { Value = after };
    }

    /// <summary>The external backends that a request leaves a service with.</summary>
    private static IReadOnlyList<ExternalBackend> PlanBackends(Service before, ServiceUpdateRequest request)
    {
        if ((request.Backends ?? request.AddBackends ?? request.RemoveBackends) is null)
            return before.Backends;
        var wanted = request.Backends is null ? [.. before.Backends] : BackendSpecs.Parse(request.Backends).ToList();
        foreach (var gone in BackendSpecs.Parse(request.RemoveBackends))
        {
            if (wanted.RemoveAll(backend => backend.Place() == gone.Place()) == 0)
                throw Refuse.Invalid("unknown-backend", "removeBackends", gone.Place(),
                    $"service '{before.Name}' has no such external backend",
                    before.Backends.Count == 0
                        ? "check the service name; this service has no external backends"
                        : $"choose from: {Some([.. before.Backends.Select(backend => backend.Place())])}");
        }
        foreach (var added in BackendSpecs.Parse(request.AddBackends))
        {
            wanted.RemoveAll(backend => backend.Place() == added.Place());
            wanted.Add(added);
        }
        return wanted;
    }

    /// <summary>The service with what its backends need: known ones as they were, addresses as their own servers, a port at the
    /// VIP.</summary>
    /// <param name="before">Null: it is new.</param>
    /// <exception cref="RegistryException">The service cannot have them.</exception>
    private static Service WithBackends(Draft draft, Network network, Service service, Service? before)
    {
        if (service.Backends.Count == 0)
            return service;
        var known = (before?.Backends ?? []).ToDictionary(backend => backend.Place());
        if (service.Backends.FirstOrDefault(backend => !known.ContainsKey(backend.Place())) is { } first)
        {
            if (network.Internal)
                throw Refuse.Invalid("backend-on-internal", "backends", first.Place(),
                    $"network '{network.Name}' is internal, so it has no route to external backends",
                    "put the service on a network that is not internal");
            if (NewCapabilities.OlderNode(draft.Snapshot) is { } older)
                throw Refuse.Conflict("node-too-old", "backends", first.Place(),
                    $"node '{older.Name}' runs an earlier release, which does not support external backends",
                    "upgrade that node first, or leave --backend out");
        }
        service = service with
        {
            Backends = [.. service.Backends.Select(
                backend => known.TryGetValue(backend.Place(), out var own) ? own with { Weight = backend.Weight } : New(backend))]
        };
        if (before is null && service.Ports.Count == 0
            && service.Backends.Select(backend => backend.Port).Distinct().ToList() is [not 0 and var port])
            service = service with { Ports = PortSpecs.Parse([Names.Text(port)], PublishMode.Ingress) };
        CheckBackendPorts(service);
        if (service.Health is { } check && !HealthTargets.NeedsPort(check.Kind))
            throw Refuse.Invalid("health-needs-container", "health", HealthSpecs.Describe(check),
                "this type of health check needs a container, and the service has external backends",
                "use a network check, such as tcp or http:/healthz");
        // With nothing to decide when they serve, they serve.
        return service.Health is not null ? service : service with
        {
            Backends = [.. service.Backends.Select(
                backend => backend.Servers.All(server => server.State == EndpointState.Healthy) ? backend : backend with
                {
                    Servers = [.. backend.Servers.Select(
                        server => server with { State = EndpointState.Healthy, RampEighths = 0, StateSinceUnixMs = draft.NowUnixMs })],
                })],
        };

        ExternalBackend New(ExternalBackend backend)
        {
            if (Prefixes.ParseAddress(backend.Host) is not { } address)
                return backend;
            if (ExternalAddresses.Problem(draft.Snapshot, address) is { } problem)
                throw Refuse.Invalid("backend-not-outside", "backends", backend.Place(), problem,
                    "give an address outside the cluster that every node can reach; add containers with 'overlaynet attach --service'");
            if ((address.AddressFamily == AddressFamily.InterNetwork ? network.Subnet4 : network.Subnet6) is null)
                throw Refuse.Invalid("no-such-family", "backends", backend.Place(),
                    $"network '{network.Name}' has no subnet of this address family, so its clients could not reach the backend",
                    $"give an address of the other family, or create a network " +
                        $"with {(address.AddressFamily == AddressFamily.InterNetwork ? "--subnet" : "--subnet6")}");
            return backend with { Servers = [Begin(service, address, draft.NowUnixMs)] };
        }
    }

    /// <summary>A backend's own port is one for all that the service answers; and every node reaches it alike.</summary>
    private static void CheckBackendPorts(Service service)
    {
        if (service.Ports.FirstOrDefault(port => port.Published != 0 && port.Mode == PublishMode.Host) is not null
            || (service.PublishPolicy == PublishPolicy.Local && service.Ports.Any(port => port.Published != 0)))
            throw Refuse.Invalid("backend-on-no-node", "backends", service.Backends[0].Place(),
                "an external backend is not on any node, but the service's published ports use only backends on the local node",
                "use --publish-mode ingress and --publish-policy cluster");
        if (service.Backends.FirstOrDefault(backend => backend.Port != 0) is not { } ported)
            return;
        if (service.Ports.Count == 0)
            throw Refuse.Invalid("backend-port", "backends", ported.Place(),
                "the backend has a port, but the service defines no port to forward to it",
                $"add a service port, such as --port {Names.Text(ported.Port)}, or leave the backend's port out");
        if (service.Ports.DistinctBy(port => port.Target).Count() > 1)
            throw Refuse.Invalid("backend-port", "backends", ported.Place(),
                "the service has several ports, which cannot all be forwarded to a single backend port",
                "leave the backend's port out, so that traffic goes to the service's target ports");
    }

    private static ExternalServer Begin(Service service, IPAddress address, long nowUnixMs) =>
        new()
        {
            Address = address,
            State = service.Health is null ? EndpointState.Healthy : EndpointState.Starting,
            StateSinceUnixMs = nowUnixMs,
        };

    /// <summary>What health decided about an external server.</summary>
    private static Service After(Service service, Endpoint server, HealthChange change) => service with
    {
        Backends = [.. service.Backends.Select(backend => backend with
        {
            Servers = [.. backend.Servers.Select(one => ExternalServers.IdOf(service, backend, one) == server.Id
                ? one with { State = change.To, RampEighths = change.RampEighths, StateSinceUnixMs = change.SinceUnixMs }
                : one)],
        })],
    };
}
