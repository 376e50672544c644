using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// Keeps an import's ports, affinity and scheduler equal to those of its export. A setting that the user gave another value stays. Pure.
/// </summary>
internal static class ImportSettings
{
    private static string DefaultScheduler => ServiceOptions.Set.Defaults.Scheduler;

    public static bool IsHash(string scheduler) => scheduler is "sh" or "mh";

    /// <summary>A port as an export lists it.</summary>
    public static string SpecOf(ServicePort port) =>
        $"{(port.Name is null ? "" : $"{port.Name}=")}{port.Target}/{(port.Protocol == PortProtocol.Tcp ? "tcp" : "udp")}";

    /// <returns>The same object if it is no import, or is up to date.</returns>
    public static Service Follow(Service service, PeerExport? export)
    {
        if (service.Peering is not { Imported: true } peering)
            return service;
        // While the export is gone, the import keeps what it had.
        var next = export is null ? peering.Inherited : new(export.Ports, export.AffinitySeconds, export.Scheduler ?? DefaultScheduler);
        if (next is null)
            return service;
        var own = Own(service, peering.Inherited ?? next);
        var after = service with
        {
            Ports = own.Ports.Count > 0 || Lists(service, next.Ports) ? service.Ports : PortSpecs.Parse(next.Ports, service.PublishMode),
            AffinitySeconds = own.AffinitySeconds > 0 ? own.AffinitySeconds : next.AffinitySeconds,
            Scheduler = own.Scheduler != DefaultScheduler ? own.Scheduler : next.Scheduler,
        };
        // An own setting is known by its difference from the inherited one, so the export taking the same value must not hide it.
        next = new(own.Ports.Count > 0 && Lists(service, next.Ports) ? [] : next.Ports,
            own.AffinitySeconds == next.AffinitySeconds ? 0 : next.AffinitySeconds,
            own.Scheduler == next.Scheduler ? DefaultScheduler : next.Scheduler);
        return peering.Inherited is not { } known || known with { Ports = next.Ports } != next || !known.Ports.SequenceEqual(next.Ports)
            ? after with { Peering = peering with { Inherited = next } }
            : after == service ? service : after;
    }

    /// <summary>The service with defaults in place of what it has from its export.</summary>
    public static Service Own(Service service) => service.Peering?.Inherited is { } inherited ? Own(service, inherited) : service;

    /// <summary>The service's ports that the export lacks, or has under another number. An export without ports has all.</summary>
    public static List<ServicePort> MissingPorts(Service service, PeerExport export)
    {
        var exported = PortSpecs.Parse(export.Ports, default);
        return exported.Count == 0 ? [] : [.. service.Ports.Where(port => Find(exported, port) is null || IsMoved(exported, port))
            .DistinctBy(port => (port.Protocol, port.Target))];
    }

    /// <summary>Whether the export has none of the service's ports, or would answer one of them with another named port.</summary>
    public static bool IsUnusable(Service service, PeerExport export)
    {
        var exported = PortSpecs.Parse(export.Ports, default);
        return exported.Count > 0 && service.Ports.Count > 0 && (service.Ports.All(port => Find(exported, port) is null)
            || service.Ports.Any(port => Find(exported, port) is not null && IsMoved(exported, port)));
    }

    private static ServicePort? Find(IEnumerable<ServicePort> exported, ServicePort port) =>
        exported.FirstOrDefault(other => (other.Protocol, other.Target) == (port.Protocol, port.Target));

    private static bool IsMoved(IEnumerable<ServicePort> exported, ServicePort port) => port.Name is not null
        && exported.Any(other => (other.Protocol, other.Name) == (port.Protocol, port.Name) && other.Target != port.Target);

    private static Service Own(Service service, InheritedSettings inherited) => service with
    {
        Ports = Lists(service, inherited.Ports) ? [] : service.Ports,
        AffinitySeconds = service.AffinitySeconds == inherited.AffinitySeconds ? 0 : service.AffinitySeconds,
        Scheduler = service.Scheduler == inherited.Scheduler ? DefaultScheduler : service.Scheduler,
    };

    private static bool Lists(Service service, IReadOnlyList<string> ports) =>
        service.Ports.All(port => port.Published == 0) && service.Ports.Select(SpecOf).SequenceEqual(ports);
}
