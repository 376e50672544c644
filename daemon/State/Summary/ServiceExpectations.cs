using OverlayNet.Contracts;
using static OverlayNet.Daemon.Registry.Assessment;

namespace OverlayNet.Daemon.Registry;

/// <summary>Compares a service's containers with what should run: how many, where, and for how long. Pure.</summary>
internal static class ServiceExpectations
{
    private const int MaxTooFewMs = 60_000;

    /// <param name="found">By the backends that exist.</param>
    public static Assessment Add(Assessment found, Snapshot snapshot, ServiceBackends backends, LiveNodes live, long now)
    {
        var service = backends.Service;
        if (found.State == HealthState.Down && backends.All.Count == 0 && service is { Replicas: 0, Ports.Count: 0 }
            && live.HasFinishedJob(service))
            found = Idle("its job has finished");
        // An operator who drains a backend knows that it is missing.
        var count = backends.Own.All.Count(backend => !backend.IsMisplaced && (backend.IsPassing || backend.IsDrained));
        found = found with
        {
            TooFewSinceUnixMs = count >= service.Replicas ? null
                : snapshot.HealthOf(HealthEntry.Service, service.Id)?.TooFewSinceUnixMs ?? now,
        };
        if (found.State is HealthState.Ok or HealthState.Degraded && now - found.TooFewSinceUnixMs > MaxTooFewMs)
            found = With(found, $"it has {count} of {service.Replicas} replicas", DoctorChecks.ServiceReplicas);
        var restarting =
            List(live.RestartingIn(service).Select(one => $"{one.Name} on {snapshot.Nodes.GetValueOrDefault(one.NodeId)?.Name}"));
        if (restarting.Length > 0)
            found = With(found, $"containers keep restarting: {restarting}", DoctorChecks.ServiceRestarting);
        var misplaced = List(backends.All.Where(backend => backend.IsMisplaced).Select(backend => $"{backend.Name} on {backend.NodeName}"));
        if (misplaced.Length == 0)
            return found;
        found = With(found, $"it may run only on {List(service.Nodes!)}, so these containers get no traffic: {misplaced}",
            DoctorChecks.ServicePlacement);
        return backends.Eligible.Any() ? found : found with { State = HealthState.Down };
    }

    private static Assessment With(Assessment found, string reason, DoctorCheck check) => found with
    {
        State = found.State == HealthState.Down ? HealthState.Down : HealthState.Degraded,
        Reason = found.State >= HealthState.Degraded ? $"{found.Reason}; {reason}" : reason,
        Check = found.State == HealthState.Down && check != DoctorChecks.ServicePlacement ? found.Check : check.Id,
        IsIdle = false,
    };
}
