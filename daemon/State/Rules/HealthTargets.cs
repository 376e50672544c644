using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Which endpoints are checked, where, and how often while they start. Pure.</summary>
public static class HealthTargets
{
    /// <summary>A backend's own check, or else its service's; null: none. Peers check their backends themselves.</summary>
    public static HealthCheck? CheckOf(Snapshot snapshot, Backend backend) =>
        backend is { Remote: null, ServiceId: { } id } ? backend.OwnCheck ?? snapshot.Services.GetValueOrDefault(id)?.Health : null;

    public static bool NeedsPort(CheckKind kind) => kind is not (CheckKind.Exec or CheckKind.Ttl);

    /// <summary>The port a check goes to; 0: there is none.</summary>
    public static int PortOf(Service? service, HealthCheck check)
    {
        if (check.Port != 0 || service is null)
            return check.Port;
        var protocol = check.Kind == CheckKind.Udp ? PortProtocol.Udp : PortProtocol.Tcp;
        return service.Ports.FirstOrDefault(port => port.Protocol == protocol)?.Target ?? 0;
    }

    /// <summary>
    /// Whether the endpoint's kernel answers at all, for endpoints whose service asks for no check: a connection to a port of
    /// the service, or else to the discard port, is accepted or refused.
    /// </summary>
    public static HealthCheck Reach(Service? service) => new()
    {
        Kind = CheckKind.Tcp,
        Port = service?.Ports.FirstOrDefault(port => port.Protocol == PortProtocol.Tcp)?.Target ?? 9,
        IntervalMs = 1000,
    };

    public static void RequirePort(Service service)
    {
        if (service.Health is { } check && NeedsPort(check.Kind)
            && PortOf(service, check) == 0 && service.Backends.All(backend => backend.Port == 0))
            throw Refuse.Invalid("health-without-port", "health", HealthSpecs.Describe(check),
                "the health check names no port, and the service has no port with the check's protocol",
                "add a port to the check, as in tcp:5432 or http:8080/path, or give the service a --port");
    }

    /// <summary>The services whose backends are ejected when clients' connections to them fail.</summary>
    public static IEnumerable<Service> EjectingServices(Snapshot snapshot) =>
        snapshot.WatchedServices.Where(service => service.Health is { EjectPercent: > 0 });
}
