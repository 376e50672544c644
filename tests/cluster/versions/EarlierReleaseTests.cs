using OverlayNet.ClusterTests.Consul;
using OverlayNet.ClusterTests.FloatingVip;
using OverlayNet.ClusterTests.Readable;
using OverlayNet.TestHarness;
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
        var earlier = Releases.Programs(commit);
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
                    node.RestartWith(programs);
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
        var earlier = Releases.Programs(commit);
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
        var earlier = Releases.Programs(commit);
        using var cluster = Cluster.Start(2);
        var (manager, worker) = (cluster.Nodes[0], cluster.Nodes[1]);
        worker.RestartWith(earlier);
        manager.Cli("network", "create", "app");
        manager.Cli("service", "create", "--network", "app", "web");
        cluster.Attach("web1", worker, "app", "web").Remove();
        var since = cluster.Nodes.Take(1).UntilHealth("service web", "down");
        using var upstream = cluster.ServeUpstreamDns();
        cluster.Nodes.Take(1).UntilHealth("node node2", "ok");

        worker.RestartWith(null);
        Assert.Equal(since, cluster.Nodes.UntilHealth("service web", "down"));
        manager.RestartWith(earlier);
        if (IsBefore10d5ecc1(commit))
            Wait.Until("the summary is stale",
                () => $"{worker.Summary()["staleReason"]}".Contains("earlier release", StringComparison.Ordinal));
        else
            Assert.Equal(since, cluster.Nodes.UntilHealth("service web", "down"));
        manager.RestartWith(null);
        Assert.Equal(since, cluster.Nodes.UntilHealth("service web", "down"));
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void A_daemon_that_cannot_encrypt_is_named_and_sends_nothing_in_the_clear()
    {
        var earlier = Releases.Programs(Releases.Of6af670d);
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
        var earlier = Releases.Programs(Releases.OfA08996e);
        using var world = new EncryptedCluster(2);
        var node = world.Server.Node;
        string Key() => (string)world.Manager.CliJson("node", "inspect", node.Name)[0]!["tunnel"]!["active"]!["publicKey"]!;
        foreach (var programs in new[] { earlier, null, earlier })
        {
            var before = Key();
            node.RestartWith(programs);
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
        foreach (var (programs, name) in new[] { (Releases.Programs(Releases.OfA08996e), "earlier"), (null, "present") })
        {
            node.RestartWith(programs);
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
        node.RestartWith(Releases.Programs(Releases.OfA08996e));
        Wait.Until("the registry answers", () => node.TryCli("token", "ls").Code == 0);

        using var traffic = Recovery.Traffic(sites[1].Client, Gateways.Use(sites));

        Recovery.AssertUninterrupted(traffic);
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void What_the_upgrade_page_lists_was_accepted_by_6af670d_and_its_objects_are_kept()
    {
        using var requests = new RefusedRequests(Releases.Programs(Releases.Of6af670d));

        Assert.All(requests.Send(), request => request.Result.Succeeded());

        var node = requests.Manager;
        List<string> Objects() => [.. ReleasedData.KindsWithId.SelectMany(
            kind => node.CliJson(kind, "ls").AsArray().Select(one => $"{kind} {one!["name"]}")).Order(StringComparer.Ordinal)];
        var before = Objects();
        node.RestartWith(null);
        Wait.Until("the registry answers", () => node.TryCli("token", "ls").Code == 0);
        Assert.Equal(before, Objects());
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void A_witness_and_a_conversion_are_refused_until_the_last_a08996e_is_upgraded()
    {
        var earlier = Releases.Programs(Releases.OfA08996e);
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
            node.RestartWith(programs);
            Wait.Until($"{node.Name} has reported its release", () => bed.Manager.TryCli("node", "inspect", node.Name) is { Code: 0 } shown
                && shown.Output.Contains("vip-migration", StringComparison.Ordinal) == programs is null);
            bed.AwaitOwner(bed.First);
        }
    }

    private static bool IsBefore10d5ecc1(string revision) =>
        Commands.Run("git", "-C", Tree.Root, "merge-base", "--is-ancestor", Releases.Of10d5ecc1, revision).Code != 0;
}
