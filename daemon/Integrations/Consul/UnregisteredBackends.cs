using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Consul;

/// <summary>
/// The agent's routes for containers that are backends without a <see cref="Registration"/>: those that joined their service by other
/// means, and those that an earlier release registered, with labels and one check.
/// </summary>
internal sealed class UnregisteredBackends(IConsulNode agent, CancellationToken cancel)
{
    private static readonly TimeSpan ApplyTimeout = TimeSpan.FromSeconds(15);

    private IEnumerable<Backend> All => agent.Cluster.Current.BackendsOn(agent.Cluster.NodeId).Where(one => one.ServiceId is not null);

    public Backend? Find(string id) => All.FirstOrDefault(backend => ConsulEntries.IdOf(backend) == id);

    public Backend Require(string id) => Find(id) ?? throw ConsulException.UnknownService(id);

    public Backend RequireCheck(string id) => All.FirstOrDefault(one => !BackendPlan.FollowsChecks(one)
        && (id == ConsulEntries.CheckIdOf(one) || id == $"service:{ConsulEntries.IdOf(one)}"
            || id == $"service:{ConsulEntries.IdOf(one)}:1"))
        ?? throw new ConsulException(StatusCodes.Status404NotFound,
            $"Unknown check ID \"{id}\". Ensure that the check ID is passed, not the check name.");

    /// <summary>The registration that describes a backend as it is.</summary>
    public Registration ToRegistration(Backend backend)
    {
        var (service, id) = (agent.Cluster.Current.Services[backend.ServiceId!], ConsulEntries.IdOf(backend));
        return new Registration
        {
            Id = Registration.IdOf(backend.Endpoint.NodeId, id),
            NodeId = backend.Endpoint.NodeId,
            ServiceId = id,
            Name = service.Name,
            Address = backend.Address!.ToString(),
            Port = service.Ports.FirstOrDefault()?.Target ?? 0,
            EndpointId = backend.Endpoint.Id,
            Tags = ConsulLabels.ReadTags(backend.Labels.GetValueOrDefault(ConsulLabels.Tags)),
            Meta = backend.Labels.Where(label => label.Key.StartsWith(ConsulLabels.Meta, StringComparison.Ordinal))
                .ToDictionary(label => label.Key[ConsulLabels.Meta.Length..], label => label.Value),
        };
    }

    public Task DeregisterAsync(Backend backend) => UpdateAsync(backend, BackendUpdates.Leave(backend));

    public Task SetMaintenanceAsync(Backend backend, bool enable) => enable == (backend.State == EndpointState.Maintenance)
        ? Task.CompletedTask
        : UpdateAsync(backend, BackendUpdates.Change(backend.Endpoint, new FurtherServiceRequest
        {
            Service = backend.ServiceId!,
            State = enable ? EndpointState.Maintenance : BackendUpdates.AfterMaintenance(agent.Cluster.Current, backend),
        }));

    /// <summary>The service's check, if it has one, applies from then on.</summary>
    public Task RemoveCheckAsync(Backend backend) => UpdateAsync(backend, BackendUpdates.Change(backend.Endpoint, new FurtherServiceRequest
    {
        Service = backend.ServiceId!,
        Health = ["none"],
        Labels = BackendUpdates.RegistrationLabels(backend)
            .Where(label => !label.Key.StartsWith(ConsulLabels.Check, StringComparison.Ordinal)).ToDictionary(),
    }));

    public async Task ReportAsync(Backend backend, string status, string? output)
    {
        // A backend's check starts once the node has applied the cluster state, which a heartbeat after a restart can precede.
        await agent.ApplyThroughAsync(agent.Cluster.Committed.Revision).WaitAsync(ApplyTimeout, cancel);
        agent.Health.Say(backend.Id, new CheckWord
        {
            Status = status switch { RegisteredCheck.Passing => "pass", RegisteredCheck.Warning => "warn", _ => "fail" },
            Note = output,
        });
    }

    private async Task UpdateAsync(Backend backend, EndpointUpdateRequest request)
    {
        var (_, revision) = await agent.Registry.UpdateEndpointAsync(backend.Endpoint.Id, request, cancel);
        await agent.Cluster.WaitForAsync(revision, cancel).WaitAsync(ApplyTimeout, cancel);
        await agent.ApplyThroughAsync(revision).WaitAsync(ApplyTimeout, cancel);
    }
}
