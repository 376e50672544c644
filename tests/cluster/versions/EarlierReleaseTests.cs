using OverlayNet.ClusterTests.Consul;
using OverlayNet.ClusterTests.FloatingVip;
using OverlayNet.ClusterTests.Health;
using OverlayNet.ClusterTests.Readable;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;
using OverlayNet.TestHarness.Compatibility;
using OverlayNet.TestHarness.Managers;
using OverlayNet.TestHarness.Tunnels;

namespace OverlayNet.ClusterTests.Versions;

/// <summary>The programs of an earlier commit of this repository beside the present ones, under three managers on etcd.</summary>
public sealed class EarlierReleaseTests(ITestOutputHelper output)
{
    private const int Rounds = 3;

    /// <summary>OVERLAYNET_PREVIOUS, else every release.</summary>
    public static TheoryData<string> Commits =>
        Environment.GetEnvironmentVariable("OVERLAYNET_PREVIOUS") is { Length: > 0 } commit ? [commit] : Releases.Each;

    [Theory]
    [MemberData(nameof(Commits))]
    [Trait("Category", "Soak")]
    public void Managers_go_from_an_earlier_release_to_this_one_and_back_under_requests(string commit)
    {
        var earlier = Programs(commit);
        using var managers = new ManagersCluster(workers: 1);
        var clients = managers.Nodes.Select(managers.Populate).ToList();
        ManagersCluster.UntilVoters(managers.Nodes[0], 3);
        foreach (var client in clients)
            Wait.Until($"{client.Name} is answered", () => client.Exec("curl", "-s", "-m", "2", "http://web/").Code == 0);
        var steady = clients.Select(client => client.AskSteadily("http://web/")).ToList();
        for (var round = 0; round < Rounds; round++)
        {
            foreach (var programs in new[] { earlier, null })
            {
                foreach (var node in managers.Nodes)
                {
                    node.Stop();
                    node.Programs = programs;
                    node.Start();
                    ManagersCluster.UntilVoters(node, 3);
                    var name = $"r{round}{(programs is null ? "n" : "o")}{node.Index}";
                    var container = managers.Cluster.Attach(name, node, ManagersCluster.Network);
                    foreach (var client in clients)
                        Wait.Until($"{client.Name} knows {name}", () => client.Exec("dig", "+short", name).Text == container.Address);
                    container.Remove();
                    foreach (var client in clients)
                        Wait.Until($"{client.Name} has forgotten {name}", () => client.Exec("dig", "+short", name).Text.Length == 0);
                }
            }
        }
        foreach (var result in steady.Select(client => client.Finish()))
        {
            output.WriteLine($"{result.Ok} answered, {result.Failed} failed, slowest {result.SlowestMs:F0} ms; held " +
                $"connection: {result.HeldExchanges} exchanges, {result.HeldError ?? "never lost"}");
            Assert.True(result.Failed == 0, string.Join('\n', result.Errors));
            Assert.Null(result.HeldError);
        }
    }

    [Theory]
    [MemberData(nameof(Commits))]
    [Trait("Category", "Soak")]
    public void Consul_registrations_work_during_an_upgrade(string commit)
    {
        var earlier = Programs(commit);
        using var cluster = Cluster.Start(2, 4, "consul.listen: 127.0.0.1:8500");
        var (manager, worker) = (cluster.Nodes[0], cluster.Nodes[1]);
        var (first, second) = (new ConsulClient(manager.Netns), new ConsulClient(worker.Netns));
        manager.Cli("network", "create", "app");
        var containers = cluster.Nodes.Select(node => cluster.Attach($"web{node.Index}", node, "app")).ToList();
        string Web(int i) => $"{{'Name':'web','ID':'w{i}','Address':'{containers[i].Address}','Port':80,'Check':{{'TTL':'10m'}}}}";
        Restart(manager, earlier);
        var expected = IsBefore10d5ecc1(commit) ? 500 : 200;
        Wait.Until($"node checks get {expected}", () => second.TryPut("maintenance?enable=false") == expected);

        first.Register(Web(0));
        second.Until("web", "w0:80");
        second.Register(Web(1));
        second.Put("check/pass/service:w1");
        Assert.All([first, second], client => client.Until("web?passing", "w1:80"));

        Restart(manager, null);
        Wait.Until("node checks are accepted", () => first.TryPut("maintenance?enable=false") == 200);
        first.Register("{'Name':'web','Port':81}");
        first.Put("check/pass/service:w0");
        second.Until("web?passing", "w0:80 web:81 w1:80");
        Restart(worker, earlier);
        first.Put("service/deregister/web");
        first.Put("service/deregister/w0");
        second.Until("web", "w1:80");

        static void Restart(ClusterNode node, string? programs)
        {
            node.Stop();
            node.Programs = programs;
            HostServiceTests.Start(node);
        }
    }

    [Theory]
    [MemberData(nameof(Commits))]
    [Trait("Category", "Soak")]
    public void The_health_summary_covers_an_earlier_worker_and_is_stale_under_a_manager_without_it(string commit)
    {
        var earlier = Programs(commit);
        using var cluster = Cluster.Start(2);
        var (manager, worker) = (cluster.Nodes[0], cluster.Nodes[1]);
        Restart(worker, earlier);
        manager.Cli("network", "create", "app");
        manager.Cli("service", "create", "--network", "app", "web");
        cluster.Attach("web1", worker, "app", "web").Remove();
        var since = cluster.Nodes.Take(1).UntilHealth("service web", "down");
        using var upstream = cluster.ServeUpstreamDns();
        cluster.Nodes.Take(1).UntilHealth("node node2", "ok");

        Restart(worker, null);
        Assert.Equal(since, cluster.Nodes.UntilHealth("service web", "down"));
        Restart(manager, earlier);
        if (IsBefore10d5ecc1(commit))
            Wait.Until("the summary is stale",
                () => $"{worker.Summary()["staleReason"]}".Contains("earlier release", StringComparison.Ordinal));
        else
            Assert.Equal(since, cluster.Nodes.UntilHealth("service web", "down"));
        Restart(manager, null);
        Assert.Equal(since, cluster.Nodes.UntilHealth("service web", "down"));

        static void Restart(ClusterNode node, string? programs)
        {
            node.Stop();
            node.Programs = programs;
            node.Start();
        }
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void A_node_of_10d5ecc1_keeps_its_diverged_copy_until_the_choice_and_a_manager_of_it_opens_the_result()
    {
        using var world = Recovery.OneManager(workers: 1);
        var (manager, worker) = (world.Nodes[0], world.Nodes[1]);
        Downgrade(worker);
        manager.SaveDisk();
        manager.Cli("network", "create", "later");
        using var traffic = Recovery.Traffic(world.Populate(worker), "web");

        Recovery.RollBack(manager);

        Recovery.UntilStatus(manager, "on node2 has diverged");
        worker.Cli("network", "inspect", "later");
        Recovery.Keep(manager);
        Wait.Until("it follows", () => Recovery.Generation(worker) == Recovery.Generation(manager), Recovery.Limit);
        Downgrade(manager);
        Recovery.Converge(manager, world.Nodes);
        Recovery.AssertUninterrupted(traffic);

        static void Downgrade(ClusterNode node)
        {
            node.Stop();
            node.Programs = Programs(Releases.Of10d5ecc1);
            node.Start();
        }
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

        worker.Stop();
        worker.Programs = Programs(Releases.Of10d5ecc1);
        worker.Start();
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

        foreach (var programs in new[] { Programs(Releases.Of10d5ecc1), null })
        {
            worker.Stop();
            worker.Programs = programs;
            worker.Start();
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

        worker.Stop();
        worker.Programs = Programs(Releases.Of10d5ecc1);
        worker.Start();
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
        earlier.Programs = Programs(Releases.Of10d5ecc1);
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
        present.Cli("service", "create", "--network", "catalog", "--unlisted", "--catalog-name", "site", "web");
        present.Cli("catalog-token", "create", "proxy");
        var obstacles = present.TryCli("cluster", "downgrade", "--check", "--to", "0.3").Output;
        Assert.All(["--unlisted", "--catalog-name", "catalog-token proxy"],
            text => Assert.Contains(text, obstacles, StringComparison.Ordinal));

        earlier.Stop();
        earlier.Programs = Programs(Releases.Of10d5ecc1);
        earlier.Start();
        Wait.Until("the earlier manager changes the service", () => earlier.TryCli("service", "update", "--alias", "www", "web").Code == 0);

        Wait.Until("its release is known", () => !$"{present.Get($"/v1/nodes/{earlier.Name}")["features"]}".Contains("catalog-access"));
        Wait.Until("the change is known", () => $"{present.Get("/v1/services/web")["aliases"]}".Contains("www"));
        var service = present.Get("/v1/services/web");
        Assert.Equal((true, "site"), ((bool?)service["unlisted"], (string?)service["catalogName"]));
        string[][] refused = [["catalog-token", "create", "other"], ["service", "create", "--network", "catalog", "--unlisted", "other"]];
        Assert.All(refused, command => Assert.Contains("earlier release", present.TryCli(command).Error, StringComparison.Ordinal));
        Assert.Equal("proxy", present.Cli("catalog-token", "revoke", "proxy").Text);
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

        earlier.Stop();
        earlier.Programs = Programs(Releases.Of10d5ecc1);
        earlier.Start();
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

        foreach (var programs in new[] { Programs(Releases.Of10d5ecc1), holder.Programs })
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

    [Fact]
    [Trait("Category", "Soak")]
    public void A_daemon_that_cannot_encrypt_is_named_and_sends_nothing_in_the_clear()
    {
        var earlier = Programs(Releases.Of6af670d);
        using var world = new EncryptedCluster(2);
        var node = world.Server.Node;
        world.Server.Start(Eavesdropper.Datagrams, "send", world.Client.Address!).Says("running");
        node.Stop();
        // That release does not know the setting.
        var configuration = $"{node.Directory}/config.yaml";
        File.WriteAllLines(configuration, File.ReadAllLines(configuration).Where(line => line != EncryptedCluster.Userspace));
        node.Programs = earlier;
        node.Start();

        Wait.Until("its kernel has refused the network twice", () => node.Log.Split("add vxlan").Length > 4, seen: () => node.Log);
        Assert.Contains("node 'node2' runs an earlier release", world.Manager.TryCli("network", "create", "--encrypted", "db").Error,
            StringComparison.Ordinal);
        node.Stop();
        node.Programs = null;
        node.Configure(EncryptedCluster.Userspace);
        node.Start();
        world.UntilEcho();
        Assert.Equal(0, world.Judge.Readable);
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void An_encrypted_network_keeps_its_keys_from_a08996e_to_this_release_and_back()
    {
        var earlier = Programs(Releases.OfA08996e);
        using var world = new EncryptedCluster(2);
        var node = world.Server.Node;
        string Key() => (string)world.Manager.CliJson("node", "inspect", node.Name)[0]!["tunnel"]!["active"]!["publicKey"]!;
        foreach (var programs in new[] { earlier, null, earlier })
        {
            var before = Key();
            node.Stop();
            node.Programs = programs;
            node.Start();
            world.UntilEcho();
            Assert.Equal(before, Key());
            // The next release starts on a key that this one has stored.
            world.Rotate(node.Name);
            Assert.NotEqual(before, Key());
        }
        Assert.Equal(0, world.Judge.Readable);
    }

    [Theory]
    [Trait("Category", "Soak")]
    [InlineData(1)]
    [InlineData(2)]
    public void A_peering_works_while_the_importer_or_the_exporter_runs_a08996e(int site)
    {
        using var sites = new Sites(1, 1);
        var (home, other, node) = (sites[1].Manager, sites[2].Manager, sites[site].Manager);
        using var traffic = Recovery.Traffic(sites[1].Client, sites[1].Client.Exec("dig", "+short", "web-dc2").Text);
        foreach (var (programs, name) in new[] { (Programs(Releases.OfA08996e), "earlier"), (null, "present") })
        {
            node.Stop();
            node.Programs = programs;
            node.Start();
            other.Cli("service", "create", "--network", "app", "--port", "80", "--export", "dc1", name);
            sites.Cluster.AddBackend($"{name}-1", other, "app", name);
            Wait.Until($"{name} is imported", () => home.TryCli("service", "import", $"dc2:app/{name}").Code == 0);
            Wait.Until($"{name} answers", () => sites[1].Ask($"{name}-dc2") == $"{name}-1", Recovery.Limit);
            Array.ForEach([home, other], manager => manager.Cli("tunnel", "rotate"));
        }
        Recovery.AssertUninterrupted(traffic);
    }

    [Theory]
    [Trait("Category", "Soak")]
    [InlineData(1)]
    [InlineData(2)]
    public void A_gateway_forwards_while_the_importer_or_the_gateway_runs_a08996e(int site)
    {
        using var sites = new Sites(1, 2);
        var node = sites[site].Manager;
        node.Stop();
        node.Programs = Programs(Releases.OfA08996e);
        node.Start();
        Wait.Until("the registry answers", () => node.TryCli("token", "ls").Code == 0);

        using var traffic = Recovery.Traffic(sites[1].Client, Gateways.Use(sites));

        Recovery.AssertUninterrupted(traffic);
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void What_the_upgrade_page_lists_was_accepted_by_6af670d_and_its_objects_are_kept()
    {
        using var requests = new RefusedRequests(Programs(Releases.Of6af670d));

        Assert.All(requests.Send(), request => request.Result.Succeeded());

        var node = requests.Manager;
        List<string> Objects() => [.. ReleasedData.KindsWithId.SelectMany(
            kind => node.CliJson(kind, "ls").AsArray().Select(one => $"{kind} {one!["name"]}")).Order(StringComparer.Ordinal)];
        var before = Objects();
        node.Stop();
        node.Programs = null;
        node.Start();
        Wait.Until("the registry answers", () => node.TryCli("token", "ls").Code == 0);
        Assert.Equal(before, Objects());
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void A_witness_and_a_conversion_are_refused_until_the_last_a08996e_is_upgraded()
    {
        var earlier = Programs(Releases.OfA08996e);
        using var bed = new VipBed();
        var witness = bed.Cluster.AddNode();
        witness.Start();
        string[] join = ["join", "--witness", "--token", bed.Manager.Cli("token", "show", "--quiet", "manager").Text, bed.Manager.Address];
        bed.Create("vrrp", "--unicast", "--macvlan");

        Run(bed.Manager, earlier);
        Assert.NotEqual(0, witness.TryCli(join).Code);
        Assert.Equal(3, bed.Manager.CliJson("node", "ls").AsArray().Count);
        Run(bed.Manager, null);
        Run(bed.First, earlier);
        Assert.All([witness.TryCli(join), Update("--mode=fenced"), Update("--no-accept")],
            result => Assert.Contains("node 'node2' runs an earlier release", result.Error, StringComparison.Ordinal));

        Run(bed.First, null);
        witness.Cli(join);
        ManagersCluster.UntilVoters(bed.Manager, 2);
        Update("--mode=fenced").Succeeded();
        VipBed.AwaitState(bed.First, "holder");

        CommandResult Update(string option) => bed.Manager.TryCli("vip", "update", option, "front");
        void Run(ClusterNode node, string? programs)
        {
            node.Stop();
            node.Programs = programs;
            node.Start();
            Wait.Until($"{node.Name} has reported its release", () => bed.Manager.TryCli("node", "inspect", node.Name) is { Code: 0 } shown
                && shown.Output.Contains("vip-migration", StringComparison.Ordinal) == programs is null);
            bed.AwaitOwner(bed.First);
        }
    }

    private static bool IsBefore10d5ecc1(string revision) =>
        Commands.Run("git", "-C", Tree.Root, "merge-base", "--is-ancestor", Releases.Of10d5ecc1, revision).Code != 0;

    /// <summary>Built once for each commit.</summary>
    private static string Programs(string revision)
    {
        var commit = Commands.Run("git", "-C", Tree.Root, "rev-parse", revision).Succeeded().Text;
        var tree = Directory.CreateDirectory($"/var/cache/overlaynet-test/release-{commit}").FullName;
        // Releases since a08996e build a package, which the virtual machines and the data path benchmark use too.
        if (Releases.All.Skip(1).Any(release => commit.StartsWith(release, StringComparison.Ordinal)))
        {
            var package = Commands.Run(TimeSpan.FromMinutes(14), Path.Combine(Tree.Root, "tools/lib/released-package"), commit);
            Commands.Run("dpkg-deb", "--extract", package.Succeeded().Text, tree).Succeeded();
            return Path.Combine(tree, "usr/lib/overlaynet");
        }
        Commands.Run("bash", "-c", "git -C \"$0\" archive $1 | tar -xC $2", Tree.Root, commit, tree).Succeeded();
        Commands.Run(TimeSpan.FromMinutes(14), "env", $"CustomBeforeDirectoryBuildTargets={Tree.Library("released.targets")}",
            Path.Combine(tree, "tools", "build")).Succeeded();
        return Path.Combine(tree, "out");
    }
}
