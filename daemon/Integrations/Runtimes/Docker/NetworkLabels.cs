using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>What the labels of an overlay network record about the Docker network that created it. Pure.</summary>
internal static class NetworkLabels
{
    /// <summary>The id of the Docker network.</summary>
    public const string CreatedBy = "overlaynet.docker.network";

    /// <summary>The id of the node. Earlier releases did not set it.</summary>
    public const string CreatedOn = "overlaynet.docker.node";

    /// <summary>The name in Docker, which may have characters that an overlay network's name cannot.</summary>
    public const string DockerName = PluginLabels.DockerName;

    public const string ProvisionalPrefix = "docker-";
    private const string ComposePrefix = "com.docker.compose.";

    /// <summary>The name of a network whose name Docker has not reported yet.</summary>
    public static string ProvisionalName(string dockerId) => $"{ProvisionalPrefix}{dockerId[..Math.Min(12, dockerId.Length)]}";

    public static bool IsUnnamed(Network network) =>
        network.Labels.GetValueOrDefault(CreatedBy) is { } dockerId && network.Name == ProvisionalName(dockerId);

    /// <summary>Whether removing a Docker network on a node is a request to remove the overlay network too.</summary>
    public static bool IsOwnedBy(Network network, string dockerId, string nodeId) =>
        network.Labels.GetValueOrDefault(CreatedBy) == dockerId || network.Labels.GetValueOrDefault(CreatedOn) == nodeId;

    /// <summary>The network's name in every Docker: as its creator spelled it, unless the network was renamed since.</summary>
    public static string NameInDocker(Network network) =>
        network.Labels.GetValueOrDefault(DockerName) is { } name && ContainerNames.Label(name) == network.Name ? name : network.Name;

    /// <summary>Compose uses an existing network for one that its file declares only if the network has these labels.</summary>
    public static IEnumerable<KeyValuePair<string, string>> OfCompose(IReadOnlyDictionary<string, string>? labels) =>
        labels?.Where(label => label.Key.StartsWith(ComposePrefix, StringComparison.Ordinal)) ?? [];

    /// <summary>Takes over the name and the Compose labels, which Docker does not tell a driver. Null: nothing is left to do.</summary>
    public static NetworkUpdateRequest? Completion(Network network, DockerNetwork creator)
    {
        if (network.Labels.GetValueOrDefault(CreatedBy) != creator.Id)
            return null;
        var request = new NetworkUpdateRequest
        {
            Name = IsUnnamed(network) ? ContainerNames.Label(creator.Name) : null,
            Labels = network.Labels.ContainsKey(CreatedOn) && !network.Labels.ContainsKey(DockerName)
                ? new(OfCompose(creator.Labels).UnionBy(network.Labels, label => label.Key)) { [DockerName] = creator.Name }
                : null,
        };
        return request is { Name: null, Labels: null } ? null : request;
    }
}
