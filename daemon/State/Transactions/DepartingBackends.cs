using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// Removing or draining a backend erases the evidence of what it was before. If the health summary has not recorded that yet, the same
/// transaction does. So whether a service is down or drained does not depend on when a manager last computed the summary.
/// </summary>
internal static class DepartingBackends
{
    public static void Record(Draft draft)
    {
        var snapshot = draft.Snapshot;
        foreach (var serviceId in ShrinkingServices(draft).Distinct().ToList())
        {
            var before = snapshot.HealthOf(HealthEntry.Service, serviceId);
            if (!snapshot.Services.TryGetValue(serviceId, out var service)
                || (before?.LastBackend is { } id && snapshot.FindBackend(id) is { } known && ServiceHealth.IsInService(known)))
                continue;
            // A container that ends before it has passed its first check is lost too.
            var last = ServiceHealth.LastBackend(snapshot, snapshot.BackendsOf(service).Own)
                ?? draft.Deleted(Kinds.Endpoint).SelectMany(snapshot.BackendsOf)
                    .FirstOrDefault(backend => backend.ServiceId == serviceId && !backend.IsDrained)?.Id;
            if (last == before?.LastBackend)
                continue;
            before ??= Assessment.Pending.ToRecord(HealthRecord.IdOf(HealthEntry.Service, serviceId), null, draft.NowUnixMs);
            draft.Put(before with { LastBackend = last });
        }
    }

    private static IEnumerable<string> ShrinkingServices(Draft draft)
    {
        var snapshot = draft.Snapshot;
        var removed = draft.Deleted(Kinds.Endpoint).SelectMany(endpoint => endpoint.Served());
        return removed.Concat(draft.Objects.SelectMany(stored => stored switch
        {
            Endpoint endpoint when snapshot.Endpoints.TryGetValue(endpoint.Id, out var old) =>
                ServicesLeft(snapshot.BackendsOf(old), snapshot.BackendsOf(endpoint)),
            Service service => ServicesLeft(snapshot.ExternalsOf(service.Id), ExternalServers.Of(service)),
            _ => [],
        }));
    }

    private static IEnumerable<string> ServicesLeft(IEnumerable<Backend> before, IEnumerable<Backend> after)
    {
        var remaining = after.ToLookup(backend => (backend.Id, backend.ServiceId));
        return before.Where(old => remaining[(old.Id, old.ServiceId)].FirstOrDefault() is not { } now
            || (ServiceHealth.IsInService(old) && !ServiceHealth.IsInService(now))).Select(old => old.ServiceId).OfType<string>();
    }
}
