using OverlayNet.ClusterTests.Harness;
using OverlayNet.RuntimeTests.Harness;

namespace OverlayNet.RuntimeTests.Docker;

/// <summary>Two Docker hosts with live-restore, and two name servers outside: the nodes' upstream, and one for <c>--dns</c>.</summary>
public class DockerDnsCluster : DockerCluster
{
    public const string PrivateServer = "198.51.100.53", PublicAnswer = "203.0.113.1", PrivateAnswer = "203.0.113.2";

    public DockerDnsCluster()
        : this(null)
    {
    }

    protected DockerDnsCluster(string? root)
        : base(root, ["--live-restore"])
    {
        Commands.Run("ip", "-n", Cluster.Outside, "address", "add", $"{PrivateServer}/32", "dev", "lo").Succeeded();
    }

    /// <summary>A server that gives one address for all names under <c>example</c>, knows no others, and logs every query.</summary>
    public static BackgroundProcess NameServer(string netns, string address, string answer) => BackgroundProcess.InHost(
        "ip", "netns", "exec", netns, "sh", "-c",
        $"exec {Programs.Require("dnsmasq", "dnsmasq-base")} --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --bind-interfaces " +
            $"--listen-address={address} --address=/example/{answer} --local=/example/ --local=/#/ --log-queries 2>&1").Says("started");
}
