using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Docker;

/// <summary>Docker configures its containers' interfaces itself, so the host's limits reach them by other code.</summary>
public sealed class DockerHostLimitsTests(DockerCluster cluster) : IClassFixture<DockerCluster>
{
    [Fact]
    public void A_running_container_follows_another_nodes_MTU_down_and_up()
    {
        var host = cluster.Hosts[0];
        cluster.CreateNetwork("sized");
        host.Run("run", "-d", "--name", "sized", "--network", "sized", Images.Busybox, "sleep", "1d");

        foreach (var (underlay, mtu) in new[] { ("1400", "1350"), ("1500", "1450") })
        {
            Commands.In(cluster.Hosts[1].Node.Netns, "ip", "link", "set", "eth0", "mtu", underlay).Succeeded();
            Wait.Until($"the MTU is {mtu}", () => host.Exec("sized", "cat", "/sys/class/net/eth0/mtu").Text == mtu);
        }
    }

    [Fact]
    public void A_dual_stack_network_is_replaced_by_an_IPv4_one_when_the_kernel_loses_IPv6()
    {
        var host = cluster.Hosts[1];
        cluster.CreateNetwork("dual", "--subnet", "10.10.0.0/24", "--subnet6", "fd00:10::/64");
        cluster.Hosts[0].Run("run", "-d", "--name", "server", "--network", "dual", Images.Busybox, "sleep", "1d");
        host.Run("run", "--name", "client", "--network", "dual", Images.Busybox, "sh", "-c", "ip address; ping -c 1 -W 5 server");

        host.Node.Stop();
        File.WriteAllText($"{host.Node.Directory}/environment", "DOTNET_SYSTEM_NET_DISABLEIPV6=1\n");
        host.Node.Start();

        Wait.Until("Docker's network has no IPv6", () => host.TryRun("network", "inspect", "-f", "{{.EnableIPv6}} {{.Id}}", "dual").Text
            == $"false {host.Inspect("client")["NetworkSettings"]!["Networks"]!["dual"]?["NetworkID"]}"
            || host.Inspect("client")["NetworkSettings"]!["Networks"]!["dual"]?["NetworkID"]?.ToString() == "");
        Assert.DoesNotContain("fd00:10:", host.Run("start", "--attach", "client").Output);
    }
}
