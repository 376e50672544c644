using OverlayNet.TestHarness;
using static OverlayNet.TestHarness.HostJob;
using static OverlayNet.TestHarness.Hosts;

namespace OverlayNet.ClusterTests.Platforms;

public sealed class MtuTests
{
    [Fact]
    public void All_containers_follow_the_narrowest_node()
    {
        using var cluster = Cluster.Lay(2);
        Sh(cluster.Nodes[0].Netns, "ip link set eth0 mtu 9000");
        Form(cluster);
        using var job = new HostJob(cluster);
        using var connection = EchoConnection.Open(job.Backends[0].Netns, job.Backends[1].Address!, 81);
        Assert.Equal([1450, 1450], job.Backends.Select(MtuOf));

        foreach (var (change, mtu) in new[]
        {
            ("ip link set eth0 mtu 1450", 1400), ("ip link set eth0 mtu 1500", 1450), ("ip route add 192.0.2.1 dev eth0 mtu 1400", 1350),
        })
        {
            Sh(cluster.Nodes[1].Netns, change);
            Wait.Until($"the MTU is {mtu}", () => job.Backends.All(backend => MtuOf(backend) == mtu));
            job.Backends[0].Exec("ping", "-4", "-c", "1", "-W", "5", "-s", "4000", "web2").Succeeded();
            job.AssertIPv6WorksBetweenContainers();
            connection.AssertAlive();
        }
        job.AssertIPv4Works();
        job.AssertHealthy();
    }

    [Fact]
    public void Both_families_work_over_an_underlay_of_1280()
    {
        using var cluster = Narrow(underlayFamily: 4);
        using var job = new HostJob(cluster);

        job.Backends[0].Exec("ping", "-4", "-c", "1", "-W", "5", "-s", "4000", "web2").Succeeded();
        job.AssertIPv4Works();
        job.AssertIPv6WorksBetweenContainers();
        job.AssertHealthy();
        cluster.Nodes[0].Cli("network", "create", "four");
        Assert.Equal(1230, MtuOf(cluster.Attach("four", cluster.Nodes[1], "four")));
    }

    [Fact]
    public void Over_an_IPv6_underlay_of_1280_an_IPv6_subnet_is_refused()
    {
        using var cluster = Narrow(underlayFamily: 6);
        Wait.Until("the MTU is known", () => cluster.Nodes[0].Cli("node", "inspect", "node1").Output.Contains(": 1280"));

        var refused = cluster.Nodes[0].TryCli("network", "create", "--subnet6", "fd00:10::/64", "app");

        Assert.Equal(2, refused.Code);
        Assert.Contains("MTU to 1350", refused.Error);
    }

    [Fact]
    public void An_encrypted_network_outlives_a_node_that_moves_to_a_narrow_link()
    {
        using var cluster = Cluster.Start(2, 4, "tunnel:", "  userspace: true");
        using var job = new HostJob(cluster, "--encrypted");

        foreach (var node in cluster.Nodes)
            Sh(node.Netns, "ip link set eth0 mtu 1280");

        Wait.Until("the MTU is 1280", () => job.Backends.All(backend => MtuOf(backend) == 1280));
        job.AssertIPv4Works();
        job.AssertIPv6WorksBetweenContainers();
        job.AssertHealthy();
    }

    [Fact]
    public void An_encrypted_network_leaves_room_for_a_wider_senders_padding()
    {
        using var cluster = Cluster.Lay(2);
        Sh(cluster.Nodes[1].Netns, "ip link set eth0 mtu 1460");
        foreach (var node in cluster.Nodes)
            node.Configure("tunnel.userspace: true");
        Form(cluster);
        using var job = new HostJob(cluster, "--encrypted");

        Assert.Equal([1322, 1322], job.Backends.Select(MtuOf));
        job.AssertIPv4Works();
        job.AssertHealthy();
    }

    [Fact]
    public void An_IPv6_subnet_is_refused_where_a_neighbour_would_not_fragment()
    {
        using var cluster = Cluster.Lay(2);
        Sh(cluster.Nodes[1].Netns, "ip link set eth0 mtu 1280");
        Form(cluster);

        Assert.Contains("give its neighbour 'node1' the same MTU",
            cluster.Nodes[0].TryCli("network", "create", "--subnet6", "fd00:10::/64", "app").Error);
    }

    [Theory]
    [InlineData(4)]
    [InlineData(6)]
    [InlineData(4, "--mtu=1450")]
    public void TCP_works_when_a_node_becomes_too_narrow_and_nothing_fragments(int underlayFamily, params string[] options)
    {
        using var cluster = Cluster.Start(2, underlayFamily);
        using var job = new HostJob(cluster, options);
        foreach (var node in cluster.Nodes)
            Sh(node.Netns, "ethtool -K eth0 tx off");

        Sh(cluster.Nodes[1].Netns, "ip link set eth0 mtu 1280");

        Wait.Until("both nodes know", () => cluster.Nodes.All(node => Sh(node.NetworkNamespace("app"), "nft list tables").Contains("mss")));
        foreach (var (client, target) in new[] { (0, "TCP4:web2"), (0, "TCP6:web2"), (1, "TCP4:web"), (1, "TCP6:web") })
            AssertEchoes(job.Backends[client].Netns, $"{target}:81");
    }

    [Fact]
    public void Doctor_probes_a_network_of_1280_with_full_packets()
    {
        using var cluster = Cluster.Start(2);
        cluster.Nodes[0].Cli("network", "create", "--mtu", "1280", "app");
        var containers = cluster.Nodes.Select(node => cluster.Attach($"c{node.Index}", node, "app")).ToList();
        containers[0].Exec("ping", "-c", "1", "-W", "5", containers[1].Address!).Succeeded();

        Sh(cluster.Nodes[1].Netns, "iptables -I INPUT -p udp -m length --length 1320:1500 -j DROP");

        Assert.Contains("packets of 1280 bytes do not reach", cluster.Nodes[0].TryCli("doctor", "--only", "paths").Output);
    }

    private static Cluster Narrow(int underlayFamily)
    {
        var cluster = Cluster.Lay(2, underlayFamily);
        // A veth passes large segments whole, which a VPN does not.
        foreach (var node in cluster.Nodes)
            Sh(node.Netns, "ip link set eth0 mtu 1280; ethtool -K eth0 tx off");
        Form(cluster);
        return cluster;
    }
}
