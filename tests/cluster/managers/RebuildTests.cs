using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;
using static OverlayNet.TestHarness.Managers.Recovery;

namespace OverlayNet.ClusterTests.Managers;

/// <summary>Managers that return with no usable etcd member.</summary>
public sealed class RebuildTests
{
    [Fact]
    public void Damaged_missing_and_rolled_back_data_is_rebuilt_from_the_majority()
    {
        using var world = new ManagersCluster(workers: 0);
        var nodes = world.Nodes;
        Converge(nodes[0], nodes);
        var generation = Generation(nodes[0]);
        nodes[2].SaveDisk();

        ManagersCluster.KillManager(nodes[2]);
        var damaged = Data(nodes[2]);
        Array.ForEach(Directory.GetFiles($"{damaged}/member/wal", "*.wal"), file => File.WriteAllText(file, ""));
        nodes[2].Start();
        Whole();
        Assert.Single(
            Directory.GetDirectories($"{nodes[2].State}/previous-stores", Path.GetFileName(damaged), SearchOption.AllDirectories));
        Assert.Contains($"the files of a store without a backup are in {nodes[2].State}/previous-stores/", Status(nodes[2]));

        ManagersCluster.KillManager(nodes[0]);
        Directory.Delete(Data(nodes[0]), recursive: true);
        nodes[0].Start();
        Whole();

        RollBack(nodes[2]);
        Whole();
        Assert.Equal(generation, Generation(nodes[2]));
        nodes[2].Cli("restore", "--dry-run", NamedBackup(nodes[2], "rebuild"));

        nodes[1].Cli("node", "demote", "node3");
        Wait.Until("the worker has no store", () => Directory.GetDirectories(nodes[2].State, "etcd-*").Length == 0, Limit);
        Assert.False(Directory.Exists($"{nodes[2].State}/previous-stores"));

        void Whole()
        {
            Converge(nodes[1], nodes);
            ManagersCluster.UntilVoters(nodes[1], 3);
        }
    }

    [Fact]
    public void The_first_of_four_managers_rejoins_after_it_was_removed_from_etcd()
    {
        using var world = new ManagersCluster(workers: 0, settings: "manager.deadAfter: 10\n", count: 4);
        ManagersCluster.UntilVoters(world.Nodes[1], 4);
        world.Nodes[0].PowerOff();
        ManagersCluster.UntilVoters(world.Nodes[1], 3);

        world.Nodes[0].Boot();

        Converge(world.Nodes[1], world.Nodes);
        ManagersCluster.UntilVoters(world.Nodes[0], 4);
    }

    [Fact]
    public void A_dead_member_of_three_keeps_its_vote_until_a_joining_manager_has_one()
    {
        using var world = new ManagersCluster(workers: 1);
        var (first, dead, joining) = (world.Nodes[0], world.Nodes[2], world.Nodes[3]);
        ManagersCluster.UntilVoters(first, 3);
        dead.PowerOff();
        // Longer than the time after which a joining manager may take its place.
        Thread.Sleep(TimeSpan.FromSeconds(15));
        var unblock = BlockPorts(joining, "7379, 7380");
        string Listed() => first.TryCli("node", "ls", "--managers").Output;

        first.Cli("node", "promote", joining.Name);

        Wait.Until("its etcd has failed to join", () => Listed().Contains("discovery failed", StringComparison.Ordinal), Limit, Listed);
        Assert.Contains("2 of 3 managers", Listed(), StringComparison.Ordinal);
        unblock();
        Wait.Until("it has replaced the dead one", () => Listed().Contains("3 of 3 managers", StringComparison.Ordinal), Limit, Listed);
    }

    [Fact]
    public void When_two_of_three_have_lost_their_data_status_names_the_recovery()
    {
        using var world = new ManagersCluster(workers: 0);
        var nodes = world.Nodes;
        Converge(nodes[0], nodes);
        Array.ForEach([nodes[0], nodes[1]], ManagersCluster.KillManager);
        foreach (var node in nodes.Take(2))
        {
            Directory.Delete(Data(node), recursive: true);
            node.Start();
        }

        UntilStatus(nodes[0], "manager node3 has the newest data");
        Repair(nodes[2], "recover");

        Converge(nodes[2], nodes);
        ManagersCluster.UntilVoters(nodes[0], 3);
    }

    [Fact]
    public void A_store_that_does_not_answer_is_an_error_everywhere_and_its_log_rotates_while_it_runs()
    {
        using var world = new ManagersCluster(workers: 0);
        var (other, node) = (world.Nodes[0], world.Nodes[2]);
        Converge(other, world.Nodes);
        var (pid, log) = (ManagersCluster.EtcdPid(node), $"{node.State}/etcd.log");
        File.AppendAllText(log, new string('x', 17 << 20));
        Wait.Until("the log is rotated", () => File.Exists($"{log}.1") && new FileInfo(log).Length < 1 << 20);
        Assert.Equal(1, Metric(node, "overlaynet_manager_store_up"));

        ManagersCluster.Signal(pid, "STOP");

        UntilStatus(node, "this manager has no working store");
        UntilStatus(other, "manager node3 has no working store");
        Assert.Contains("store.unavailable", node.TryCli("doctor", "--quick").Output, StringComparison.Ordinal);
        Assert.Equal(0, Metric(node, "overlaynet_manager_store_up"));
        ManagersCluster.Signal(pid, "CONT");
        Converge(other, world.Nodes);
        Assert.Equal(pid, ManagersCluster.EtcdPid(node));
    }

    [Fact]
    public void A_member_with_a_record_that_cannot_be_parsed_is_rebuilt()
    {
        using var world = new ManagersCluster(workers: 0);
        var node = world.Nodes[2];
        Converge(node, world.Nodes);
        ManagersCluster.KillManager(node);
        Commands.Run("sh", "-c", "LC_ALL=C sed -i 's/gatewayMac.:/------------/g' $0/etcd-*/member/snap/db", node.State).Succeeded();

        node.Start();

        Converge(node, world.Nodes);
        Assert.Single(Directory.GetDirectories($"{node.State}/previous-stores"));
    }

    [Fact]
    public void Full_and_read_only_disks_are_reported_as_such()
    {
        using var cluster = Cluster.Lay(1);
        var node = cluster.Nodes[0];
        Commands.Run("mount", "-t", "tmpfs", "-o", "size=32m", "state", node.State).Succeeded();
        try
        {
            node.Start();
            node.Cli("init", "--address", node.Address);
            Wait.Until("the full disk is reported", () => Commands.Run("sh", "-c", "cat /dev/zero >>$0/filler", node.State).Code != 0
                && Status(node).Contains("the disk is full", StringComparison.Ordinal));
            node.PowerOff();
            Wait.Until("nothing writes", () => Commands.Run("mount", "-o", "remount,ro", node.State).Code == 0);

            Assert.ThrowsAny<Exception>(node.Boot);

            Assert.Contains("the file system is read-only", File.ReadLines(node.LogFile).Last(), StringComparison.Ordinal);
        }
        finally
        {
            Commands.Run("umount", "--lazy", node.State);
        }
    }

    private static string Data(ClusterNode node) => Directory.GetDirectories(node.State, "etcd-*").Single();
}
