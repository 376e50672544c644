using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>Derives an endpoint's names, services and weight from what Docker reports about its container. Pure.</summary>
internal static class ContainerPlan
{
    /// <returns>The change (null: none), and a setting that could not be applied (null: none).</returns>
    public static (EndpointUpdateRequest? Change, string? Problem) Plan(Snapshot snapshot, Endpoint endpoint, DockerContainer container,
        DockerContainerEndpoint docker)
    {
        DriverOptions options;
        try
        {
            // The endpoint's driver options override the container's labels.
            options = DriverOptions.From(endpoint.Labels, container.Config?.Labels ?? []);
        }
        catch (RegistryException e)
        {
            return (null, e.Message);
        }
        var network = snapshot.Networks[endpoint.NetworkId];
        var (services, missing) = ContainerNames.Services(snapshot, network, options.Service);
        var problem = missing is null ? null : $"network '{network.Name}' has no service '{missing}': create it with " +
            $"'overlaynet service create --network {network.Name} {missing}', and the container joins automatically";
        var unknown = problem is not null;
        IReadOnlyList<string> before = [.. endpoint.Served()];
        var names = new ContainerNames(snapshot, network, endpoint.NodeId, unknown ? before : services);
        var own = container.Name.TrimStart('/');
        var name = names.Rename(endpoint, options.Name ?? own);
        // Docker adds the container's short id to its aliases.
        var reported = (docker.Aliases ?? []).Where(
            alias => !container.Id.StartsWith(alias, StringComparison.Ordinal) || alias.Length != ContainerNames.ShortIdLength);
        var (aliases, reserved) = names.Aliases(name,
            [.. options.Aliases ?? [], .. reported.Append(own).Append(options.Name ?? own).SelectMany(ContainerNames.Spellings)],
            endpoint.Aliases);
        problem ??= reserved is null ? null : $"{reserved} (the label {DriverOptions.ServiceKey} adds a container to a service)";
        var labels = new Dictionary<string, string>(endpoint.Labels) { [RuntimeLabels.DockerContainer] = container.Id };
        if (container.HostConfig is { } host)
            labels[RedirectedContainer.UpstreamsLabel] =
                host.Dns is { Count: > 0 } ? RedirectedContainer.OwnUpstreams : RedirectedContainer.DefaultUpstreams;
        var change = new EndpointUpdateRequest
        {
            Name = name == endpoint.Name ? null : name,
            Aliases = aliases.SequenceEqual(endpoint.Aliases) ? null : aliases,
            // A service that is not there (yet) leaves the endpoint as it is.
            Service = unknown || services.SequenceEqual(before) ? null : string.Join(',', services),
            Weight = options.Weight is { } weight && weight != endpoint.Weight
                && endpoint.Labels.GetValueOrDefault(RuntimeLabels.DockerContainer) is null ? weight : null,
            Labels = labels.ToHashSet().SetEquals(endpoint.Labels) ? null : labels,
        };
        return (change == new EndpointUpdateRequest() ? null : change, problem);
    }
}
