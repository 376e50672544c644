using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;
using static OverlayNet.TestHarness.Managers.Recovery;

namespace OverlayNet.ClusterTests.Managers;

/// <summary>Managers whose disks go back to a snapshot.</summary>
public sealed class RollbackTests
{
    [Fact]
    public void Newer_containers_networks_and_nodes_outlive_a_rollback_of_the_only_manager()
    {
        using var world = OneManager(workers: 1);
        var (cluster, manager, worker) = (world.Cluster, world.Nodes[0], world.Nodes[1]);
        var detached = cluster.Attach("detached", worker, App);
        manager.SaveDisk();
        worker.Cli("detach", "detached");
        var newer = cluster.AddNode();
        newer.Start();
        world.Join(newer, "worker");
        manager.Cli("network", "create", "--subnet", "10.11.0.0/24", "--subnet6", "fd00:11::/64", "shop");
        manager.Cli("service", "create", "--network", "shop", "--port", "8080:80", "cart");
        cluster.AddBackend("cart1", newer, "shop", "cart");
        using var traffic = Traffic(cluster.Attach("client", worker, "shop"), "cart");

        RollBack(manager);
        Keep(manager);

        UntilStatus(worker, $"previous copy of the cluster state is saved as {worker.State}/backups/discarded-");
        UntilStatus(manager, "node node3 lost its membership");
        Assert.Matches("node3 +unadmitted", manager.Cli("node", "ls").Output);
        UntilStatus(manager, "without the published port 8080:80");
        Repair(newer, "join", manager);
        Converge(manager, cluster.Nodes);
        AssertUninterrupted(traffic);
        Assert.Contains("was rolled back", Status(manager), StringComparison.Ordinal);
        Assert.Empty(detached.Exec("ip", "-o", "link", "show", "type", "veth").Output);
        UntilAnswered(cluster.Attach("late", manager, "shop"), "cart1");
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_node_that_returns_after_the_manager_has_passed_its_revision_notices_and_lists_conflicts(bool hasSnapshotClock)
    {
        using var world = OneManager(workers: 1);
        var (cluster, manager, worker) = (world.Cluster, world.Nodes[0], world.Nodes[1]);
        manager.SaveDisk();
        var loser = cluster.Attach("loser", worker, App, null, "--ip", "10.10.0.50");
        cluster.Attach("kept", worker, App, "web", "--ip", "10.10.0.51").Serve(80);
        Converge(manager, cluster.Nodes);
        var revision = (long)worker.Status()["registryRevision"]!;
        worker.Stop();
        if (hasSnapshotClock)
            ShiftClock(manager, "-2d");
        RollBack(manager);
        Converge(manager, [manager]);
        var winner = cluster.Attach("winner", manager, App, null, "--ip", "10.10.0.50");
        for (var i = 0; i < revision; i++)
            manager.Cli("node", "update", "--label-add", $"round={i}", "node1");

        worker.Start();
        Keep(manager);

        UntilStatus(manager, "container 'loser' was disconnected");
        Wait.Until("its interface is gone", () => loser.Exec("ip", "-o", "link", "show", "type", "veth").Output.Length == 0);
        if (hasSnapshotClock)
        {
            UntilStatus(worker, "run: overlaynet attach");
            Wait.Until("the notices have both dates", () => manager.CliJson("node", "inspect", "node1")[0]!["conflicts"]!.AsArray()
                .All(conflict => conflict!["nodeClockUnixMs"] is not null));
            manager.Stop();
            ShiftClock(manager, null);
            manager.Start();
            UntilStatus(manager, "was rolled back");
        }
        Repair(worker, "attach");
        Wait.Until("the conflict is dropped", () => !manager.Cli("node", "inspect", "node2").Output.Contains("was disconnected"));
        Converge(manager, cluster.Nodes);
        UntilAnswered(winner, "kept");
        UntilAnswered(loser, "10.10.0.51");
    }

    [Theory]
    [InlineData("a second manager")]
    [InlineData("a second manager after a restore")]
    [InlineData("a restore")]
    public void A_rollback_is_not_hidden_by_what_happens_before_the_first_node_returns(string what)
    {
        using var world = OneManager(workers: 1, settings: "tunnel.userspace: true\n");
        var (cluster, manager, worker, backup) = (world.Cluster, world.Nodes[0], world.Nodes[1], $"{world.Cluster.Directory}/backup");
        manager.SaveDisk();
        if (what.EndsWith("after a restore", StringComparison.Ordinal))
        {
            manager.Cli("backup", "--output", backup);
            manager.Cli("restore", "--force", backup);
            Converge(manager, cluster.Nodes);
        }
        manager.Cli("network", "update", "--encrypted", App);
        using var traffic = Traffic(world.Populate(worker), "web");
        Converge(manager, cluster.Nodes);
        var revision = (long)worker.Status()["registryRevision"]!;
        var reconnect = BlockPorts(worker, "7373");
        RollBack(manager);
        for (var i = 0; i < revision; i++)
            manager.Cli("node", "update", "--label-add", $"round={i}", "node1");

        if (what == "a restore")
        {
            manager.Cli("backup", "--output", backup);
            manager.Cli("restore", "--force", backup);
        }
        else
        {
            var second = cluster.AddNode();
            second.Configure("tunnel.userspace: true");
            second.Start();
            world.Join(second, "manager");
            ManagersCluster.UntilVoters(manager, 2);
        }
        reconnect();
        if (what != "a restore")
            Keep(manager);

        Converge(manager, cluster.Nodes);
        AssertUninterrupted(traffic);
        Assert.True((bool)manager.CliJson("network", "inspect", App)[0]!["encrypted"]!);
        Assert.Equal(what != "a restore", Status(manager).Contains("was rolled back", StringComparison.Ordinal));
    }

    [Fact]
    public void A_restore_over_an_unnoticed_rollback_keeps_a_node_that_joined_after_the_snapshot()
    {
        using var world = OneManager(workers: 0);
        var (manager, backup) = (world.Nodes[0], $"{world.Cluster.Directory}/backup");
        manager.SaveDisk();
        var newer = world.Cluster.AddNode();
        newer.Start();
        world.Join(newer, "worker");
        using var traffic = Traffic(world.Populate(newer), "web");
        var revision = (long)manager.CliJson("backup", "--output", backup)["revision"]!;
        var reconnect = BlockPorts(newer, "7373");
        RollBack(manager);
        for (var i = 0; i < revision; i++)
            manager.Cli("node", "update", "--label-add", $"round={i}", "node1");

        Assert.Contains("node2 is in the backup but not", manager.Cli("restore", "--force", backup).Output, StringComparison.Ordinal);

        reconnect();
        Repair(newer, "join", manager);
        Converge(manager, world.Nodes);
        AssertUninterrupted(traffic);
    }

    [Fact]
    public void A_state_directory_that_is_rolled_back_under_running_containers_costs_them_nothing()
    {
        using var world = OneManager(workers: 0);
        var node = world.Nodes[0];
        Converge(node, [node]);
        node.Stop();
        Commands.Run("cp", "-a", node.State, $"{node.State}.saved").Succeeded();
        node.Start();
        Converge(node, [node]);
        using var traffic = Traffic(world.Populate(node), "web");
        Converge(node, [node]);

        node.Stop();
        // The socket of the file-descriptor store belongs to a running process, not to the disk.
        Commands.Run("sh", "-c", "rm $0/registry.db* $0.saved/keeper.sock && cp -a $0.saved/. $0", node.State).Succeeded();
        node.Start();
        Take(node, node);

        Converge(node, [node]);
        AssertUninterrupted(traffic);
    }

    [Fact]
    public void A_silent_node_keeps_its_encrypted_traffic_in_a_rollback_across_a_key_rotation()
    {
        using var world = OneManager(workers: 2, settings: "tunnel.userspace: true\n");
        var (manager, worker, silent) = (world.Nodes[0], world.Nodes[1], world.Nodes[2]);
        manager.Cli("network", "update", "--encrypted", App);
        world.Populate(silent);
        var client = world.Cluster.Attach("client", worker, App);
        manager.SaveDisk();
        manager.Cli("tunnel", "rotate", "--all");
        Converge(manager, world.Nodes);
        var reconnect = BlockPorts(silent, "7373");
        using var traffic = Traffic(client, "web");

        RollBack(manager);
        Keep(manager);

        Wait.Until("the worker follows the new generation", () => Generation(worker) > 1, Limit);
        UntilStatus(manager, "node rm --force node3");
        Assert.Equal(20, client.Ask("http://web/", 20).Count);
        reconnect();
        Converge(manager, world.Nodes);
        AssertUninterrupted(traffic);
    }

    [Theory]
    [InlineData("rollback")]
    [InlineData("restore")]
    public void Workers_that_no_member_knows_are_listed_and_keep_their_addresses(string loss)
    {
        using var world = OneManager(workers: 0);
        var (cluster, manager, backup) = (world.Cluster, world.Nodes[0], $"{world.Cluster.Directory}/backup");
        manager.Cli("backup", "--output", backup);
        manager.SaveDisk();
        ClusterNode[] workers = [cluster.AddNode(), cluster.AddNode()];
        Array.ForEach(workers, node => node.Start());
        Array.ForEach(workers, node => world.Join(node, "worker"));
        world.Populate(workers[1]);
        using var traffic = Traffic(cluster.Attach("client", workers[0], App), "web");

        if (loss == "rollback")
        {
            RollBack(manager);
            Keep(manager);
        }
        else
        {
            Reinstall(manager);
            manager.Cli("restore", "--name", "node1", backup);
        }

        UntilStatus(manager, "have reported their containers: node2, node3");
        UntilStatus(manager, "those that are running (node2, node3)");
        Assert.Contains("node2", manager.TryCli("service", "create", "--network", App, "early").Error, StringComparison.Ordinal);
        Array.ForEach(workers, node => Repair(node, "join", manager));
        Converge(manager, cluster.Nodes);
        AssertUninterrupted(traffic);
    }

    [Fact]
    public void A_state_directory_that_is_replaced_by_its_copy_keeps_DNS()
    {
        using var world = OneManager(workers: 0);
        var node = world.Nodes[0];
        var client = world.Populate(node);
        node.Stop();
        Commands.Run("sh", "-c", "cp -a $0 $0.saved && rm -r $0/* && cp -a $0.saved/. $0", node.State).Succeeded();

        node.Start();

        UntilDaemonAnswersDns(client);
        Assert.Single(Commands.Run("pgrep", "-f", $"keeper {node.State}/keeper.sock").Lines);
    }

    [Fact]
    public void A_rollback_across_a_CA_rotation_is_repaired_by_joining_again()
    {
        using var world = new ManagersCluster(workers: 1);
        var nodes = world.Nodes;
        Converge(nodes[0], nodes);
        nodes[0].SaveDisk();
        RotateAuthority(nodes[0], nodes);
        using var traffic = Traffic(world.Populate(nodes[^1]), "web");

        RollBack(nodes[0]);

        var (outsider, manager) = (nodes[0], nodes[1]);
        UntilStatus(manager, $"node {outsider.Name} has another CA");
        Repair(outsider, "join", manager);
        Converge(manager, nodes);
        AssertUninterrupted(traffic);
    }
}
