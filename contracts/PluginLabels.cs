namespace OverlayNet.Contracts;

/// <summary>Endpoint labels that the netavark plugin sets and the daemon reads.</summary>
public static class PluginLabels
{
    /// <summary>On an endpoint: the ID of its Docker container.</summary>
    public const string DockerContainer = "overlaynet.docker.container";

    /// <summary>The ID of Docker's endpoint, and that of podman's container.</summary>
    public const string DockerEndpoint = "overlaynet.docker.endpoint", PodmanContainer = "overlaynet.podman.container";

    /// <summary>The container's id.</summary>
    public const string NetavarkContainer = "overlaynet.netavark.container";

    /// <summary>Present if the container was not given the network's name servers (<c>-o dns=false</c>).</summary>
    public const string NoDns = "overlaynet.netavark.no-dns";

    /// <summary>Labels of a network with its name in Docker, or in an imported file, which may have underscores or capitals.</summary>
    public const string DockerName = "overlaynet.docker.name", ImportedFrom = "overlaynet.imported-from";
}
