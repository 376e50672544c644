using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;
using OverlayNet.TestHarness.Tunnels;

namespace OverlayNet.ClusterTests.MainJob;

/// <summary>When <c>attach</c> returns or <c>run</c> starts its program, the first packet to anything works.</summary>
public sealed class FirstPacketTests
{
    private static readonly string[] Balancers = ["auto", "nft", "ebpf"];

    [Theory]
    [InlineData("--label=kind=plain")]
    [InlineData("--internal")]
    [InlineData("--encrypted")]
    public void The_first_container_of_a_node_and_the_next_reach_everything_at_once(string option)
    {
        using var cluster = Cluster.Start(2, 4, EncryptedCluster.Userspace);
        EncryptedCluster.UntilKeys(cluster.Nodes[0]);
        // As on a real host: new links check their IPv6 addresses for a second.
        Commands.In(cluster.Nodes[1].Netns, "sysctl", "-qw", "net.ipv6.conf.default.accept_dad=1").Succeeded();
        using var network = new FirstPacketNetwork(cluster, cluster.Nodes[0], Balancers, option);

        // The network is built on the node for this container, and removed after it.
        network.AssertAllAnswered(network.Run(cluster.Nodes[1]));
        foreach (var (name, node) in new[] { ("far", cluster.Nodes[1]), ("next", cluster.Nodes[1]), ("near", cluster.Nodes[0]) })
            network.AssertAllAnswered(cluster.Attach(name, node, network.Name).Exec(FirstPacketNetwork.Client, network.Targets).Output);
    }

    [Fact]
    public void The_first_container_of_a_node_starts_after_a_failed_WireGuard_handshake_has_been_repeated()
    {
        using var cluster = Cluster.Start(2, 4, EncryptedCluster.Userspace);
        EncryptedCluster.UntilKeys(cluster.Nodes[0]);
        // The worker's first handshake initiation (type 1, 148 bytes) is lost. Two that cross have the same effect.
        // The manager's are all lost, so that the second attempts cannot cross by chance.
        foreach (var (node, which) in cluster.Nodes.Zip(["", "numgen inc mod 1000 0"]))
            Commands.AsRootIn(node.Netns, "nft", "table inet lossy { chain sent { type filter hook postrouting priority 0; " +
                $"udp length 156 @th,64,8 1 {which} counter drop; }}; }}").Succeeded();
        using var network = new FirstPacketNetwork(cluster, cluster.Nodes[0], ["auto"], "--encrypted");

        network.AssertAllAnswered(network.Run(cluster.Nodes[1]));

        string Lost(ClusterNode node) => Commands.AsRootIn(node.Netns, "nft", "list table inet lossy").Output;
        Assert.Matches("packets [1-9]", Lost(cluster.Nodes[0]));
        Assert.Contains("packets 1 ", Lost(cluster.Nodes[1]), StringComparison.Ordinal);
    }

    [Fact]
    public void An_address_that_comes_back_with_another_MAC_is_answered_at_once()
    {
        using var cluster = Cluster.Start(2);
        using var network = new FirstPacketNetwork(cluster, cluster.Nodes[0], ["auto"]);
        string[] addresses = ["--ip", network.Address4(200), "--ip6", network.Address6(200)];

        // The servers cache each MAC in turn; the clients are on their node and on the other.
        foreach (var (node, mac) in new[] { (1, "0a:00:00:00:00:01"), (1, null), (0, "0a:00:00:00:00:02"), (0, null) })
            network.AssertAllAnswered(network.Run(cluster.Nodes[node], [.. addresses, .. mac is null ? [] : (string[])["--mac", mac]]));
        // The MAC follows from the IPv4 address, which is another one now.
        network.AssertAllAnswered(network.Run(cluster.Nodes[1], "--ip6", network.Address6(200)));

        var refused = cluster.Nodes[1].TryCli("run", "--network", network.Name, "--mac", "0e:76:69:70:00:00", "--", "true");
        Assert.NotEqual(0, refused.Code);
        Assert.Contains("reserved for service VIPs", refused.Error, StringComparison.Ordinal);
    }

    [Fact]
    public void A_container_without_rules_of_its_own_is_served_by_the_network_also_for_a_service_created_later()
    {
        using var cluster = Cluster.Start(2);
        using var network = new FirstPacketNetwork(cluster, cluster.Nodes[0], ["nft"]);
        var (near, far) = (cluster.Attach("near", cluster.Nodes[0], network.Name), cluster.Attach("far", cluster.Nodes[1], network.Name));
        var empty = (string)cluster.Nodes[0].CliJson("service", "create", "--network", network.Name, "--port", "80", "--balancer", "nft",
            "empty")["vip4"]!;
        string[] targets = [.. network.Vips.SelectMany(vip => new[] { $"tcp,{vip},80", $"udp,{vip},80" })];

        foreach (var client in new[] { near, far })
            Wait.Until("the node has the later service", () => client.Exec("nft", "list", "ruleset").Output.Contains($"{empty} :"));
        foreach (var client in new[] { far, near })
        {
            // Its daemon would put the rules back.
            client.Node.Kill();
            client.Exec("nft", "flush", "ruleset").Succeeded();

            network.AssertAllAnswered(client.Exec(FirstPacketNetwork.Client, targets).Output, targets);
            Assert.EndsWith("connect: Connection refused", client.Exec(FirstPacketNetwork.Client, $"tcp,{empty},80").Text);
        }
    }
}

/// <summary>The node of the backends learns of the new container more than a second late.</summary>
[Collection(Alone.Name)]
public sealed class SlowNodeTests
{
    [Fact]
    public async Task A_container_starts_after_a_slow_node_has_its_address_and_a_dead_node_does_not_stop_it()
    {
        using var cluster = Cluster.Start(3);
        using var network = new FirstPacketNetwork(cluster, cluster.Nodes[1], ["auto"]);

        network.AssertAllAnswered(await RunWhileFrozenAsync(network, cluster.Nodes[2], cluster.Nodes[1]));

        cluster.Nodes[1].Kill();
        cluster.Nodes[2].Cli("run", "--network", network.Name, "--", "true");
        Assert.Contains("containers on node2 cannot reach this endpoint yet", cluster.Nodes[2].Log, StringComparison.Ordinal);
        using var api = new NodeApi(cluster.Nodes[0]);
        var route = $"/v1/networks/{network.Name}/propagation";
        Assert.Equal(["node2"], (await api.SendAsync(HttpMethod.Get, route)).Body!["behind"]!.AsArray().GetValues<string>());
        Assert.Equal("invalid-query", (string?)(await api.SendAsync(HttpMethod.Get, $"{route}?revision=999999")).Body!["code"]);
    }

    [Fact]
    public async Task The_same_holds_when_the_nodes_report_to_different_managers()
    {
        using var world = new ManagersCluster(workers: 0);
        ManagersCluster.UntilVoters(world.Nodes[0], 3);
        using var network = new FirstPacketNetwork(world.Cluster, world.Nodes[1], ["auto"]);

        network.AssertAllAnswered(await RunWhileFrozenAsync(network, world.Nodes[2], world.Nodes[1]));
    }

    private static async Task<string> RunWhileFrozenAsync(FirstPacketNetwork network, ClusterNode node, ClusterNode slow)
    {
        // Longer than the first retransmission of a SYN takes, and shorter than a node may go without a heartbeat.
        var freeze = TimeSpan.FromSeconds(1.5);
        ManagersCluster.Signal(slow.Pid, "STOP");
        var run = Task.Run(() => network.Run(node));
        await Task.WhenAny(run, Task.Delay(freeze));
        ManagersCluster.Signal(slow.Pid, "CONT");
        return await run;
    }
}
