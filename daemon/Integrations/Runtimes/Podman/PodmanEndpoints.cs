using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Runtimes.Docker;

namespace OverlayNet.Daemon.Runtimes.Podman;

/// <summary>Matches podman's containers to endpoints by the container id that a plugin or <see cref="AttachedContainers"/> recorded.</summary>
internal sealed class PodmanEndpoints(LocalEndpoints endpoints) : IRuntimeEndpoints
{
    public IEnumerable<Endpoint> All => endpoints.All.Where(endpoint => ContainerOf(endpoint) is not null);

    public string? ContainerOf(Endpoint endpoint) =>
        PluginsContainerOf(endpoint) ?? endpoint.Labels.GetValueOrDefault(RuntimeLabels.PodmanContainer);

    public IEnumerable<ContainerEndpoint> Of(DockerContainer container) => All.Where(endpoint => ContainerOf(endpoint) == container.Id)
        .Select(endpoint => new ContainerEndpoint(endpoint, null) { FollowsStateOnly = PluginsContainerOf(endpoint) is null });

    public Task UpdateAsync(Endpoint endpoint, EndpointUpdateRequest change) => endpoints.UpdateAsync(endpoint, change);

    private static string? PluginsContainerOf(Endpoint endpoint) =>
        endpoint.Labels.GetValueOrDefault(RuntimeLabels.NetavarkContainer) ?? endpoint.Labels.GetValueOrDefault(RuntimeLabels.CniContainer);
}
