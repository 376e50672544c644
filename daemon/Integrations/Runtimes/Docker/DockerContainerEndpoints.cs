using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>Matches Docker's containers to endpoints by the ids of Docker's endpoints, or else by the container's id.</summary>
internal sealed class DockerContainerEndpoints(DockerEndpoints endpoints, LocalEndpoints local, SandboxPins pins) : IRuntimeEndpoints
{
    /// <summary>Until an endpoint has its namespace, only the network driver writes its labels.</summary>
    public IEnumerable<Endpoint> All => endpoints.All.Where(endpoint => endpoint.Netns.Length > 0).Concat(Attached);

    /// <summary>See <see cref="AttachedContainers"/>.</summary>
    private IEnumerable<Endpoint> Attached =>
        local.All.Where(endpoint => !RuntimeLabels.IsConfiguredByRuntime(endpoint) && ContainerOf(endpoint) is not null);

    public string? ContainerOf(Endpoint endpoint) => endpoint.Labels.GetValueOrDefault(RuntimeLabels.DockerContainer);

    public IEnumerable<ContainerEndpoint> Of(DockerContainer container) => (
        from docker in container.NetworkSettings?.Networks?.Values ?? Enumerable.Empty<DockerContainerEndpoint>()
        where docker.EndpointID.Length > 0
        let endpoint = endpoints.Find(docker.EndpointID)
        where endpoint is { Netns.Length: > 0 }
        select new ContainerEndpoint(endpoint, docker))
        .Concat(Attached.Where(endpoint => ContainerOf(endpoint) == container.Id)
            .Select(endpoint => new ContainerEndpoint(endpoint, null) { FollowsStateOnly = true }));

    public Task UpdateAsync(Endpoint endpoint, EndpointUpdateRequest change) => endpoints.UpdateAsync(endpoint, change);

    /// <summary>Pins a hidden namespace that did not exist when its container joined, and gives the endpoints its path.</summary>
    public async Task FollowNamespaceAsync(DockerContainer container)
    {
        if (container is not { State.Running: true, NetworkSettings.SandboxKey: ['/', ..] })
            return;
        foreach (var endpoint in Of(container).Select(one => one.Endpoint).Where(RuntimeLabels.IsConfiguredByRuntime))
        {
            if (pins.Expose(container) is var path && path != endpoint.Netns)
                await UpdateAsync(endpoint, new EndpointUpdateRequest { Netns = path });
        }
    }
}
