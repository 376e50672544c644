using System.Text.Json.Nodes;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Tunnels;
using static OverlayNet.TestHarness.Managers.Recovery;

namespace OverlayNet.ClusterTests.Federation;

/// <summary>Routine operations in peered clusters.</summary>
public sealed class PeerUpkeepTests
{
    [Fact]
    public void Two_default_clusters_are_peered_as_the_manual_says_and_a_new_node_inherits_the_name()
    {
        using var cluster = Cluster.Lay(3);
        var (first, second, worker) = (cluster.Nodes[0], cluster.Nodes[1], cluster.Nodes[2]);
        foreach (var node in cluster.Nodes)
        {
            node.Configure(EncryptedCluster.Userspace);
            node.Start();
        }
        foreach (var manager in new[] { first, second })
        {
            manager.Cli("init");
            EncryptedCluster.UntilKeys(manager);
            manager.Cli("network", "create", "--subnet", "10.10.0.0/24", "app");
            manager.Cli("service", "create", "--network", "app", "--port", "80", "web");
        }
        Container[] servers = [cluster.AddBackend("web1", first, "app", "web"), cluster.AddBackend("web2", second, "app", "web")];
        Assert.Contains("rename-dc", second.TryCli("peer", "token", "create", "--name", "dc1").Error, StringComparison.Ordinal);

        Assert.Equal("dc2", second.Cli("cluster", "rename-dc", "dc2").Text);
        first.Cli(second.Cli("peer", "token", "create", "--name", "dc1").Text.Split("overlaynet ")[1].Split(' '));
        worker.Cli("join", "--token", Token(second), second.Address);
        first.Cli("service", "export", "--to", "dc2", "web");
        second.Cli("service", "import", "dc1:app/web");

        foreach (var client in new[] { servers[1], cluster.Attach("late", worker, "app") })
        {
            foreach (var (dc, server) in new[] { ("dc1", "web1"), ("dc2", "web2") })
            {
                UntilAnswered(client, $"web.app.{dc}.overlay.internal");
                Assert.StartsWith(server, client.Ask($"http://web.app.{dc}.overlay.internal/", 1)[0], StringComparison.Ordinal);
            }
        }
        worker.Stop();
        worker.Configure("node.dc: dc3");
        worker.Start();
        UntilStatus(worker, "node.dc is dc3, but applies only at init and join");
    }

    [Theory]
    [InlineData("manager", false)]
    [InlineData("worker", false)]
    [InlineData("manager", true)]
    [InlineData("worker", true)]
    public void A_key_rotation_waits_for_a_stopped_daemon_of_the_peer_and_loses_no_request(string stopped, bool byGateway)
    {
        using var sites = new Sites(2, byGateway ? 2 : 1);
        var (home, other) = (sites[1], sites[2].Server.Node);
        if (byGateway)
        {
            Sites.Cut(home.Nodes, [other], "meta l4proto udp");
            // Its sessions from before the cut would last for three more minutes.
            EncryptedCluster.DeleteDevices(other);
            // The gateway comes after the outage. A route that answered before it could be chosen first and withdrawn later.
            Sites.UntilRoutes(home.Nodes, other, "none");
            sites[2].Manager.Cli("node", "update", "--label-add", "overlaynet.gateway=true", sites[2].Manager.Name);
            Sites.UntilRoutes(home.Nodes, other, "gateway");
        }
        var (away, vip) = (home.Nodes[stopped == "manager" ? 0 : 1], home.Client.Exec("dig", "+short", "web-dc2").Text);
        using var traffic = Traffic(home.Server, vip);
        away.Stop();
        if (stopped == "manager")
            Wait.Until("dc1 is silent", () => other.Cli("peer", "ls").Output.Contains("unreachable for", StringComparison.Ordinal));

        sites[2].Manager.Cli("tunnel", "rotate", "--detach", other.Name);

        UntilStatus(other, "key rotation is waiting for dc1/");
        // Longer than the grace period after which the old key would go.
        Thread.Sleep(TimeSpan.FromSeconds(10));
        Assert.Contains("dc1/node2", (string?)other.Get("/v1/tunnel")["rotation"], StringComparison.Ordinal);
        away.Start();
        Wait.Until("the rotation ends", () => other.Get("/v1/tunnel") is var own && (int)own["generation"]! == 2
            && own["rotation"] is null, Limit);
        AssertUninterrupted(traffic);
    }

    [Fact]
    public void A_cluster_that_cannot_be_called_finds_its_peer_again_after_two_CA_rotations()
    {
        using var sites = new Sites(1, 1);
        var (home, other) = (sites[1].Manager, sites[2].Manager);
        using var traffic = Traffic(sites[1].Client, sites[1].Client.Exec("dig", "+short", "web-dc2").Text);
        Commands.In(home.Netns, "nft", "table ip box { chain in { type filter hook input priority 0; " +
            $"ip saddr {other.Address} tcp dport 7373 drop; }}; }}").Succeeded();
        home.Stop();

        for (var round = 0; round < 2; round++)
            other.Cli("ca", "rotate", "--wait");
        home.Start();

        Wait.Until("dc2 answers", () => home.TryCli("node", "ls", "--dc", "dc2").Code == 0, Limit, () => Status(home));
        AssertUninterrupted(traffic);
    }

    [Fact]
    public void A_nodes_last_container_is_restarted_while_the_peers_managers_are_away()
    {
        using var sites = new Sites(2, 1);
        var (home, other) = (sites[1], sites[2]);
        int Nodes() => JsonNode.Parse(File.ReadAllText($"{home.Manager.State}/snapshot.json"))!
            ["peers"]![0]!["nodeNumbers"]!.AsObject().Count;
        other.Manager.Stop();

        home.Manager.Cli("detach", home.Client.Name);
        Wait.Until("the node takes no part", () => Nodes() == 1);
        home.Client.Attach("app");

        home.UntilAnswered("web-dc2", other);
    }

    [Fact]
    public void A_key_rotation_waits_for_the_peers_managers_even_without_a_session()
    {
        using var sites = new Sites(1, 1);
        var (home, other) = (sites[1].Manager, sites[2].Manager);
        other.Stop();
        Sites.Cut([home], [other]);
        home.Cli("tunnel", "rotate", "--detach");
        UntilStatus(home, "key rotation is waiting for dc2/");
        EncryptedCluster.KillWithTunnel(home);

        home.Start();

        UntilStatus(home, "key rotation is waiting for dc2/");
        sites.Heal();
        sites[1].UntilAnswered("web-dc2", sites[2]);
        Assert.Equal(1, (int)home.Get("/v1/tunnel")["generation"]!);
    }

    [Fact]
    public void Peer_update_changes_access_secret_and_address_under_traffic()
    {
        using var sites = new Sites(1, 1);
        var (home, other, backup) = (sites[1].Manager, sites[2].Manager, $"{sites.Cluster.Directory}/backup");
        using var traffic = Traffic(sites[1].Client, "web-dc2");
        other.Cli("backup", "--output", backup);
        void UntilHeard() => Wait.Until("dc2 answers", () => home.TryCli("node", "ls", "--dc", "dc2").Code == 0, seen: () => Status(home));

        // The side that made the first token takes the second, and then the other way round.
        foreach (var (maker, taker, names) in new[] { (home, other, ("dc2", "dc1")), (other, home, ("dc1", "dc2")) })
        {
            var token = maker.Cli("peer", "token", "create", "--renew", "--quiet", "--name", names.Item1).Text;
            taker.Cli("peer", "update", "--token", token, names.Item2);
            Assert.Contains("already used", taker.TryCli("peer", "update", "--token", token, names.Item2).Error, StringComparison.Ordinal);
            UntilHeard();
        }

        Commands.In(other.Netns, "ip", "address", "add", "192.0.2.77/24", "dev", "eth0").Succeeded();
        Sites.Cut([home], [other], "meta l4proto tcp");
        UntilStatus(home, "have been unreachable since");
        Commands.In(other.Netns, "nft", "insert rule ip cut in ct status dnat accept; table ip cut { chain pre { " +
            $"type nat hook prerouting priority -100; ip daddr 192.0.2.77 dnat to {other.Address}; }}; }}").Succeeded();
        home.Cli("peer", "update", "--address", "192.0.2.77", "dc2");
        UntilHeard();

        home.Cli("peer", "update", "--label-add", "tier=backup", "--label-add", "zone=west", "dc2");
        home.Cli("peer", "update", "--label-rm", "tier", "dc2");
        Wait.Until("the label selects the peer", () => home.Cli("peer", "ls", "-q", "--filter", "label=zone=west").Text == "dc2");
        Assert.Equal("""{"zone":"west"}""", home.Get("/v1/peering")[0]!["labels"]!.ToJsonString());

        other.Cli("peer", "update", "--allow", "none", "dc1");
        other.Cli("restore", "--force", backup);
        Converge(other, [other]);
        Assert.Contains("only '--allow none'", home.TryCli("node", "ls", "--dc", "dc2").Error, StringComparison.Ordinal);
        AssertUninterrupted(traffic);
        string[][] wrong =
            [["dc2"], ["--allow", "all", "dc2"], ["--address", "a b", "dc2"], ["--token", "x", "dc2"], ["--allow", "none", "dc9"]];
        Assert.All(wrong, words => Assert.Equal(2, home.TryCli(["peer", "update", .. words]).Code));
    }
}
