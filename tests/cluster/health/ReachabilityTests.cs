using OverlayNet.ClusterTests.Readable;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;

namespace OverlayNet.ClusterTests.Health;

/// <summary>Each node routes by what it can reach.</summary>
public sealed class ReachabilityTests
{
    [Fact]
    public void Nodes_avoid_backends_behind_a_broken_path_and_the_summary_names_the_node_that_is_cut_off()
    {
        using var cluster = Cluster.Start();
        using var upstream = cluster.ServeUpstreamDns();
        var (manager, cut) = (cluster.Nodes[0], cluster.Nodes[2]);
        manager.Cli("network", "create", "--subnet", "10.20.0.0/24", "--subnet6", "fd00:20::/64", "app");
        manager.Cli("service", "create", "--network", "app", "--port", "8080:80", "web");
        var backends = cluster.Nodes.Select(node => cluster.AddBackend($"web{node.Index}", node, "app", "web")).ToList();
        var client = cluster.Attach("client", manager, "app");
        UntilServedBy(client.Netns, "http://web/", "web1 web2 web3");

        // The other node's kernel answers the probes.
        cluster.Nodes[1].Stop();
        Drop(cut, "udp dport 4789");
        UntilServedBy(client.Netns, "http://web/", "web1 web2");
        Assert.Equal("web1 web2", ServedBy(client.Netns, "http://web/", "-6"));
        Assert.Equal("web1 web2", ServedBy(cluster.Outside, $"http://{manager.Address}:8080/"));
        UntilServedBy(cluster.Outside, $"http://{cut.Address}:8080/", "web3");
        Assert.Equal([backends[0].Address, backends[1].Address], client.Exec("dig", "+short", "tasks.web").Lines.Order());
        Assert.All(manager.CliJson("endpoint", "ls").AsArray(), endpoint => Assert.Equal("healthy", (string?)endpoint!["state"]));
        Assert.Contains("this node cannot reach", manager.Cli("service", "backends", "web").Output, StringComparison.Ordinal);

        cluster.Nodes[1].Start();
        cluster.Nodes.UntilHealth("node node3", "degraded", "does not work between it and node1, node2");
        cluster.Nodes.UntilHealth("service web", "degraded", "between node3 and node1, node2");
        cluster.Nodes.UntilHealth("node node1", "ok");
        using var api = new NodeApi(manager);
        Assert.Contains("""path_broken{node="node3",tunnel="vxlan",state="down"} 1""", api.GetText("/metrics"), StringComparison.Ordinal);

        manager.Kill();
        manager.Start();
        Assert.Equal("node3", (string?)Assert.Single(manager.GetApplied("/v1/status")["brokenPaths"]!.AsArray())!["node"]);
        Assert.Equal("web1 web2", ServedBy(client.Netns, "http://web/"));

        Drop(cut, "udp dport 4789 meta length > 1000");
        cluster.Nodes.UntilHealth("node node3", "degraded", "loses full-size packets");
        Assert.Equal("web1 web2", ServedBy(client.Netns, "http://web/"));

        Drop(cut, "udp dport 4789 numgen random mod 100 < 5");
        UntilServedBy(client.Netns, "http://web/", "web1 web2 web3");
        cluster.Nodes.UntilHealth("node node3", "ok");
    }

    [Fact]
    public void Heavy_loss_and_a_host_that_does_not_forward_to_an_external_backend_show_in_the_summary()
    {
        using var cluster = Cluster.Start();
        using var server = BackgroundProcess.In(cluster.Outside, Tree.Library("echo_server.py"), "ext", "81", Cluster.OutsideAddress);
        cluster.Nodes[0].Cli("network", "create", "app");
        cluster.Nodes[0].Cli("service", "create", "--network", "app", "--health", "tcp", "--health-interval", "500ms",
            "--backend", $"{Cluster.OutsideAddress}:81", "ext");
        cluster.Nodes.ToList().ForEach(node => cluster.Attach($"client{node.Index}", node, "app"));
        cluster.Nodes.UntilHealth("service ext", "ok");

        Commands.In(cluster.Nodes[1].Netns, "nft", "table inet own { chain f { type filter hook forward priority 0; policy drop; }; }")
            .Succeeded();
        Drop(cluster.Nodes[2], "udp dport 4789 numgen random mod 100 < 55");

        cluster.Nodes.UntilHealth("service ext", "degraded", "fails its check from node2");
        Wait.Until("the loss shows",
            () => cluster.Nodes[0].TryCli("status").Output.Contains("loses many packets", StringComparison.Ordinal),
            TimeSpan.FromMinutes(3));
    }

    [Fact]
    public void Two_managers_that_cannot_reach_each_other_declare_nothing_down_and_doctor_finds_a_blocked_etcd_port()
    {
        using var managers = new ManagersCluster(workers: 0);
        var nodes = managers.Nodes;
        nodes[0].Cli("network", "create", "split");
        nodes[0].Cli("service", "create", "--network", "split", "--port", "80", "--health", "tcp", "split");
        nodes.ToList().ForEach(node => managers.Cluster.AddBackend($"split{node.Index}", node, "split", "split"));
        // The leader reaches both, so that both can write.
        var leader = nodes[managers.Leader()];
        var (one, other) = (nodes.First(node => node != leader), nodes.Last(node => node != leader));
        leader.Cli("service", "wait", "--healthy", "3", "split");

        Commands.In(one.Netns, "ip", "route", "add", "blackhole", other.Address).Succeeded();
        new[] { leader }.UntilHealth($"node {one.Name}", "degraded", $"between it and {other.Name}");
        // Three times as long as it takes to withdraw a dead host's backends.
        Thread.Sleep(TimeSpan.FromSeconds(18));

        Assert.All(nodes, node => Assert.DoesNotMatch("node down|to unreachable", node.Cli("events").Output));
        Commands.In(one.Netns, "ip", "route", "del", "blackhole", other.Address).Succeeded();
        nodes.ToList().ForEach(node => Drop(node, "iifname eth0 tcp dport 7380"));
        Wait.Until("the quorum is lost", () => leader.TryCli("status").Output.Contains("no working store", StringComparison.Ordinal));
        var findings = leader.TryCli("doctor").Output;
        Assert.Matches("(?m)^error: firewall.etcd TCP 7380", findings);
        Assert.DoesNotMatch("(?m)^error: (registry|store)", findings);

        Commands.In(managers.Cluster.Lan, "ip", "link", "set", $"n{leader.Index}", "down").Succeeded();
        findings = leader.TryCli("doctor").Output;
        Assert.Matches("(?m)^error: link.down eth0.*no carrier", findings);
        Assert.DoesNotContain("recover --destroyed", findings, StringComparison.Ordinal);
    }

    [Fact]
    public void Without_a_manager_backends_leave_and_return_by_what_their_own_nodes_find()
    {
        using var cluster = Cluster.Start();
        var (manager, near, far) = (cluster.Nodes[0], cluster.Nodes[1], cluster.Nodes[2]);
        manager.Cli("network", "create", "app");
        manager.Cli("service", "create", "--network", "app", "--port", "80", "--health", "tcp", "--health-interval", "500ms", "web");
        var all = new[] { ("dead", manager), ("exits", far), ("fails", far), ("local", near), ("stays", far) }
            .ToDictionary(one => one.Item1, one => cluster.AddBackend(one.Item1, one.Item2, "app", "web"));
        var client = cluster.Attach("client", near, "app");
        UntilServedBy(client.Netns, "http://web/", "dead exits fails local stays");
        all["local"].KillServer();
        UntilServedBy(client.Netns, "http://web/", "dead exits fails stays");

        manager.Kill();
        ManagersCluster.CutOff(manager);
        all["exits"].Remove();
        CheckedService.BlackHole(all["fails"]);
        UntilServedBy(client.Netns, "http://web/", "stays");
        Assert.Contains("the overlay does not work between this node and node1", near.TryCli("status").Output, StringComparison.Ordinal);
        Assert.Contains("fails: this node sends it no new", near.TryCli("trace", "client", "web").Output, StringComparison.Ordinal);

        CheckedService.Repair(all["fails"]);
        all["local"].Serve(80);
        UntilServedBy(client.Netns, "http://web/", "fails local stays");
    }

    [Fact]
    public void Without_a_manager_every_node_checks_the_external_backends_that_it_uses()
    {
        using var cluster = Cluster.Start(5);
        using var stays = BackgroundProcess.In(cluster.Outside, Tree.Library("echo_server.py"), "stays", "81", Cluster.OutsideAddress);
        using var fails = BackgroundProcess.In(cluster.Outside, Tree.Library("echo_server.py"), "fails", "82", "192.0.2.254");
        cluster.Nodes[0].Cli("network", "create", "app");
        cluster.Nodes[0].Cli("service", "create", "--network", "app", "--port", "8080:80", "--health", "tcp", "--health-interval", "500ms",
            "--backend", $"{Cluster.OutsideAddress}:81", "--backend", "192.0.2.254:82", "db");
        var workers = cluster.Nodes.Skip(1).ToList();
        workers.ForEach(node => UntilServedBy(node.Netns, "http://127.0.0.1:8080/", "fails stays"));

        cluster.Nodes[0].Kill();
        fails.Kill();

        workers.ForEach(node => UntilServedBy(node.Netns, "http://127.0.0.1:8080/", "stays"));
    }

    /// <summary>Replaces what a node drops on arrival.</summary>
    internal static void Drop(ClusterNode node, string match) => Commands.In(node.Netns, "nft", "add table inet fault; delete table inet " +
        $"fault; table inet fault {{ chain in {{ type filter hook prerouting priority -400; {match} drop; }}; }}").Succeeded();

    /// <returns>The backends that answer 40 requests; null: one of them failed.</returns>
    internal static string? ServedBy(string netns, string url, params string[] options) =>
        Commands.In(netns, "curl", [.. options, "-s", "--fail-early", "-m", "2", "-H", "Connection: close", $"{url}?[1-40]"])
            is { Code: 0 } result ? string.Join(' ', result.Lines.Select(line => line.Split(' ')[0]).Distinct().Order()) : null;

    internal static void UntilServedBy(string netns, string url, string backends) =>
        Wait.Until($"only {backends} answer at {url}", () => ServedBy(netns, url) == backends, TimeSpan.FromSeconds(40),
            () => ServedBy(netns, url) ?? "a request fails");
}
