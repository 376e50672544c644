using System.Collections.Concurrent;
using System.Text.RegularExpressions;
using OverlayNet.Daemon.Runtimes.Docker;

namespace OverlayNet.Daemon.Runtimes.Podman;

/// <summary>A pod's endpoints belong to its infra container. This adds the labels and the state of the pod's other containers.</summary>
internal sealed partial class Pods(DockerApi api)
{
    private const string SharedNetwork = "container:";
    private const int MaxOwners = 4096;

    // A cache, by container id: the container whose network namespace it uses; null: its own.
    private readonly ConcurrentDictionary<string, string?> _owners = new();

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
        if (container is null || !InfraName().IsMatch(container.Name))
            return container;
        var members = new List<DockerContainer>();
        var all = await api.AllContainersAsync(cancellation);
        foreach (var entry in all.Where(entry => entry.State is "running" or "paused" or "stopping"))
        {
            if (await OwnerAsync(entry.Id, cancellation) == id && await api.ContainerAsync(entry.Id, cancellation) is { } member)
                members.Add(member);
        }
        return container with { PodMembers = members, Config = (container.Config ?? new()) with { Labels = Labels(container, members) } };
    }

    /// <summary>The pod is in the services, and has the aliases, of all its containers. Of other labels the first by name counts.</summary>
    private static Dictionary<string, string> Labels(DockerContainer infra, List<DockerContainer> members) =>
        members.OrderBy(member => member.Name, StringComparer.Ordinal).Prepend(infra).SelectMany(one => one.Config?.Labels ?? [])
            .GroupBy(label => label.Key, label => label.Value).ToDictionary(label => label.Key,
                label => label.Key is DriverOptions.ServiceKey or DriverOptions.AliasKey
                    ? string.Join(',', label.Distinct()) : label.First());

    // The API that podman shares with Docker has no other sign of an infra container than its default name.
    [GeneratedRegex("^/?[0-9a-f]{12}-infra$")]
    private static partial Regex InfraName();
}
