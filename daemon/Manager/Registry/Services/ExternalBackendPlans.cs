using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>The external backends that a service has after a change. Pure.</summary>
internal static class ExternalBackendPlans
{
    /// <summary>The external backends that a request leaves a service with.</summary>
    public static IReadOnlyList<ExternalBackend> PlanBackends(Service before, ServiceSpec spec)
    {
        var (add, remove) = spec is ServiceUpdateRequest update ? (update.AddBackends, update.RemoveBackends) : default;
        if ((spec.Backends ?? add ?? remove) is null)
            return before.Backends;
        var wanted = spec.Backends is null ? [.. before.Backends] : BackendSpecs.Parse(spec.Backends).ToList();
        foreach (var gone in BackendSpecs.Parse(remove))
        {
            if (wanted.RemoveAll(backend => backend.Place() == gone.Place()) == 0)
                throw Refuse.Invalid("unknown-backend", "removeBackends", gone.Place(),
                    $"service '{before.Name}' has no such external backend",
                    before.Backends.Count == 0
                        ? "check the service name; this service has no external backends"
                        : $"choose from: {Names.Some([.. before.Backends.Select(backend => backend.Place())])}");
        }
        foreach (var added in BackendSpecs.Parse(add))
        {
            wanted.RemoveAll(backend => backend.Place() == added.Place());
            wanted.Add(added);
        }
        return wanted;
    }

    /// <summary>The service with what its backends need: known ones as they were, addresses as their own servers, a port at the
    /// VIP.</summary>
    /// <param name="before">Null: it is new.</param>
    /// <param name="mayAddPort">A service without ports gets the port that all its backends have.</param>
    /// <exception cref="RegistryException">The service cannot have them.</exception>
    public static Service WithBackends(Draft draft, Network network, Service service, Service? before, bool mayAddPort)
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
                backend => known.TryGetValue(backend.Place(), out var own)
                    ? own with { Weight = backend.Weight, Labels = backend.Labels, Checks = backend.Checks }
                    : New(backend))]
        };
        if (mayAddPort && service.Ports.Count == 0
            && service.Backends.Select(backend => backend.Port).Distinct().ToList() is [not 0 and var port])
            service = service with { Ports = PortSpecs.Parse([Names.Text(port)], service.PublishMode) };
        CheckBackendPorts(service);
        if (service.Backends.Any(backend => backend.HasOptions() && known.GetValueOrDefault(backend.Place())?.HasOptions() != true))
            NewCapabilities.RequireFeature(draft.Snapshot, Registration.Feature, "backends", "omit id=, tag=, meta= and check=");
        foreach (var own in service.Backends.Where(backend => backend.Port == 0).SelectMany(backend => backend.Checks ?? []))
            HealthTargets.RequirePort(service with { Health = own.Check, Backends = [] });
        if (service.Health is { } check && !HealthTargets.NeedsPort(check.Kind))
            throw Refuse.Invalid("health-needs-container", "health", HealthSpecs.Describe(check),
                "this type of health check needs a container, and the service has external backends",
                "use a network check, such as tcp or http:/healthz");
        // With nothing to decide when they serve, they serve.
        return service.Health is not null ? service : service with
        {
            Backends = [.. service.Backends.Select(
                backend => backend.Checks is not null || backend.Servers.All(one => one.State == EndpointState.Healthy) ? backend
                : backend with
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
            return backend with { Servers = [Begin(service, backend, address, draft.NowUnixMs)] };
        }
    }

    public static ExternalServer Begin(Service service, ExternalBackend backend, IPAddress address, long nowUnixMs) =>
        new()
        {
            Address = address,
            State = service.Health is null && backend.Checks is null ? EndpointState.Healthy : EndpointState.Starting,
            StateSinceUnixMs = nowUnixMs,
        };

    /// <summary>What health decided about an external server.</summary>
    public static Service After(Service service, Backend server, HealthChange change) => service with
    {
        Backends = [.. service.Backends.Select(backend => backend with
        {
            Servers = [.. backend.Servers.Select(one => ExternalServers.IdOf(service, backend, one) == server.Id
                ? one with { State = change.To, RampEighths = change.RampEighths, StateSinceUnixMs = change.SinceUnixMs }
                : one)],
        })],
    };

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
        if (service.ForwardsEveryPort() || service.Ports.DistinctBy(port => port.Target).Count() > 1)
            throw Refuse.Invalid("backend-port", "backends", ported.Place(),
                "the service has several ports, which cannot all be forwarded to a single backend port",
                "leave the backend's port out, so that traffic goes to the service's target ports");
    }
}
