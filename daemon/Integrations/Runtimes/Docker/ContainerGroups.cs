using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <param name="Groups">As in <see cref="PolicyNames.RuntimeGroupsLabel"/>.</param>
/// <param name="OtherNetwork">As in <see cref="EgressRule.OtherRouteLabel"/>.</param>
internal sealed record JoiningContainer(string Groups, string? OtherNetwork);

/// <summary>The groups that a container's labels give it under a network policy.</summary>
internal sealed class ContainerGroups(DockerApi docker)
{
    private static readonly TimeSpan Timeout = TimeSpan.FromMilliseconds(500);

    /// <summary>The services that it names, whether or not it serves them; its own groups; and Compose's <c>PROJECT.SERVICE</c>.</summary>
    /// <returns>As in <see cref="PolicyNames.RuntimeGroupsLabel"/>; empty: none.</returns>
    public static string Of(IReadOnlyDictionary<string, string>? labels)
    {
        labels ??= NoLabels.Instance;
        var compose = labels.TryGetValue(ComposeLabels.Project, out var project)
            && labels.TryGetValue(ComposeLabels.Service, out var service)
            ? $"{project}.{service}" : null;
        string?[] lists = [labels.GetValueOrDefault(DriverOptions.ServiceKey), labels.GetValueOrDefault(PolicyNames.GroupLabel), compose];
        return string.Join(',', lists.SelectMany(PolicyNames.Split).Where(PolicyNames.IsGroup).Distinct());
    }

    /// <summary>
    /// Asks Docker about a container that is joining a network, so that its first packet is judged by its groups. Docker holds the
    /// container's lock meanwhile, which inspecting it would need, and listing does not.
    /// </summary>
    /// <returns>Null: Docker does not say. The container is then pending until it has been inspected.</returns>
    /// <param name="isOverlay">By the ID of one of Docker's networks; null: the container's other networks do not matter.</param>
    public async Task<JoiningContainer?> AskAsync(string dockerNetworkId, string dockerEndpointId, Func<string, bool>? isOverlay)
    {
        using var timeout = new CancellationTokenSource(Timeout);
        try
        {
            if (!docker.Exists || (await docker.MembersAsync(dockerNetworkId, timeout.Token))
                .FirstOrDefault(member => member.EndpointID == dockerEndpointId)?.Name is not { Length: > 0 } name)
                return null;
            var entries = await docker.ContainersNamedAsync(name, timeout.Token);
            if (entries.Find(entry => entry.Names?.Contains($"/{name}") == true) is not { } found)
                return null;
            // A running container's list does not have the network that it is joining yet.
            var other = isOverlay is null || found.NetworkSettings?.Networks is not { } joined ? null
                : (await docker.NetworksAsync(timeout.Token))
                    .Find(network => joined.ContainsKey(network.Name) && !network.Internal && !isOverlay(network.Id));
            return new(Of(found.Labels) is { Length: > 0 } groups ? groups : PolicyNames.GroupFor(Agent.ContainerNames.Label(name) ?? name),
                other is null ? null : $"Docker's network {other.Name}");
        }
        catch (Exception e) when (e is DockerException or OperationCanceledException)
        {
            // dockerd serves its API only after it has started the containers that have a restart policy.
            return null;
        }
    }
}
