using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;
using static OverlayNet.TestHarness.Managers.Recovery;

namespace OverlayNet.ClusterTests.Managers;

/// <summary>Nodes that have lost their managers' addresses or their certificate.</summary>
public sealed class RejoinTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Workers_find_a_manager_at_a_new_address_by_join_by_another_node_and_by_a_setting(bool byName)
    {
        using var world = OneManager(workers: 3);
        var (old, joiner, asker, configured) = (world.Nodes[0], world.Nodes[1], world.Nodes[2], world.Nodes[3]);
        world.Populate(joiner);
        using var traffic = Traffic(world.Populate(configured), "web");
        var backup = $"{world.Cluster.Directory}/backup";
        old.Cli("backup", "--output", backup);
        Wait.Until("the addresses are saved", () => Book(asker).Contains(joiner.Address, StringComparison.Ordinal));
        asker.Stop();
        configured.Stop();
        old.PowerOff();
        var manager = world.Cluster.AddNode();
        manager.Start();
        manager.Cli("restore", "--name", "node5", "--address", manager.Address, backup);
        UntilStatus(manager, "keep the replaced managers (node1) off");
        manager.Cli("node", "rm", "--force", "node1");

        joiner.Cli("join", "--token", Token(manager), manager.Address);
        Found(joiner);

        asker.DeleteCachedState();
        asker.Start();
        Found(asker);

        joiner.Stop();
        asker.Stop();
        // Daemons use the host's resolver, where localhost is the only name that a test can rely on.
        Cluster.Script("spawn", world.Cluster.Directory, "proxy", configured.Netns,
            "socat", "TCP4-LISTEN:7474,bind=127.0.0.1,fork", $"TCP:{manager.Address}:7373");
        configured.Configure($"managers: [localhost:9, {(byName ? "localhost:7474" : manager.Address)}]");
        configured.Start();
        Found(configured);

        joiner.Start();
        asker.Start();
        Converge(manager, world.Nodes.Skip(1));
        AssertUninterrupted(traffic);

        void Found(ClusterNode node) => Wait.Until($"{node.Name} has found the manager",
            () => Generation(node) > 1 && !Book(node).Contains(old.Address, StringComparison.Ordinal), Limit, () => node.Log);
        static string Book(ClusterNode node) => Commands.Run("cat", $"{node.State}/identity/managers.json").Output;
    }

    [Fact]
    public void A_manager_with_a_new_address_names_a_repair_that_keeps_its_containers()
    {
        using var world = new ManagersCluster(workers: 0);
        var (moved, other) = (world.Nodes[0], world.Nodes[1]);
        var (near, far) = (world.Populate(moved), world.Populate(other));
        Converge(other, world.Nodes);
        ManagersCluster.KillManager(moved);
        Commands.In(moved.Netns, "sh", "-c",
            $"ip address del {moved.Address}/24 dev eth0 && ip address add 192.0.2.11/24 dev eth0").Succeeded();
        Commands.Run("sed", "-i", $"s/{moved.Address}$/192.0.2.11/", $"{moved.Directory}/config.yaml").Succeeded();
        moved.Start();
        UntilStatus(moved, "use 'overlaynet node demote node1' on another manager");
        UntilStatus(moved, "etcd listens on this node's address");
        Wait.Until("the others have a leader", () => other.TryCli("node", "update", "--label-add", "a=b", other.Name).Code == 0);

        other.Cli("node", "demote", "node1");
        Wait.Until("the new address is listed", () => other.Cli("node", "ls").Output.Contains("192.0.2.11", StringComparison.Ordinal));
        other.Cli("node", "promote", "node1");

        ManagersCluster.UntilVoters(other, 3, Limit);
        Converge(other, world.Nodes);
        far.Exec("ping", "-c1", "-W5", near.Address!).Succeeded();
    }

    [Fact]
    public void The_only_manager_on_etcd_recovers_at_a_new_address_and_takes_another_manager_there()
    {
        using var world = new ManagersCluster(workers: 0, count: 2);
        var (moved, other) = (world.Nodes[0], world.Nodes[1]);
        moved.Cli("node", "demote", other.Name);
        ManagersCluster.UntilVoters(moved, 1, Limit);
        var (near, far) = (world.Populate(moved), world.Populate(other));
        Converge(moved, world.Nodes);
        ManagersCluster.KillManager(moved);
        Commands.In(moved.Netns, "sh", "-c",
            $"ip address del {moved.Address}/24 dev eth0 && ip address add 192.0.2.11/24 dev eth0").Succeeded();
        Commands.Run("sed", "-i", $"s/{moved.Address}$/192.0.2.11/", $"{moved.Directory}/config.yaml").Succeeded();
        moved.Start();

        Repair(moved, "recover");

        UntilStatus(moved, "overlaynet join --token TOKEN 192.0.2.11");
        other.Cli("join", "--token", Token(moved), "192.0.2.11");
        Converge(moved, world.Nodes);
        far.Exec("ping", "-c1", "-W5", near.Address!).Succeeded();
        moved.Cli("node", "promote", other.Name);
        ManagersCluster.UntilVoters(moved, 2, Limit);
    }

    [Fact]
    public void The_only_manager_with_an_expired_certificate_and_no_database_names_an_intact_backup()
    {
        using var world = OneManager(workers: 0, settings: "manager.certificateLife: 20s\n");
        var node = world.Nodes[0];
        node.Cli("backup");
        node.Cli("network", "create", "newer");
        node.Cli("backup");
        node.PowerOff();
        var newest = Directory.GetFiles($"{node.State}/backups").MaxBy(File.GetLastWriteTimeUtc)!;
        File.WriteAllLines(newest, File.ReadAllLines(newest)[..2]);
        Array.ForEach(Directory.GetFiles(node.State, "registry.db*"), File.Delete);
        UntilExpired(node);

        node.Boot();

        Repair(node, "restore");
        Converge(node, [node]);
    }

    [Fact]
    public void Backups_of_a_former_cluster_do_not_count_and_are_not_deleted()
    {
        using var world = OneManager(workers: 0, settings: "backup.keep: 1\n");
        var node = world.Nodes[0];
        Wait.Until("the first backup is taken", () => Backups().Length == 1);
        var former = Backups()[0];
        node.Cli("leave", "--force");

        node.Cli("init", "--address", node.Address, "--name", "node1");

        Wait.Until("the new cluster has a backup", () => Backups().Any(file => file != former));
        Converge(node, [node]);
        Assert.Contains(former, Backups());

        string[] Backups() => Directory.GetFiles(node.State, "registry-*.backup", SearchOption.AllDirectories);
    }

    [Fact]
    public void Expired_managers_of_which_one_has_lost_its_etcd_data_name_a_repair_that_works()
    {
        using var world = new ManagersCluster(workers: 0, settings: "manager.certificateLife: 60s\n", count: 2);
        var (first, second, backup) = (world.Nodes[0], world.Nodes[1], $"{world.Cluster.Directory}/backup");
        first.Cli("backup", "--output", backup);
        Converge(first, world.Nodes);
        Array.ForEach([first, second], node => node.PowerOff());
        Directory.Delete(Directory.GetDirectories(second.State, "etcd-*").Single(), recursive: true);
        UntilExpired(first, second);
        Array.ForEach([first, second], node => node.Boot());
        UntilStatus(second, "this manager has no data");
        Assert.Equal(2, second.TryCli("restore", "--force", backup).Code);

        Repair(first, "recover");

        Repair(second, "join", first);
        Converge(first, world.Nodes);
    }

    [Theory]
    [InlineData("damaged")]
    [InlineData("removed")]
    public void An_expired_manager_that_cannot_sign_for_itself_names_the_repair(string what)
    {
        using var world = new ManagersCluster(workers: 0, settings: "manager.certificateLife: 45s\n");
        var (other, node) = (world.Nodes[0], world.Nodes[2]);
        using var traffic = Traffic(world.Populate(node), "web");
        Converge(other, world.Nodes);
        if (what == "damaged")
        {
            ManagersCluster.KillManager(node);
            Commands.Run("sh", "-c", "truncate -s 8192 $0/etcd-*/member/snap/db", node.State).Succeeded();
        }
        else
        {
            // Its etcd keeps running, and so stores the change.
            node.Kill();
            other.Cli("node", "rm", "--force", "node3");
        }
        UntilExpired(node);

        node.Start();

        if (what == "removed")
        {
            UntilStatus(node, "run: overlaynet join");
            var refusal = node.TryCli("join", "--token", Token(other, "manager"), other.Address).Error;
            Assert.Contains("run 'overlaynet leave --force'", refusal, StringComparison.Ordinal);
            node.Cli("leave", "--force");
            world.Join(node, "worker");
            Converge(other, world.Nodes);
            return;
        }
        Repair(node, "join", other);
        Converge(other, world.Nodes);
        ManagersCluster.UntilVoters(other, 3, Limit);
        AssertUninterrupted(traffic);
    }

    [Fact]
    public void A_manager_replaces_a_certificate_and_a_backup_that_a_wrong_clock_dated_in_the_future()
    {
        using var world = new ManagersCluster(workers: 0, managers: false, count: 2);
        var node = world.Nodes[0];
        node.Stop();
        ShiftClock(node, "+3y");
        node.Start();
        Wait.Until("it has renewed its certificate", () => Expiry() > 4 && Backup() > 2, Limit);
        node.Stop();
        ShiftClock(node, null);

        node.Start();

        Wait.Until("both are from the present", () => Expiry() is > 1 and < 3 && Backup() is > -1 and < 1, Limit);
        world.Join(world.Nodes[1], "manager");
        ManagersCluster.UntilVoters(node, 2);

        double Expiry() => YearsFromNow("overlaynet_certificate_expiry_timestamp_seconds");
        double Backup() => YearsFromNow("overlaynet_backup_last_success_timestamp_seconds");
        double YearsFromNow(string metric) =>
            (DateTimeOffset.UnixEpoch.AddSeconds(Metric(node, metric)) - DateTimeOffset.UtcNow).Days / 365d;
    }

    [Fact]
    public void Managers_renew_expired_certificates_and_a_worker_joins_again_with_its_containers()
    {
        using var world = new ManagersCluster(workers: 1, settings: "manager.certificateLife: 40s\n");
        var (managers, worker) = (world.Nodes.Take(3).ToList(), world.Nodes[^1]);
        using var traffic = Traffic(world.Populate(worker), "web");
        var id = worker.Id;
        managers.ForEach(node => node.PowerOff());
        UntilExpired([.. world.Nodes]);
        UntilStatus(worker, "none has answered yet");
        Assert.True(Metric(worker, "overlaynet_certificate_expiry_timestamp_seconds") <= DateTimeOffset.UtcNow.ToUnixTimeSeconds());

        managers.ForEach(node => node.Boot());

        Converge(managers[0], managers);
        Repair(worker, "join", managers[0]);
        Converge(managers[0], world.Nodes);
        Assert.Equal(id, (string)worker.Status()["nodeId"]!);
        AssertUninterrupted(traffic);
    }
}
