using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Docker;

/// <summary>Two Docker hosts with live-restore, and two name servers outside: the nodes' upstream, and one for <c>--dns</c>.</summary>
public class DockerDnsCluster : DockerCluster
{
    public const string PrivateServer = "198.51.100.53";

    public DockerDnsCluster()
        : this(null)
    {
    }

    protected DockerDnsCluster(string? root)
        : base(root, ["--live-restore"])
    {
        Commands.Run("ip", "-n", Cluster.Outside, "address", "add", $"{PrivateServer}/32", "dev", "lo").Succeeded();
    }
}
