using OverlayNet.TestHarness;
using static OverlayNet.TestHarness.HostJob;
using static OverlayNet.TestHarness.Hosts;

namespace OverlayNet.ClusterTests.Platforms;

/// <summary>Hosts with IPv6 disabled, beside hosts that have it. The guest tests boot a kernel without IPv6.</summary>
public sealed class NoIPv6Tests
{
    [Fact]
    public void Disabled_by_sysctl_IPv6_stays_inside_the_networks()
    {
        using var cluster = Cluster.StartOn(2, HostProfile.NoIpv6);
        using var job = new HostJob(cluster);

        job.AssertIPv4Works();
        job.AssertIPv6WorksBetweenContainers();
        job.AssertHealthy();
        Assert.Equal("0", Sh(cluster.Nodes[1].Netns, "ip -6 -o address; sysctl -n net.ipv6.conf.all.forwarding"));
        Assert.Contains("unreachable", job.Backends[1].Exec("ping", "-c", "1", "-W", "5", "2001:db8:51::1").Output);
    }

    [Fact]
    public void The_daemon_follows_the_sysctl_while_it_runs()
    {
        using var cluster = Cluster.Start(2);
        using var job = new HostJob(cluster);
        var node = cluster.Nodes[1];

        Sh(node.Netns, "sysctl -qw net.ipv6.conf.all.disable_ipv6=1");

        Wait.Until("the host has no IPv6", () => Sh(node.Netns, "ip -6 -o address; sysctl -n net.ipv6.conf.all.forwarding") == "0");
        job.AssertIPv4Works();
        job.AssertHealthy();

        Sh(node.Netns, $"sysctl -qw net.ipv6.conf.eth0.disable_ipv6=0; ip address add {node.Address6}/64 dev eth0 nodad; " +
            "ip route add default via 2001:db8:2::fe");

        Wait.Until("one interface gives IPv6 egress", () => job.Backends[1].Exec("ping", "-c", "1", "-W", "1", "2001:db8:51::1").Code == 0);
        job.AssertHealthy();
    }

    [Theory]
    [InlineData("--encrypted=false")]
    [InlineData("--encrypted")]
    public void Other_nodes_send_no_IPv6_to_a_node_without_it(string encryption)
    {
        using var cluster = Cluster.Lay(3);
        foreach (var node in cluster.Nodes)
            node.Configure("tunnel:", "  userspace: true");
        // The nodes share one kernel. With this variable, .NET tells the daemon that it has no IPv6.
        File.WriteAllText($"{cluster.Nodes[2].Directory}/environment", "DOTNET_SYSTEM_NET_DISABLEIPV6=1\n");
        Form(cluster);
        using var job = new HostJob(cluster, encryption);

        Assert.Null(job.Backends[2].Address6);
        Assert.Equal("", job.Backends[0].Exec("dig", "+short", "+search", "AAAA", "web3").Succeeded().Text);
        job.AssertIPv4Works();
        job.AssertIPv6WorksBetweenContainers();
        job.AssertHealthy();

        using var connection = EchoConnection.Open(job.Backends[0].Netns, job.Backends[1].Address!, 81);
        cluster.Nodes[2].Stop();
        File.Delete($"{cluster.Nodes[2].Directory}/environment");
        cluster.Nodes[2].Start();

        Wait.Until("IPv6 is back", () => job.Backends[0].Exec("ping", "-6", "-c", "1", "-W", "1", "web3").Code == 0);
        connection.AssertAlive();
        job.AssertIPv4Works();
    }

    [Theory]
    [InlineData("--address", "fenced")]
    [InlineData("--excluded-address", "fenced")]
    [InlineData("--excluded-address", "vrrp")]
    public void A_floating_VIP_with_an_IPv6_address_leaves_a_node_that_disables_IPv6(string option, string mode)
    {
        using var cluster = Cluster.Start(2);
        cluster.Nodes[0].Cli("vip", "create", "--address", "192.0.2.100/24", option, "2001:db8:2::100/64", "--vrid", "52", "--mode", mode,
            "--interface", "eth0", "--priority", "node1=100", "--priority", "node2=200", "front");
        bool Holds(int node) => Sh(cluster.Nodes[node].Netns, "ip address").Contains("192.0.2.100");
        Wait.Until("node2 holds it", () => Holds(1));

        Sh(cluster.Nodes[1].Netns, "sysctl -qw net.ipv6.conf.all.disable_ipv6=1");

        Wait.Until("node1 holds it", () => Holds(0) && !Holds(1));
        Sh(cluster.Outside, "ping -c 1 -W 5 192.0.2.100; ping -c 1 -W 5 2001:db8:2::100");
        Assert.Contains("IPv6 is disabled on eth0", cluster.Nodes[1].Cli("vip", "explain", "front").Output);
    }
}
