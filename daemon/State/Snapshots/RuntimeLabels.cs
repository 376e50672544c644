using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Labels of endpoints by which the daemon knows what a container runtime calls them.</summary>
public static class RuntimeLabels
{
    /// <summary>The Docker endpoint's id; empty while Docker has only asked for the address.</summary>
    public const string DockerEndpoint = PluginLabels.DockerEndpoint;

    /// <summary>The container's id, once Docker has told it.</summary>
    public const string DockerContainer = PluginLabels.DockerContainer;

    /// <summary>The container's id, as the runtime gave it to the CNI plugin or the netavark plugin.</summary>
    public const string CniContainer = "overlaynet.cni.container", NetavarkContainer = PluginLabels.NetavarkContainer;

    /// <summary>The container's id, once podman's API has confirmed that the container is podman's.</summary>
    public const string PodmanContainer = PluginLabels.PodmanContainer;

    /// <summary>On a network that was created through the Swarm plugin: its ID in the swarm.</summary>
    public const string SwarmNetwork = "overlaynet.docker.swarm";

    /// <summary>Whether a runtime moves the interface into the container and configures it there.</summary>
    public static bool IsConfiguredByRuntime(Endpoint endpoint) => endpoint.Labels.ContainsKey(DockerEndpoint);

    /// <summary>Whether the endpoint's names and services follow its container's settings.</summary>
    public static bool IsFollowed(Endpoint endpoint) => IsConfiguredByRuntime(endpoint) || endpoint.Labels.ContainsKey(PodmanContainer);

    /// <summary>Replaces an endpoint's labels, but keeps its groups and its link to its container unless they get a new value.</summary>
    public static IReadOnlyDictionary<string, string> Replace(IReadOnlyDictionary<string, string> before,
        IReadOnlyDictionary<string, string> wanted)
    {
        var kept = before.Where(label => !wanted.ContainsKey(label.Key) && label.Key
            is RuntimeStates.Label or DockerEndpoint or DockerContainer or CniContainer or NetavarkContainer or PodmanContainer
                or PluginLabels.NoDns or PolicyNames.GroupLabel or PolicyNames.RuntimeGroupsLabel).ToList();
        return kept.Count == 0 ? wanted : wanted.Concat(kept).ToDictionary();
    }
}
