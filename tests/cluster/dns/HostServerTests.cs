using OverlayNet.ClusterTests.Harness;

namespace OverlayNet.ClusterTests.Dns;

/// <summary>A host with a DNS server of its own that listens on all addresses.</summary>
public sealed class HostServerTests
{
    [Fact]
    public void The_daemon_names_the_remedy_and_does_not_take_the_port_while_that_server_restarts()
    {
        using var cluster = Cluster.Lay(1);
        var node = cluster.Nodes[0];
        using (Dnsmasq())
        {
            node.Start();
            node.Cli("init");
            Wait.Until("status names the remedy", () => node.TryCli("status").Output.Contains("bind-interfaces", StringComparison.Ordinal));
        }

        // Each change makes the daemon try its listeners again.
        node.Cli("network", "create", "app");
        var client = cluster.Attach("client", node, "app");

        using var restarted = Dnsmasq();
        Assert.Equal(node.Address, client.Exec("dig", "+short", "node1").Text);

        BackgroundProcess Dnsmasq() => BackgroundProcess.In(node.Netns, "dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv",
            "--no-hosts").Says("started");
    }
}
