using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;
using static OverlayNet.TestHarness.Managers.Recovery;

namespace OverlayNet.ClusterTests.Managers;

/// <summary>Two histories of one cluster, and the operator's choice. The simulation has the combinations.</summary>
public sealed class DivergenceTests
{
    [Fact]
    public void A_worker_serves_what_a_rollback_lost_until_its_copy_is_taken()
    {
        using var world = OneManager(workers: 1);
        var (cluster, manager, worker) = (world.Cluster, world.Nodes[0], world.Nodes[1]);
        world.Populate(worker);
        manager.SaveDisk();
        manager.Cli("service", "update", "--port", "8080:80", "web");
        manager.Cli("vip", "create", "--address", "192.0.2.100/24", "--vrid", "51", "--interface", "eth0", "--priority", "node2=150",
            "front");
        UntilServed();
        Assert.Contains("no node reports", manager.TryCli("converge", "--keep").Error, StringComparison.Ordinal);

        RollBack(manager);

        UntilStatus(manager, "only node2 has floating VIP front; the settings differ for service web");
        UntilStatus(worker, "'overlaynet status' on node1 lists the differences");
        UntilServed();
        Assert.Contains("overlaynet converge", manager.TryCli("network", "create", "early").Error, StringComparison.Ordinal);
        Assert.Contains("node node2", manager.TryCli("cluster", "downgrade", "--check").Output, StringComparison.Ordinal);
        Assert.All(new string[][] { [], ["--keep", "--take", "node2"], ["--take", "node1"] },
            choice => Assert.Equal(2, manager.TryCli(["converge", .. choice]).Code));
        Assert.Contains("- floating VIP front is created from node2's copy",
            Changes(manager.Cli("converge", "--take", "node2", "--dry-run")));

        Take(manager, worker);

        Converge(manager, cluster.Nodes);
        UntilServed();
        manager.Cli("restore", "--dry-run", NamedBackup(manager, "converge"));
        UntilAnswered(cluster.Attach("late", manager, App), "web");

        void UntilServed() => Wait.Until("the floating VIP answers",
            () => Commands.In(cluster.Outside, "curl", "-sf", "-m", "1", "http://192.0.2.100:8080/").Code == 0, Limit, () =>
                Status(worker));
    }

    [Fact]
    public void A_majority_keeps_its_store_when_a_manager_that_was_cut_off_has_recovered()
    {
        using var world = new ManagersCluster(workers: 0);
        var (alone, other) = (world.Nodes[0], world.Nodes[1]);
        Converge(alone, world.Nodes);
        var reconnect = BlockPorts(alone, "7373, 7379, 7380");
        Wait.Until("it has recovered", () => alone.TryCli("recover", "--destroyed", "node2", "node3").Code == 0, Limit);
        Wait.Until("the majority works", () => other.TryCli("token", "rotate", "manager").Code == 0, Limit);
        other.Cli("network", "create", "later");
        var token = Token(other, "manager");
        // Otherwise its agent may follow the majority after the reconnection, and is then listed on their side.
        Wait.Until("its agent follows the recovered store", () => Generation(alone) > Generation(other), Limit, () => Status(alone));

        reconnect();

        UntilStatus(other, "its data has changes that the other managers lack");
        UntilStatus(alone, "only node2, node3 have network later");
        Take(alone, other);
        Converge(alone, world.Nodes);
        ManagersCluster.UntilVoters(alone, 3);
        alone.Cli("network", "inspect", "later");
        Assert.Equal(token, Token(alone, "manager"));
    }

    [Fact]
    public void The_restore_that_status_names_keeps_what_is_newer_than_the_backup()
    {
        using var world = OneManager(workers: 1);
        var manager = world.Nodes[0];
        manager.Cli("backup");
        manager.Cli("network", "create", "later");
        using var traffic = Traffic(world.Populate(world.Nodes[1]), "web");
        Converge(manager, world.Nodes);
        manager.Stop();
        File.WriteAllText($"{manager.State}/registry.db", "damaged");
        File.Delete($"{manager.State}/registry.db-wal");
        manager.Start();

        Repair(manager, "restore");

        Converge(manager, world.Nodes);
        manager.Cli("network", "inspect", "later");
        AssertUninterrupted(traffic);
    }
}
