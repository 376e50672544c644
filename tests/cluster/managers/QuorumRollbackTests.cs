using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;
using static OverlayNet.TestHarness.Managers.Recovery;

namespace OverlayNet.ClusterTests.Managers;

/// <summary>Rollbacks in a cluster with several managers, where the majority decides which history continues.</summary>
public sealed class QuorumRollbackTests
{
    [Fact]
    public void Three_managers_that_are_all_rolled_back_keep_a_workers_containers()
    {
        using var world = new ManagersCluster(workers: 1);
        ClusterNode[] managers = [.. world.Nodes.Take(3)];
        Converge(managers[0], world.Nodes);
        var before = Generation(managers[0]);
        managers[0].SaveDisk(managers[1..]);
        using var traffic = Traffic(world.Populate(world.Nodes[3]), "web");

        RollBack(managers);

        Converge(managers[1], world.Nodes);
        AssertUninterrupted(traffic);
        Assert.True(Generation(managers[0]) > before);
        ManagersCluster.UntilVoters(managers[0], 3);
    }

    [Fact]
    public void The_first_manager_rolled_back_to_when_it_was_alone_and_had_another_CA_yields_to_the_majority()
    {
        using var world = new ManagersCluster(workers: 1, managers: false);
        var nodes = world.Nodes;
        nodes[0].SaveDisk();
        world.Join(nodes[1], "manager");
        world.Join(nodes[2], "manager");
        nodes[1].Cli("network", "create", "unused");
        Converge(nodes[1], nodes);
        var before = Generation(nodes[1]);
        RotateAuthority(nodes[1], nodes);

        RollBack(nodes[0]);
        UntilStatus(nodes[0], "has another CA");
        world.Cluster.Attach("meanwhile", nodes[0], App);
        nodes[0].Cli("join", "--token", Token(nodes[1], "manager"), nodes[1].Address);

        Converge(nodes[1], nodes);
        ManagersCluster.UntilVoters(nodes[0], 3);
        Assert.Equal(before, Generation(nodes[0]));
        nodes[0].Cli("network", "inspect", "unused");
        nodes[1].Cli("endpoint", "inspect", "meanwhile");
        Assert.Contains("unused", nodes[0].Cli("restore", "--dry-run", NamedBackup(nodes[0], "rebuild")).Output);
        Assert.Empty(Directory.GetFiles(nodes[0].State, "registry.db*", SearchOption.AllDirectories));
    }

    [Fact]
    public void A_rolled_back_manager_waits_for_newer_managers_until_they_are_declared_lost()
    {
        using var world = OneManager(workers: 2);
        var nodes = world.Nodes;
        nodes[0].SaveDisk();
        nodes[0].Cli("node", "promote", "node2");
        ManagersCluster.UntilVoters(nodes[0], 2);
        Converge(nodes[0], nodes);
        using var traffic = Traffic(world.Populate(nodes[2]), "web");
        nodes[1].PowerOff();

        RollBack(nodes[0]);

        Repair(nodes[0], "recover --destroyed node2");
        Keep(nodes[0]);
        Repair(nodes[0], "node rm --force node2");
        Converge(nodes[0], [nodes[0], nodes[2]]);
        AssertUninterrupted(traffic);
    }

    [Fact]
    public void A_rolled_back_manager_notices_while_its_nodes_follow_a_newer_manager_without_a_majority()
    {
        using var world = OneManager(workers: 1);
        var (old, worker) = (world.Nodes[0], world.Nodes[1]);
        old.SaveDisk();
        var newer = world.Cluster.AddNode();
        newer.Start();
        world.Join(newer, "manager");
        ManagersCluster.UntilVoters(old, 2);
        using var traffic = Traffic(world.Populate(worker), "web");
        old.Cli("token", "rotate", "worker");
        var token = Token(old);
        Converge(old, world.Nodes);

        RollBack(old);

        UntilStatus(old, "manager node3 has newer data");
        Assert.Contains("was rolled back", old.TryCli("service", "create", "--network", App, "early").Error, StringComparison.Ordinal);
        UntilStatus(newer, "run: overlaynet recover");
        Assert.DoesNotContain("overlaynet join", Status(newer), StringComparison.Ordinal);
        Repair(newer, "recover");
        Converge(newer, world.Nodes);
        Assert.Equal(token, Token(old));
        AssertUninterrupted(traffic);
    }

    [Fact]
    public void A_member_that_began_a_generation_by_itself_is_rebuilt_from_the_majority()
    {
        using var world = new ManagersCluster(workers: 0);
        var node = world.Nodes[2];
        using var traffic = Traffic(world.Populate(node), "web");
        Converge(node, world.Nodes);
        var (before, cached) = (Generation(node), $"{node.State}/snapshot.json");
        var mark = (string)node.CliJson("node", "inspect", node.Name)[0]!["labels"]!["mark"]!;
        Wait.Until("its copy on disk is current", () => File.ReadAllText(cached).Contains(mark, StringComparison.Ordinal));
        ManagersCluster.KillManager(node);
        Directory.Delete(Directory.GetDirectories(node.State, "etcd-*").Single(), recursive: true);
        File.WriteAllText(cached, File.ReadAllText(cached).Replace($":{before},", $":{before + 5},", StringComparison.Ordinal));
        Assert.Equal(before + 5, Generation(node));

        node.Start();

        Converge(node, world.Nodes);
        Assert.True(Generation(world.Nodes[0]) > before + 5);
        AssertUninterrupted(traffic);
    }

    [Fact]
    public void An_intact_manager_that_runs_while_lease_renewals_pass_its_revision_keeps_its_changes()
    {
        using var world = new ManagersCluster(workers: 0);
        var (first, second, intact) = (world.Nodes[0], world.Nodes[1], world.Nodes[2]);
        first.Cli("vip", "create", "--address", "192.0.2.101/24", "--vrid", "52", "--interface", "eth0", "front");
        Converge(intact, world.Nodes);
        Array.ForEach([first, second], node => node.SaveDisk());
        intact.Cli("network", "create", "later");
        Converge(intact, world.Nodes);
        var unblock = BlockPorts(intact, "7373, 7379, 7380");
        RollBack(first, second);
        Wait.Until("the two are a majority", () => first.TryCli("node", "update", "--label-add", "back=1", first.Name).Code == 0, Limit);

        unblock();

        UntilStatus(intact, "its data has changes that the other managers lack");
        Take(first, intact);
        Converge(intact, world.Nodes);
        first.Cli("network", "inspect", "later");
    }

    [Fact]
    public void A_witness_with_the_only_copy_of_the_lost_changes_keeps_them()
    {
        using var world = new ManagersCluster(workers: 1, count: 2);
        var (first, second, witness) = (world.Nodes[0], world.Nodes[1], world.Cluster.AddNode());
        witness.Start();
        witness.Cli("join", "--witness", "--token", Token(first, "manager"), first.Address);
        ManagersCluster.UntilVoters(first, 3);
        ClusterNode[] all = [first, second, world.Nodes[2], witness];
        Array.ForEach([first, second], node => node.SaveDisk());
        first.Cli("network", "create", "later");
        Converge(first, all);
        witness.PowerOff();
        RollBack(first, second);
        Keep(first);
        Converge(first, all[..3]);

        witness.Boot();

        Take(first, witness);
        Converge(witness, all);
        first.Cli("network", "inspect", "later");
    }

    [Fact]
    public void An_intact_manager_that_is_outvoted_keeps_its_store_until_that_is_taken()
    {
        using var world = new ManagersCluster(workers: 1);
        var (stale, reverted, intact, worker) = (world.Nodes[0], world.Nodes[1], world.Nodes[2], world.Nodes[3]);
        Converge(intact, world.Nodes);
        var revoked = Token(intact);
        reverted.SaveDisk();
        stale.PowerOff();
        Wait.Until("the others have a leader", () => intact.TryCli("token", "rotate", "worker").Code == 0);
        intact.Cli("network", "create", "later");
        Converge(intact, world.Nodes.Skip(1));
        intact.PowerOff();
        RollBack(reverted);
        stale.Boot();
        UntilStatus(stale, "only node4 has network later");

        intact.Boot();
        UntilStatus(intact, "its data has changes that the other managers lack");
        intact.Kill();
        intact.Start();
        UntilStatus(intact, "its data has changes that the other managers lack");
        Assert.Empty(Directory.GetFiles($"{intact.State}/backups", "before-rebuild-*"));
        Repair(stale, "converge --take node3");

        Converge(intact, world.Nodes);
        stale.Cli("network", "inspect", "later");
        Assert.Contains("rotated or revoked", worker.TryCli("join", "--token", revoked, stale.Address).Error, StringComparison.Ordinal);
    }
}
