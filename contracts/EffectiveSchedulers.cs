using OverlayNet.Vip.Balancers;

namespace OverlayNet.Contracts;

/// <summary>Names the scheduler that balances each kind of a service's clients. Only IPVS counts connections. Pure.</summary>
public static class EffectiveSchedulers
{
    /// <summary>Whether <see cref="Describe"/> may say more than the service's own scheduler.</summary>
    public static bool MayDiffer(Service service) => PathSelection.CountsConnections(service.Scheduler) || service.AffinitySeconds > 0;

    /// <summary>The service's scheduler and where another is in effect, as in <c>wlc (wrr for hosts, published ports)</c>.</summary>
    /// <param name="withoutIpvs">The nodes that have no IPVS; null: none has it.</param>
    public static string Describe(Service service, bool isBehindFloatingVip, IReadOnlyCollection<string>? withoutIpvs)
    {
        var byWeight = PathSelection.CountsConnections(service.Scheduler) ? "wrr" : service.Scheduler;
        var fromOutside = service.AffinitySeconds > 0 ? "mh" : byWeight;
        var paths = new List<(string Clients, string Scheduler)>();
        if (service.EndpointMode == EndpointMode.Vip)
        {
            var usesIpvs = withoutIpvs is not null && service.Backends.Count == 0 && service.Peering is not { Remotes.Count: > 0 };
            paths.Add(("containers", usesIpvs ? service.Scheduler : byWeight));
            if (usesIpvs && withoutIpvs!.Count > 0)
                paths.Add(($"containers on {string.Join(" and ", withoutIpvs)}", byWeight));
            paths.Add(("hosts", byWeight));
        }
        if (service.Ports.Any(port => port.Published > 0))
            paths.Add(("published ports", fromOutside));
        if (isBehindFloatingVip)
            paths.Add(("floating VIPs", fromOutside));
        var others = paths.Where(path => path.Scheduler != service.Scheduler).GroupBy(path => path.Scheduler, path => path.Clients)
            .Select(same => $"{same.Key} for {(same.Count() == paths.Count ? "all clients" : string.Join(", ", same))}").ToList();
        return others.Count == 0 ? service.Scheduler : $"{service.Scheduler} ({string.Join("; ", others)})";
    }
}
