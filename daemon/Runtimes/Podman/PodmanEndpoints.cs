using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Runtimes.Docker;

namespace OverlayNet.Daemon.Runtimes.Podman;

/// <summary>Matches podman's containers to endpoints by the container id that the CNI plugin or the netavark plugin recorded.</summary>
internal sealed class PodmanEndpoints(LocalEndpoints endpoints) : IRuntimeEndpoints
{
    public IEnumerable<Endpoint> All => endpoints.All.Where(endpoint => ContainerOf(endpoint) is not null);

    public string? ContainerOf(Endpoint endpoint) =>
        endpoint.Labels.GetValueOrDefault(RuntimeLabels.NetavarkContainer) ?? endpoint.Labels.GetValueOrDefault(RuntimeLabels.CniContainer);

    public IEnumerable<ContainerEndpoint> Of(DockerContainer container) =>
        All.Where(endpoint => ContainerOf(endpoint) == container.Id).Select(endpoint => new ContainerEndpoint(endpoint, null));

    public Task UpdateAsync(Endpoint endpoint, EndpointUpdateRequest change) => endpoints.UpdateAsync(endpoint, change);
}
