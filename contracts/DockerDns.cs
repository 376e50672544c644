using System.Net;

namespace OverlayNet.Contracts;

/// <summary>What the daemon and the CLI know about the redirect of a Docker container's DNS queries.</summary>
public static class DockerDns
{
    /// <summary>The name of the redirect's nftables tables, in the container's namespace and in the network's.</summary>
    public const string Table = "overlaynet-dns";

    /// <summary>Where Docker's embedded resolver listens in a container.</summary>
    public static IPAddress Resolver { get; } = IPAddress.Parse("127.0.0.11");
}
