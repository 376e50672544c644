using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Consul;

/// <summary>The requests that change one of a container's services, be it the first or a further one. Pure.</summary>
internal static class BackendUpdates
{
    /// <summary>Also joins the service.</summary>
    /// <param name="change">Its labels replace those of the registration.</param>
    public static EndpointUpdateRequest Change(Endpoint container, FurtherServiceRequest change) =>
        (container.ServiceId ?? change.Service) != change.Service ? new() { Further = change } : new()
        {
            Service = container.ServiceId is null ? change.Service : null,
            Labels = change.Labels is null ? null : OtherLabels(container).Concat(change.Labels).ToDictionary(),
            Health = change.Health,
            State = change.State,
            Weight = change.Weight,
        };

    public static EndpointUpdateRequest Leave(Backend backend)
    {
        var labels = backend.Id == backend.Endpoint.Id ? OtherLabels(backend.Endpoint) : null;
        EndpointState? state = backend.StoredState == EndpointState.Draining ? null : EndpointState.Healthy;
        // Managers of release 6af670d know no further services.
        return backend.Endpoint.Served().Count() == 1 ? new() { Service = "", Labels = labels, State = state }
            : new() { Further = new FurtherServiceRequest { Service = backend.ServiceId!, Leave = true }, Labels = labels };
    }

    public static EndpointState AfterMaintenance(Snapshot snapshot, Backend backend) =>
        HealthTargets.CheckOf(snapshot, backend) is null ? EndpointState.Healthy : EndpointState.Starting;

    public static Dictionary<string, string> RegistrationLabels(Backend backend) =>
        backend.Labels.Where(label => Backend.IsRegistrationLabel(label.Key)).ToDictionary();

    private static Dictionary<string, string> OtherLabels(Endpoint container) =>
        container.Labels.Where(label => !Backend.IsRegistrationLabel(label.Key)).ToDictionary();
}
