using System.Text.Json.Nodes;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;
using OverlayNet.TestHarness.Tunnels;
using static OverlayNet.TestHarness.Managers.Recovery;

namespace OverlayNet.ClusterTests.Managers;

/// <summary>What a restore does to nodes, networks and containers that are newer than the backup.</summary>
public sealed class RestoreNewerStateTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_network_and_a_floating_VIP_from_the_backup_do_not_take_a_newer_node_s_address(bool onNewHost)
    {
        using var world = OneManager(workers: 1);
        var (manager, worker, backup) = (world.Nodes[0], world.Nodes[1], $"{world.Cluster.Directory}/backup");
        manager.Cli("network", "create", "--subnet", "10.50.0.0/24", "old");
        manager.Cli("service", "create", "--network", "old", "--port", "80", "idle");
        manager.Cli("vip", "create", "--address", "192.0.2.4/24", "--vrid", "51", "--interface", "eth0", "front");
        manager.Cli("backup", "--output", backup);
        manager.Cli("vip", "rm", "front");
        manager.Cli("service", "rm", "idle");
        manager.Cli("network", "rm", "old");
        var (routed, plain) = (world.Cluster.AddNode(), world.Cluster.AddNode());
        Commands.In(routed.Netns, "ip", "address", "add", "10.50.0.9/32", "dev", "eth0").Succeeded();
        Commands.In(routed.Netns, "ip", "route", "add", "192.0.2.0/25", "dev", "eth0", "src", "10.50.0.9").Succeeded();
        foreach (var node in new[] { manager, worker, plain })
            Commands.In(node.Netns, "ip", "route", "add", "10.0.0.0/8", "via", routed.Address).Succeeded();
        Commands.Run("sed", "-i", $"s/{routed.Address}$/10.50.0.9/", $"{routed.Directory}/config.yaml").Succeeded();
        Converge(manager, [manager, worker]);
        foreach (var node in new[] { routed, plain })
        {
            node.Start();
            node.Cli("join", "--token", Token(manager), manager.Address);
            world.Populate(node);
        }
        Converge(manager, world.Nodes);
        using var traffic = Traffic(world.Cluster.Attach("client", worker, App), "web");
        if (onNewHost)
        {
            Reinstall(manager);
            Commands.In(manager.Netns, "ip", "route", "add", "10.0.0.0/8", "via", routed.Address).Succeeded();
        }

        var listed = manager.Cli("restore", "--force", "--name", "node1", backup).Output;

        foreach (var node in onNewHost ? [routed, plain] : Array.Empty<ClusterNode>())
            Repair(node, "join", manager);
        foreach (var text in (string[])["old contains the address of node node3", "front has the address of node node4"])
        {
            Assert.Equal(!onNewHost, listed.Contains(text, StringComparison.Ordinal));
            UntilStatus(manager, text);
        }
        Wait.Until("no node is fit to hold the VIP", () => new[] { manager, worker }.All(
            node => node.Cli("vip", "explain", "front").Output.Contains("also the address of node node4", StringComparison.Ordinal)));
        manager.Cli("vip", "rm", "front");
        Converge(manager, world.Nodes);
        AssertUninterrupted(traffic);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Encryption_that_was_turned_off_for_a_node_without_WireGuard_stays_off_or_status_names_the_command(bool onNewHost)
    {
        using var world = OneManager(workers: 1, settings: EncryptedCluster.Userspace + "\n");
        var (manager, worker, backup) = (world.Nodes[0], world.Nodes[1], $"{world.Cluster.Directory}/backup");
        EncryptedCluster.UntilKeys(manager);
        manager.Cli("network", "update", "--encrypted", App);
        manager.Cli("backup", "--output", backup);
        manager.Cli("network", "update", "--encrypted=false", App);
        var plain = world.Cluster.AddNode();
        // It cannot store a key then, and so has no tunnel, whatever the kernel offers.
        Directory.CreateDirectory($"{plain.State}/tunnel.json.new");
        plain.Start();
        world.Join(plain, "worker");
        world.Populate(plain);
        var client = world.Cluster.Attach("client", worker, App);
        Converge(manager, world.Nodes);
        if (onNewHost)
        {
            Reinstall(manager);
            var output = manager.Cli("restore", "--name", "node1", backup).Output;
            Assert.Contains("network app is encrypted;", output, StringComparison.Ordinal);
            UntilStatus(manager, "network 'app' is encrypted again");
            Repair(plain, "join", manager);
            Repair(manager, "network update --encrypted=false");
            Converge(manager, world.Nodes);
            UntilAnswered(client, "web");
            return;
        }
        using var traffic = Traffic(client, "web");

        var listed = Changes(manager.Cli("restore", "--force", backup));

        Assert.Contains(listed, line => line.EndsWith("stays off, because these nodes have no WireGuard: node3", StringComparison.Ordinal));
        Converge(manager, world.Nodes);
        AssertUninterrupted(traffic);
    }

    [Fact]
    public async Task A_network_keeps_its_newer_name_and_a_reused_VNI_on_a_new_host()
    {
        using var world = OneManager(workers: 1);
        var (manager, worker, backup) = (world.Nodes[0], world.Nodes[1], $"{world.Cluster.Directory}/backup");
        manager.Cli("network", "create", "--vni", "5000", "old");
        manager.Cli("network", "create", "before");
        manager.Cli("backup", "--output", backup);
        manager.Cli("network", "rm", "old");
        manager.Cli("network", "create", "--vni", "5000", "new");
        using (var api = new NodeApi(manager))
            await api.SendAsync(HttpMethod.Patch, "/v1/networks/before", new JsonObject { ["name"] = "after" });
        var newer = world.Cluster.AddNode();
        newer.Start();
        world.Join(newer, "worker");
        var clients = new List<SteadyClient>();
        foreach (var network in (string[])["new", "after"])
        {
            world.Cluster.Attach($"{network}-server", newer, network).Serve(80);
            clients.Add(Traffic(world.Cluster.Attach($"{network}-client", worker, network), $"{network}-server"));
        }
        Reinstall(manager);

        manager.Cli("restore", "--name", "node1", backup);

        UntilStatus(manager, "two networks had VNI 5000; 'old' now has");
        Repair(newer, "join", manager);
        Converge(manager, world.Nodes);
        manager.Cli("network", "inspect", "after");
        clients.ForEach(AssertUninterrupted);
    }

    [Fact]
    public void A_former_manager_s_host_that_joined_again_as_a_new_node_keeps_its_traffic()
    {
        using var world = new ManagersCluster(workers: 1, count: 2);
        var (manager, host, worker, backup) = (world.Nodes[0], world.Nodes[1], world.Nodes[2], $"{world.Cluster.Directory}/backup");
        Converge(manager, world.Nodes);
        manager.Cli("backup", "--output", backup);
        host.Cli("leave", "--force");
        Converge(manager, [manager, worker]);
        world.Join(host, "worker");
        world.Populate(host);
        using var traffic = Traffic(world.Cluster.Attach("client", worker, App), "web");
        Reinstall(manager);

        manager.Cli("restore", "--name", "node1", backup);

        UntilStatus(manager, "node node2 lost its membership");
        Repair(host, "join", manager);
        Converge(manager, world.Nodes);
        AssertUninterrupted(traffic);
    }

    [Fact]
    public void On_a_new_host_a_newer_node_keeps_its_traffic_until_it_is_removed()
    {
        using var world = OneManager(workers: 1);
        var (manager, worker, backup) = (world.Nodes[0], world.Nodes[1], $"{world.Cluster.Directory}/backup");
        manager.Cli("backup", "--output", backup);
        var newer = world.Cluster.AddNode();
        newer.Start();
        world.Join(newer, "worker");
        var backend = world.Cluster.AddBackend("web3", newer, App, "web");
        var client = world.Cluster.Attach("client", worker, App);
        using var traffic = Traffic(client, "web");
        Reinstall(manager);

        var listed = Changes(manager.Cli("restore", "--dry-run", "--name", "node1", backup));
        Assert.Empty(Directory.GetFiles(manager.State, "registry.db*"));
        Assert.Equal(listed, Changes(manager.Cli("restore", "--name", "node1", backup)));

        UntilStatus(newer, "run: overlaynet join");
        Wait.Until("the worker follows the restored registry", () => Generation(worker) > 1, Limit);
        foreach (var node in new[] { worker, newer })
        {
            node.Kill();
            node.Start();
        }
        UntilStatus(newer, "run: overlaynet join");
        AssertUninterrupted(traffic);
        Repair(manager, "node rm --force node3");
        Converge(manager, [manager, worker]);
        Assert.NotEqual(0, client.Exec("curl", "-s", "-m", "2", $"http://{backend.Address}/").Code);
    }

    [Fact]
    public void Nodes_that_lost_their_state_on_disk_keep_containers_that_are_newer_than_the_backup()
    {
        using var world = OneManager(workers: 1);
        var (manager, worker, backup) = (world.Nodes[0], world.Nodes[1], $"{world.Cluster.Directory}/backup");
        manager.Cli("backup", "--output", backup);
        var backend = world.Cluster.AddBackend("web2", worker, App, "web");
        var client = world.Cluster.Attach("client", manager, App);
        using var traffic = Traffic(client, backend.Address!);
        Converge(manager, world.Nodes);
        worker.Stop();
        manager.Stop();
        File.WriteAllText($"{worker.State}/snapshot.json", "");
        Commands.Run("sh", "-c", "rm -r $0/*", manager.State).Succeeded();

        manager.Start();
        manager.Cli("restore", "--name", "node1", backup);
        worker.Start();

        Array.ForEach(Directory.GetFiles(worker.State, "snapshot.json.damaged*"), File.Delete);
        Converge(manager, world.Nodes);
        UntilDaemonAnswersDns(client);
        AssertUninterrupted(traffic);
    }

    [Fact]
    public void A_manager_that_was_declared_destroyed_returns_with_containers_that_the_survivor_had_missed()
    {
        using var world = new ManagersCluster(workers: 0);
        var nodes = world.Nodes;
        Converge(nodes[0], nodes);
        nodes[0].PowerOff();
        Wait.Until("the others have a leader", () => nodes[1].TryCli("token", "rotate", "worker").Code == 0);
        using var traffic = Traffic(world.Populate(nodes[1]), "web");
        nodes[2].PowerOff();
        var reconnect = ManagersCluster.CutOff(nodes[1]);
        nodes[0].Boot();
        Repair(nodes[0], "recover --destroyed node2 node3");

        reconnect();
        nodes[2].Boot();
        UntilStatus(nodes[0], "the join tokens or CAs differ");
        Keep(nodes[0]);

        Converge(nodes[0], nodes);
        AssertUninterrupted(traffic);
        UntilAnswered(world.Cluster.Attach("late", nodes[0], App), "web2");
    }

    [Fact]
    public void A_network_that_was_created_again_on_its_subnet_stays_reachable_from_hosts()
    {
        using var world = OneManager(workers: 1);
        var (manager, backup) = (world.Nodes[0], $"{world.Cluster.Directory}/backup");
        manager.Cli("network", "create", "--subnet", "10.20.0.0/24", "shop");
        var older = (string)manager.CliJson("network", "inspect", "shop")[0]!["id"]!;
        manager.Cli("backup", "--output", backup);
        manager.Cli("network", "rm", "shop");
        manager.Cli("network", "create", "--subnet", "10.20.0.0/24", "shop");
        manager.Cli("service", "rm", "web");
        manager.Cli("service", "create", "--network", App, "--port", "81", "web");
        var container = world.Cluster.Attach("cart", world.Nodes[1], "shop");

        Assert.Contains("join the backup's service", manager.Cli("restore", "--force", backup).Output, StringComparison.Ordinal);

        Converge(manager, world.Nodes);
        Assert.All(world.Nodes, node => Commands.AsRootIn(node.Netns, "ping", "-c", "1", "-W", "10", container.Address!).Succeeded());
        UntilStatus(manager, "two networks were named");
        manager.Cli("network", "rm", older);
        Assert.DoesNotContain("network rm", Status(manager), StringComparison.Ordinal);
    }
}
