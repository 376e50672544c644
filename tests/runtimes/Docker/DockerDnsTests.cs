using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;
using static OverlayNet.RuntimeTests.Docker.DockerDnsCluster;
using static OverlayNet.TestHarness.Runtimes.NameServers;

namespace OverlayNet.RuntimeTests.Docker;

/// <summary>With this machine's Docker.</summary>
public sealed class DockerDnsTests(DockerDnsCluster cluster) : DockerDnsScenarios(cluster), IClassFixture<DockerDnsCluster>;

/// <summary>Installations from before the redirect have the resolver's address in daemon.json.</summary>
public sealed class DockerDnsSettingTests
{
    [Fact]
    public void Queries_that_Docker_forwards_to_the_resolver_do_not_loop()
    {
        using var cluster = DockerCluster.With("--dns", "169.254.53.53");
        using var upstream = NameServer(cluster.Cluster.Outside, Cluster.OutsideAddress, PublicAnswer);
        var host = cluster.Hosts[0];
        cluster.CreateNetwork("old");
        var vip = (string)cluster.Manager.CliJson("service", "create", "--network", "old", "--port", "80", "web")["vip4"]!;
        host.Run("run", "-d", "--name", "client", "--network", "old", Images.Busybox, "sleep", "1d");
        using var client = new OneSocketClient(host.Sandbox("client"));

        Assert.Equal([vip, PublicAnswer, "rcode 3", "rcode 3"], ((string[])["web", "www.example", "nobody", "no.test"]).Select(client.Ask));
        Assert.DoesNotContain("nobody", upstream.End("TERM"), StringComparison.Ordinal);
    }
}
