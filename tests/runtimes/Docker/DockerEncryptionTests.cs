using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Docker;

public sealed class DockerEncryptionTests(DockerCluster cluster) : IClassFixture<DockerCluster>
{
    [Fact]
    public void Swarms_option_makes_a_network_that_goes_through_the_tunnel()
    {
        foreach (var node in cluster.Cluster.Nodes)
        {
            node.Stop();
            node.Configure("tunnel.userspace: true");
            node.Start();
        }
        Wait.Until("every node has its key",
            () => cluster.Manager.Get("/v1/nodes").AsArray().All(node => node!["tunnel"] is not null));
        var (one, two) = (cluster.Hosts[0], cluster.Hosts[1]);

        one.Run("network", "create", "-d", "overlaynet", "--ipam-driver", "overlaynet", "-o", "encrypted", "secret");

        Wait.Until("the network in the other Docker", () => two.TryRun("network", "inspect", "secret").Code == 0);
        foreach (var host in cluster.Hosts)
            host.Run("run", "-d", "--name", $"on-{host.Node.Name}", "--network", "secret", Images.Busybox, "sleep", "1d");
        var address = two.Address("on-node2", "secret");
        Wait.Until("a large echo", () => one.Exec("on-node1", "ping", "-c", "1", "-W", "2", "-s", "9000", address).Code == 0);
        Assert.InRange((long)cluster.Manager.Get("/v1/tunnel")["peers"]![0]!["sentBytes"]!, 9000, long.MaxValue);
    }
}
