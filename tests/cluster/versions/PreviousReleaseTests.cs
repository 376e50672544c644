using OverlayNet.ClusterTests.Health;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;
using OverlayNet.TestHarness.Compatibility;
using OverlayNet.TestHarness.Managers;

namespace OverlayNet.ClusterTests.Versions;

/// <summary>What this release stores and 10d5ecc1 does not know, in a cluster that has nodes of both.</summary>
public sealed class PreviousReleaseTests
{
    [Fact]
    [Trait("Category", "Soak")]
    public void A_node_of_10d5ecc1_keeps_its_diverged_copy_until_the_choice_and_a_manager_of_it_opens_the_result()
    {
        using var world = Recovery.OneManager(workers: 1);
        var (manager, worker) = (world.Nodes[0], world.Nodes[1]);
        worker.RestartWith(Releases.Programs(Releases.Of10d5ecc1));
        manager.SaveDisk();
        manager.Cli("network", "create", "later");
        using var traffic = Recovery.Traffic(world.Populate(worker), "web");

        Recovery.RollBack(manager);

        Recovery.UntilStatus(manager, "on node2 has diverged");
        worker.Cli("network", "inspect", "later");
        Recovery.Keep(manager);
        Wait.Until("it follows", () => Recovery.Generation(worker) == Recovery.Generation(manager), Recovery.Limit);
        manager.RestartWith(Releases.Programs(Releases.Of10d5ecc1));
        Recovery.Converge(manager, world.Nodes);
        Recovery.AssertUninterrupted(traffic);
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void A_node_of_10d5ecc1_answers_the_probes_and_starts_from_a_state_with_a_reachability_table()
    {
        using var cluster = Cluster.Start(2);
        var (manager, worker) = (cluster.Nodes[0], cluster.Nodes[1]);
        manager.Cli("network", "create", "app");
        manager.Cli("service", "create", "--network", "app", "--port", "80", "web");
        cluster.Nodes.ToList().ForEach(node => cluster.AddBackend($"web{node.Index}", node, "app", "web"));
        var client = cluster.Attach("client", manager, "app");
        ReachabilityTests.Drop(worker, "udp dport 4789");
        Wait.Until("both nodes have stored the path", () => cluster.Nodes.All(node => File.Exists($"{node.State}/reachability.json")));

        worker.RestartWith(Releases.Programs(Releases.Of10d5ecc1));
        ReachabilityTests.UntilServedBy(client.Netns, "http://web/", "web1");
        Commands.In(worker.Netns, "nft", "delete", "table", "inet", "fault").Succeeded();

        ReachabilityTests.UntilServedBy(client.Netns, "http://web/", "web1 web2");
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void A_server_that_had_a_port_first_is_remembered_through_a_downgrade_to_10d5ecc1_and_an_upgrade()
    {
        using var cluster = Cluster.Start(2);
        var (manager, worker) = (cluster.Nodes[0], cluster.Nodes[1]);
        manager.Cli("network", "create", "app");
        var server = Server();
        manager.Cli("service", "create", "--network", "app", "--port", "8080:80", "web");
        cluster.AddBackend("web1", manager, "app", "web");
        Wait.Until("the worker has stored the server", () => File.Exists($"{worker.State}/port-holders.json"));
        server.Dispose();

        foreach (var programs in new[] { Releases.Programs(Releases.Of10d5ecc1), null })
        {
            worker.RestartWith(programs);
            ReachabilityTests.UntilServedBy(cluster.Outside, $"http://{worker.Address}:8080/", "web1");
        }

        using var restarted = Server();
        ReachabilityTests.UntilServedBy(cluster.Outside, $"http://{worker.Address}:8080/", "host");

        BackgroundProcess Server()
        {
            var process = BackgroundProcess.In(worker.Netns, Tree.Library("echo_server.py"), "host", "8080", "0.0.0.0");
            Wait.Until("it listens", () => Hosts.Sh(worker.Netns, "ss -Hlnt sport 8080").Length > 0);
            return process;
        }
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void With_a_node_of_10d5ecc1_placement_is_refused_and_imports_and_rollouts_do_without()
    {
        using var cluster = Cluster.Start(2);
        var (manager, worker) = (cluster.Nodes[0], cluster.Nodes[1]);
        manager.Cli("network", "create", "app");
        manager.Cli("service", "create", "--network", "app", "--port", "80", "--drain", "1", "--replicas", "2", "web");
        Assert.Contains("--replicas", manager.TryCli("cluster", "downgrade", "--check").Output, StringComparison.Ordinal);
        manager.Cli("service", "update", "--replicas", "0", "web");
        cluster.Nodes.ToList().ForEach(node => cluster.AddBackend($"web{node.Index}", node, "app", "web"));

        worker.RestartWith(Releases.Programs(Releases.Of10d5ecc1));
        Wait.Until("the manager knows",
            () => !manager.Get("/v1/nodes/node2")["features"]!.AsArray().Any(one => (string?)one == "placement"));

        foreach (var option in new[] { "--replicas=2", "--node=node1", "--serve-starting" })
            Assert.Contains("earlier release", manager.TryCli("service", "update", option, "web").Error, StringComparison.Ordinal);
        var (project, file) = ($"{manager.Directory}/compose.yaml", $"{manager.Directory}/cluster.yaml");
        File.WriteAllText(project, "name: shop\nservices: {db: {restart: always, volumes: ['./data:/d']}}");
        File.WriteAllText(file, manager.Cli("import", "compose", project).Output);
        manager.Cli("apply", "-f", file);
        Assert.Contains("earlier release", manager.TryCli("compose", "up", "-f", project).Error, StringComparison.Ordinal);
        Assert.Equal("web1", manager.Cli("service", "rollout", "web", "--", "true").Text);
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void A_node_of_10d5ecc1_keeps_serving_a_service_that_keeps_the_clients_address()
    {
        using var lab = new ServiceCluster(nodes: 3);
        var (outside, earlier) = (lab.Cluster.Outside, lab.Cluster.Nodes[2]);
        lab.Do("service create --network app --keep-client-address --port 8080:80 web");
        lab.Do("service create --network app --keep-client-address --port 8081:80 old");
        lab.Backend("web1", lab.Two, "web");
        lab.Backend("old1", earlier, "old");
        Assert.Contains("--keep-client-address", lab.One.TryCli("cluster", "downgrade", "--check").Output, StringComparison.Ordinal);

        earlier.PowerOff();
        earlier.Programs = Releases.Programs(Releases.Of10d5ecc1);
        earlier.Boot();
        lab.Backend("old2", earlier, "old");

        Wait.Until("inspect names it", () => lab.Do("service inspect web").Contains("address: node3", StringComparison.Ordinal));
        lab.Reaches(outside, "192.0.2.1:8081", "old2");
        lab.Reaches(outside, "192.0.2.3:8080", "web1");
        Assert.Equal(ServiceCluster.OutsideAddress, lab.Ask(outside, "192.0.2.1:8080")[1]);
        Assert.Contains("earlier release", lab.One.TryCli("service", "create", "--network", "app", "--keep-client-address", "new").Error,
            StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void Catalog_settings_and_tokens_outlast_a_manager_of_10d5ecc1_and_are_refused_beside_it()
    {
        using var managers = new ManagersCluster(workers: 0);
        var (present, earlier) = (managers.Nodes[0], managers.Nodes[1]);
        ManagersCluster.UntilVoters(present, 3);
        present.Cli("network", "create", "catalog");
        present.Cli("service", "create", "--network", "catalog", "--unlisted", "--catalog-name", "site", "shop");
        present.Cli("catalog-token", "create", "proxy");
        var obstacles = present.TryCli("cluster", "downgrade", "--check", "--to", "0.3").Output;
        Assert.All(["--unlisted", "--catalog-name", "catalog-token proxy"],
            text => Assert.Contains(text, obstacles, StringComparison.Ordinal));

        earlier.RestartWith(Releases.Programs(Releases.Of10d5ecc1));
        ManagersCluster.UntilVoters(earlier, 3);
        earlier.Cli("service", "update", "--alias", "www", "shop");

        Wait.Until("its release is known", () => !$"{present.Get($"/v1/nodes/{earlier.Name}")["features"]}".Contains("catalog-access"));
        Wait.Until("the change is known", () => $"{present.Get("/v1/services/shop")["aliases"]}".Contains("www"));
        var service = present.Get("/v1/services/shop");
        Assert.Equal((true, "site"), ((bool?)service["unlisted"], (string?)service["catalogName"]));
        string[][] refused = [["catalog-token", "create", "other"], ["service", "create", "--network", "catalog", "--unlisted", "other"]];
        Assert.All(refused, command => Assert.Contains("earlier release", present.TryCli(command).Error, StringComparison.Ordinal));
        Assert.Equal("proxy", present.Cli("catalog-token", "revoke", "proxy").Text);
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void A_node_of_10d5ecc1_neither_lifts_an_enforced_policy_nor_gets_around_it()
    {
        using var lab = new ServiceCluster();
        lab.Do("policy allow --network app web db:80");
        lab.Do("policy mode --network app --ingress enforce");
        lab.Do("network create later");
        var (db, other) = (ServiceCluster.Serve(lab.Cluster.Attach("db", lab.One, "app")), lab.Cluster.Attach("other", lab.Two, "app"));
        var web = lab.Cluster.Attach("web", lab.One, "app");
        Assert.Contains("network app", lab.One.TryCli("cluster", "downgrade", "--check", "--to", "0.3").Output, StringComparison.Ordinal);

        lab.Two.RestartWith(Releases.Programs(Releases.Of10d5ecc1));

        Wait.Until("the manager knows", () => !$"{lab.One.Get("/v1/nodes/node2")["features"]}".Contains("\"policy\""));
        Assert.NotEqual(PolicyCluster.Answered, lab.Try(other.Netns, $"{db.Address}:80", timeoutMs: 2000));
        Assert.Equal(PolicyCluster.Answered, lab.Try(web.Netns, $"{db.Address}:80"));
        Assert.All([lab.One.TryCli("policy", "mode", "--network", "later", "--ingress", "enforce"),
            lab.Two.TryCli("run", "--network", "app", "--", "true")],
            refused => Assert.Contains("node 'node2' runs an earlier release", refused.Error, StringComparison.Ordinal));

        lab.Two.RestartWith(null);
        foreach (var programs in new[] { Releases.Programs(Releases.Of10d5ecc1), null })
        {
            lab.One.RestartWith(programs);
            // The VNI of an enforced network is out of the earlier release's range.
            Wait.Until("only this release rewrites the network", () => Commands.Run("curl", "-sS", "--unix-socket", lab.One.Socket,
                "-X", "PATCH", "http://localhost/v1/networks/app", "-d", """{"labels":{"new":"yes"}}""").Output
                .Contains(programs is null ? "\"new\":\"yes\"" : "\"field\":\"vni\"", StringComparison.Ordinal));
            Assert.NotEqual(PolicyCluster.Answered, lab.Try(other.Netns, $"{db.Address}:80", timeoutMs: 2000));
        }
        Assert.Matches("enforce(?s:.*)web +db:80", lab.Do("policy ls"));
        Wait.Until("the rule works", () => lab.Try(web.Netns, $"{db.Address}:80", timeoutMs: 2000) == PolicyCluster.Answered);
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void Egress_rules_and_multicast_outlast_a_manager_of_10d5ecc1_and_are_refused_beside_it()
    {
        using var lab = new ServiceCluster();
        lab.Do("vip create --address 192.0.2.100/24 --vrid 60 --interface eth0 partner");
        lab.Do("egress add --network app --to internet --vip partner");
        lab.Do("network update --multicast app");
        Assert.Matches("(?s)--egress.*--multicast", lab.One.TryCli("cluster", "downgrade", "--check", "--to", "0.3").Output);

        lab.One.RestartWith(Releases.Programs(Releases.Of10d5ecc1));
        foreach (var path in new[] { "networks/app", "vips/partner" })
            Wait.Until($"it has rewritten {path}", () => Commands.Run("curl", "-fsS", "--unix-socket", lab.One.Socket, "-X", "PATCH",
                $"http://localhost/v1/{path}", "-d", """{"labels":{"old":"yes"}}""").Code == 0);
        lab.One.RestartWith(null);
        lab.Two.RestartWith(Releases.Programs(Releases.Of10d5ecc1));

        Wait.Until("the manager knows", () => !$"{lab.One.Get("/v1/nodes/node2")["features"]}".Contains("fixed-egress"));
        Assert.Matches("app +any +internet +partner", lab.Do("egress ls"));
        Assert.True((bool?)lab.One.Get("/v1/networks/app")["multicast"]);
        Assert.All(
            [
                lab.One.TryCli("egress", "add", "--network", "app", "--to", "10.9.0.1", "--vip", "partner"),
                lab.One.TryCli("network", "create", "--multicast", "more"), lab.Two.TryCli("run", "--network", "app", "--", "true"),
            ],
            refused => Assert.Contains("node 'node2' runs an earlier release", refused.Error, StringComparison.Ordinal));
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void Token_labels_block_a_downgrade_and_are_refused_with_a_node_of_10d5ecc1()
    {
        using var managers = new ManagersCluster(workers: 0);
        var (present, earlier) = (managers.Nodes[0], managers.Nodes[1]);
        ManagersCluster.UntilVoters(present, 3);
        var id = (string)present.CliJson("token", "create", "--label", "rack=a", "worker")["id"]!;
        Assert.Contains($"token {id}", present.TryCli("cluster", "downgrade", "--check", "--to", "0.3").Output, StringComparison.Ordinal);

        earlier.RestartWith(Releases.Programs(Releases.Of10d5ecc1));
        ManagersCluster.UntilVoters(earlier, 3);
        Wait.Until("the managers know",
            () => !present.Get("/v1/nodes/node2")["features"]!.AsArray().Any(one => (string?)one == "token-labels"));

        Assert.Contains(id, earlier.Cli("token", "ls").Output, StringComparison.Ordinal);
        Assert.All([present.TryCli("token", "create", "--label=b=c", "worker"), present.TryCli("token", "update", "--label-add=b=c", id)],
            refused => Assert.Contains("node 'node2' runs an earlier release", refused.Error, StringComparison.Ordinal));
        present.Cli("token", "create", "worker");
        present.Cli("token", "update", "--label-rm", "rack", id);
        present.Cli("cluster", "downgrade", "--check", "--to", "0.3");
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void A_plain_floating_VIP_has_one_holder_after_a_downgrade_to_10d5ecc1_and_an_upgrade()
    {
        using var bed = new FloatingVip.VipBed();
        var holder = bed.First;
        bed.Create("vrrp");
        bed.AwaitOwner(holder);

        foreach (var programs in new[] { Releases.Programs(Releases.Of10d5ecc1), holder.Programs })
        {
            // This leaves the address in the kernel, as a restart does.
            holder.Kill();
            holder.Programs = programs;
            holder.Start();
            bed.AwaitOwner(holder);
            holder.Stop();
            bed.AwaitOwner(bed.Second);
            holder.Start();
            bed.AwaitOwner(holder);
        }
    }
}
