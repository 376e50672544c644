using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>How the containers of one runtime map to this node's endpoints.</summary>
internal interface IRuntimeEndpoints
{
    /// <summary>The endpoints that may belong to the runtime's containers and that have a namespace.</summary>
    IEnumerable<Endpoint> All { get; }

    /// <summary>The id of the endpoint's container; null: not known before the container is inspected.</summary>
    string? ContainerOf(Endpoint endpoint);

    /// <summary>Those of <see cref="All"/> that belong to a container.</summary>
    IEnumerable<ContainerEndpoint> Of(DockerContainer container);

    /// <exception cref="Registry.RegistryException">The change was refused.</exception>
    Task UpdateAsync(Endpoint endpoint, EndpointUpdateRequest change);
}
