using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using static OverlayNet.Contracts.RegisteredCheck;

namespace OverlayNet.Daemon.Consul;

/// <summary>Shows what OverlayNet knows about an instance as checks in Consul. Pure.</summary>
internal static class BackendChecks
{
    private const string OwnPrefix = "_overlaynet:";

    /// <summary>The registry has one state for a backend, which all of its checks share.</summary>
    public static IEnumerable<RegisteredCheck> Of(ConsulInstance instance, string name)
    {
        var (service, backend, _, forced) = instance;
        var state = State(backend, ConsulEntries.IdOf(backend), name, service, forced);
        return backend.Checks.Count == 0 || IsInMaintenance(backend) ? [state] : backend.Checks.Select((check, i) => state with
        {
            Id = check.Id ?? (backend.Checks.Count == 1 ? state.Id : $"{state.Id}:{Names.Text(i + 1)}"),
            Name = check.Name ?? state.Name,
            Type = TypeOf(check.Check),
        });
    }

    /// <summary>The registered checks, and one more if something else keeps traffic from the instance.</summary>
    /// <param name="backend">Null: the container, if it is one, is behind no VIP.</param>
    public static IEnumerable<RegisteredCheck> Of(Snapshot snapshot, Registration one, Node node, Endpoint? container, Backend? backend)
    {
        var own = new RegisteredCheck(OwnPrefix + one.ServiceId, "OverlayNet status", "", Critical);
        if (node.State != NodeState.Ready && backend is null)
            return [.. one.Checks, own with { Output = "the node's daemon sends no heartbeats, so nothing checks this instance" }];
        if (container is null)
            return one.Checks;
        var subject = backend ?? new Backend(container, node);
        var state = State(subject, one.ServiceId, one.Name, snapshot.Services.GetValueOrDefault(backend?.ServiceId ?? ""), forced: false);
        if (IsInMaintenance(subject) && (backend is not null || subject.StoredState == EndpointState.Draining))
            return one.Checks.UnionBy([state], check => check.Id);
        if (backend is not null && one.Checks.Count == 0 && !BackendPlan.FollowsChecks(backend))
            return [state with { Id = $"service:{one.ServiceId}" }];
        // While its node runs the checks, a backend's state only follows them, a little later.
        return subject.Runtime != RuntimeState.Running || (node.State != NodeState.Ready && !subject.IsPassing)
            ? [.. one.Checks, own with { Output = state.Output }]
            : one.Checks;
    }

    private static RegisteredCheck State(Backend backend, string id, string name, Service? service, bool forced)
    {
        var (status, output) = backend.State switch
        {
            _ when forced => (Passing, "too few backends pass their health checks, so all backends get traffic (panic mode)"),
            _ when backend.Runtime.Explain() is { } reason => (Critical, reason),
            EndpointState.Healthy => (Passing, "healthy"),
            EndpointState.Recovering => (Passing, "recovering: the backend's share of traffic is increasing (slow start)"),
            EndpointState.Draining => (Critical, "draining: the backend gets no new connections"),
            EndpointState.Maintenance => (Critical, "in maintenance"),
            EndpointState.Starting => (Critical, "starting: the backend has not passed its health check yet"),
            EndpointState.Unreachable => (Critical, "unreachable"),
            _ => (Critical, "the backend is failing its health check"),
        };
        var type = TypeOf(backend.OwnCheck ?? service?.Health);
        return IsInMaintenance(backend)
            ? new(RegistrationEdit.ServiceMaintenance + id, "Service Maintenance Mode", type, status, "", output)
            : new(ConsulEntries.CheckIdOf(backend), backend.Labels.GetValueOrDefault(ConsulLabels.CheckName, $"Service '{name}' check"),
                type, status, backend.Labels.GetValueOrDefault(ConsulLabels.CheckNotes, ""), output);
    }

    private static bool IsInMaintenance(Backend backend) => backend.StoredState is EndpointState.Draining or EndpointState.Maintenance;

    private static string TypeOf(HealthCheck? check) => check?.Kind.ToString().ToLowerInvariant() ?? "";
}
