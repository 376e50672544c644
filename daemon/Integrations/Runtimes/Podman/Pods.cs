using System.Collections.Concurrent;
using OverlayNet.Daemon.Runtimes.Docker;

namespace OverlayNet.Daemon.Runtimes.Podman;

/// <summary>A pod's endpoints belong to its infra container. This adds the labels and the state of the pod's other containers.</summary>
internal sealed class Pods(DockerApi api)
{
    private const string SharedNetwork = "container:";
    private const int MaxOwners = 4096;

    // A cache, by container id: the container whose network namespace it uses; null: its own.
    private readonly ConcurrentDictionary<string, string?> _owners = new();
    private readonly InitContainers _init = new(api);

    /// <summary>The container whose network namespace a container uses; null: its own, or it is gone.</summary>
    public async Task<string?> OwnerAsync(string id, CancellationToken cancellation)
    {
        if (_owners.TryGetValue(id, out var known))
            return known;
        if (_owners.Count >= MaxOwners)
            _owners.Clear();
        var mode = (await api.ContainerAsync(id, cancellation))?.HostConfig?.NetworkMode;
        return _owners[id] = mode?.StartsWith(SharedNetwork, StringComparison.Ordinal) == true ? mode[SharedNetwork.Length..] : null;
    }

    /// <returns>Null: no container has this id.</returns>
    public async Task<DockerContainer?> InspectAsync(string id, CancellationToken cancellation)
    {
        var container = await api.ContainerAsync(id, cancellation);
        if (container is null || await api.PodOfInfraAsync(id, cancellation) is not { } pod)
            return container;
        var members = new List<DockerContainer>();
        foreach (var entry in await api.AllContainersAsync(cancellation))
        {
            if (await OwnerAsync(entry.Id, cancellation) == id && await api.ContainerAsync(entry.Id, cancellation) is { } member)
                members.Add(member);
        }
        var labels = Labels(container, members.FindAll(Counts));
        return container with
        {
            PodMembers = (await _init.ExcludeAsync(pod, members, cancellation)).FindAll(Counts),
            Config = (container.Config ?? new()) with { Labels = labels },
        };
    }

    /// <summary>
    /// The pod is in the services and groups, and has the aliases, of all its containers. Of other labels the first by name counts.
    /// </summary>
    private static Dictionary<string, string> Labels(DockerContainer infra, List<DockerContainer> members) =>
        members.OrderBy(member => member.Name, StringComparer.Ordinal).Prepend(infra).SelectMany(one => one.Config?.Labels ?? [])
            .GroupBy(label => label.Key, label => label.Value).ToDictionary(label => label.Key,
                label => label.Key is DriverOptions.ServiceKey or DriverOptions.AliasKey or Contracts.PolicyNames.GroupLabel
                    ? string.Join(',', label.Distinct()) : label.First());

    /// <summary>A container that has ended may have been a job. It was the server if it has a check or a service.</summary>
    private static bool Counts(DockerContainer member) => member.State is { Running: true } or { Paused: true } or { Status: "stopping" }
        || member.Config?.Healthcheck?.Test is [not "NONE", ..] || member.Config?.Labels?.ContainsKey(DriverOptions.ServiceKey) == true;
}
