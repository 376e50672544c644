using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Packaged;

/// <summary>Each host profile is what it says, and a service works across two such hosts.</summary>
public sealed class HostProfileTests
{
    [Fact]
    public void A_public_interface_has_the_default_route_and_an_untrusted_neighbour()
    {
        using var cluster = Cluster.StartOn(2, HostProfile.PublicNic);
        var node = cluster.Nodes[1];

        foreach (var (address, device) in new[] { ("198.18.0.1", "eth1"), ("2001:db8:18::1", "eth1"), (Cluster.OutsideAddress, "eth0") })
        {
            Assert.Contains($"dev {device} ", Commands.In(node.Netns, "ip", "route", "get", address).Output, StringComparison.Ordinal);
            Assert.True(Pings(node.Netns, address), address);
        }
        Assert.True(Pings(cluster.Public, "203.0.113.2"));
        Assert.False(Pings(cluster.Public, node.Address));
        AssertServiceAnswers(cluster);
    }

    [Fact]
    public void A_default_drop_firewall_admits_only_the_clusters_ports()
    {
        using var cluster = Cluster.StartOn(2, HostProfile.DefaultDrop);
        var node = cluster.Nodes[1];

        Assert.True(Pings(node.Netns, Cluster.OutsideAddress));
        Assert.False(Pings(cluster.Outside, node.Address));
        Assert.False(Pings(cluster.Outside, node.Address6));
        Assert.Contains("policy drop", Commands.In(node.Netns, "nft", "list", "chain", "inet", "operator", "forward").Output);
        AssertServiceAnswers(cluster);
    }

    [Fact]
    public void Docker_runs_with_its_bridge_and_rules_and_finds_its_own_nodes_plugin()
    {
        using var cluster = Cluster.StartOn(2, HostProfile.Docker);
        var node = cluster.Nodes[0];

        Commands.In(node.Netns, "ip", "link", "show", "docker0").Succeeded();
        Assert.Contains("-j DOCKER-USER", Commands.In(node.Netns, "iptables", "-S", "FORWARD").Output, StringComparison.Ordinal);
        Commands.Run("docker", "-H", $"unix://{node.Directory}/docker/docker.sock", "network", "create", "--driver", "overlaynet",
            "--ipam-driver", "overlaynet", "--subnet", "10.20.0.0/24", "from-docker").Succeeded();
        Wait.Until("the cluster has Docker's network", () => cluster.Nodes[1].Cli("network", "ls").Output.Contains("10.20.0.0/24"));
        AssertServiceAnswers(cluster);
    }

    [Fact]
    public void Hosts_without_ipv6_have_no_such_address_on_any_interface()
    {
        using var cluster = Cluster.StartOn(2, HostProfile.NoIpv6, HostProfile.PublicNic);

        Assert.All(cluster.Nodes, node => Assert.Equal("", Commands.In(node.Netns, "ip", "-6", "-o", "address").Succeeded().Text));
        AssertServiceAnswers(cluster);
    }

    [Fact]
    public void An_unknown_or_conflicting_profile_is_refused_before_anything_is_created()
    {
        Assert.Contains("exit code 2\ncluster.sh: up: --profile 'dmz' is unknown",
            Assert.Throws<InvalidOperationException>(() => Cluster.Lay(1, 4, new HostProfile("dmz"))).Message, StringComparison.Ordinal);
        Assert.Contains("conflicts with --underlay 6",
            Assert.Throws<InvalidOperationException>(() => Cluster.Lay(1, 6, HostProfile.NoIpv6)).Message, StringComparison.Ordinal);
    }

    private static bool Pings(string netns, string address) => Commands.In(netns, "ping", "-c", "1", "-W", "2", address).Code == 0;

    private static void AssertServiceAnswers(Cluster cluster)
    {
        cluster.Nodes[0].Cli("network", "create", "--subnet", "10.10.0.0/24", "app");
        cluster.Nodes[0].Cli("service", "create", "--network", "app", "--port", "80", "web");
        cluster.AddBackend("web1", cluster.Nodes[0], "app", "web");

        Assert.StartsWith("web1 ", Assert.Single(cluster.Attach("client", cluster.Nodes[1], "app").Ask("http://web/", 1)));
    }
}
