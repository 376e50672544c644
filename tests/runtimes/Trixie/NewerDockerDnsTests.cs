using OverlayNet.RuntimeTests.Docker;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Trixie;

public sealed class NewerDockerDnsCluster() : DockerDnsCluster(OtherRoot.Trixie);

/// <summary>DNS in the containers of a newer Docker. Optional, like <see cref="NewerDockerTests"/>.</summary>
[Trait("Category", "Soak")]
public sealed class NewerDockerDnsTests(NewerDockerDnsCluster cluster) : DockerDnsScenarios(cluster), IClassFixture<NewerDockerDnsCluster>
{
    private readonly DockerDnsCluster _cluster = cluster;

    [Fact]
    public void The_daemon_sees_that_Docker_would_ask_the_hosts_servers()
    {
        _cluster.CreateNetwork("plain");

        _cluster.Hosts[0].Run("run", "-d", "--name", "plain1", "--network", "plain", Images.Busybox, "sleep", "1d");

        Wait.Until("the endpoint has the label", () => _cluster.Manager.CliJson("endpoint", "ls", "--network", "plain").AsArray()
            .Any(endpoint => (string?)endpoint!["labels"]?["overlaynet.docker.dns"] == "host"));
    }
}
