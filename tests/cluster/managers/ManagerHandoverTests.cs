using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;
using static OverlayNet.TestHarness.Managers.Recovery;

namespace OverlayNet.ClusterTests.Managers;

/// <summary>Managers that are demoted, are removed or leave, and what becomes of their stores.</summary>
public sealed class ManagerHandoverTests
{
    [Theory]
    [InlineData("node demote node1")]
    [InlineData("node rm --force node1")]
    [InlineData("leave")]
    public void The_only_manager_hands_over_without_a_pause_and_can_be_switched_off_at_once(string command)
    {
        using var world = OneManager(workers: 1);
        var (old, next) = (world.Nodes[0], world.Nodes[1]);

        old.Cli("node", "promote", next.Name);
        var departure = old.Cli(command.Split(' '));
        old.PowerOff();

        Assert.Contains("can still read and change etcd until you run 'overlaynet ca rotate'", departure.Error);
        next.Cli("service", "update", "--port", "81", "web");
        Assert.Equal(1, (int)ManagersCluster.Managers(next)["voters"]!);
    }

    [Fact]
    public void The_only_manager_stays_while_its_successor_is_away()
    {
        using var world = OneManager(workers: 1);
        var (old, next) = (world.Nodes[0], world.Nodes[1]);
        next.Stop();
        old.Cli("node", "promote", next.Name);

        Assert.All(["node demote node1", "node rm --force node1", "leave"],
            command => AssertRefused(old.TryCli(command.Split(' ')), "no majority without node2"));

        Assert.Equal("manager", (string?)old.CliJson("node", "inspect", old.Name)[0]!["role"]);
        next.Start();
        old.Cli("node", "promote", "--wait", next.Name);
        Assert.Equal(2, (int)ManagersCluster.Managers(old)["voters"]!);
        old.Cli("restore", "--dry-run", NamedBackup(old, "conversion"));
    }

    [Fact]
    public void Several_managers_leave_in_a_safe_order_or_not_at_all()
    {
        using var world = new ManagersCluster(workers: 0, count: 4);
        var (first, second, third, dead) = (world.Nodes[0], world.Nodes[1], world.Nodes[2], world.Nodes[3]);
        ManagersCluster.UntilVoters(first, 4);
        dead.PowerOff();
        Wait.Until("the others have a leader", () => first.TryCli("node", "update", "--label-add", "a=b", first.Name).Code == 0);

        AssertRefused(first.TryCli("node", "demote", "node1", "node2", "node3", "node4"), "no manager would remain");
        AssertRefused(first.TryCli("node", "demote", "node1", "node2"), "no majority without node4");
        Assert.Equal(4, ManagersCluster.Managers(first)["managers"]!.AsArray().Count);

        Assert.Equal(["node4", "node2", "node1"], first.Cli("node", "demote", "node1", "node2", "node4").Lines);

        third.Cli("network", "create", "later");
        Assert.Equal(1, (int)ManagersCluster.Managers(third)["voters"]!);
        Array.ForEach([first, second], UntilWorkerWithoutStore);
        Assert.Empty(Directory.GetFiles($"{first.State}/backups", "before-demotion-*"));
    }

    [Fact]
    public void A_daemon_keeps_its_store_while_the_others_need_it_whatever_the_registry_says()
    {
        using var world = new ManagersCluster(workers: 0);
        var (first, demoted, dead) = (world.Nodes[0], world.Nodes[1], world.Nodes[2]);
        ManagersCluster.UntilVoters(first, 3);
        dead.PowerOff();
        Wait.Until("the others have a leader", () => first.TryCli("node", "update", "--label-add", "a=b", first.Name).Code == 0);

        // As a manager of an earlier release would, without looking at the voters.
        var key = $"/overlaynet/k/node/{demoted.Id}";
        var stored = Etcdctl(first, "get", "--print-value-only", key);
        Etcdctl(first, "put", key, stored.Replace("\"role\":\"manager\"", "\"role\":\"worker\""));

        UntilStatus(demoted, "keeps its store until the other managers have a quorum without it");
        first.Cli("network", "create", "meanwhile");
        Assert.Single(Directory.GetDirectories(demoted.State, "etcd-*"));
        dead.Boot();
        UntilWorkerWithoutStore(demoted);
        ManagersCluster.UntilVoters(first, 2);
    }

    [Fact]
    public void Removed_nodes_learn_nothing_new_and_say_that_they_were_removed()
    {
        using var world = new ManagersCluster(workers: 1);
        var (first, manager, worker) = (world.Nodes[0], world.Nodes[2], world.Nodes[3]);
        ManagersCluster.UntilVoters(first, 3);
        Converge(first, world.Nodes);

        Assert.Equal("", first.Cli("node", "rm", "--force", worker.Name).Error);
        first.Cli("network", "create", "after-worker");
        first.Cli("node", "rm", "--force", manager.Name);
        UntilWorkerWithoutStore(manager);
        first.Cli("network", "create", "after-manager");

        Converge(first, world.Nodes.Take(2));
        Array.ForEach([manager, worker], node => UntilStatus(node, "this node was removed from the cluster"));
        Assert.DoesNotContain("after-worker", worker.Cli("network", "ls").Output);
        Assert.DoesNotContain("after-manager", manager.Cli("network", "ls").Output);
        Wait.Until("the former manager sends nodes on to another", () => Commands.AsRootIn(first.Netns, "curl", "-sk", "-o", "/dev/null",
            "-w", "%{http_code}", $"https://{manager.Address}:7373/v1/nodes").Text == "503");
    }

    [Fact]
    public void The_last_manager_leaves_a_backup_and_the_audit_log_names_who_restores_it()
    {
        using var world = OneManager(workers: 1);
        var manager = world.Nodes[0];

        manager.Cli("leave", "--force");

        var backup = NamedBackup(manager, "leave");
        Commands.Run("sh", "-c", "echo 0 >/proc/self/loginuid; SUDO_UID=65534 exec \"$@\"", "sh", $"{Tree.Out}/overlaynet",
            "--socket", manager.Socket, "restore", "--name", manager.Name, backup).Succeeded();
        manager.Cli("service", "inspect", "web");
        string Audit() => File.ReadAllText($"{manager.State}/audit.ndjson");
        Wait.Until("the restore is audited",
            () => Audit().Contains($"200 by local from local, user nobody (uid 65534) as root, file {backup}"), seen: Audit);
        Assert.Contains(", name web\"", Audit());
    }

    [Fact]
    public void A_store_whose_backup_cannot_be_written_keeps_its_files()
    {
        using var world = OneManager(workers: 0, "backup.interval: 0\n");
        var manager = world.Nodes[0];
        File.WriteAllText($"{manager.State}/backups", "no directory");

        manager.Cli("leave");

        var kept = Assert.Single(Directory.GetFiles($"{manager.State}/previous-stores", "registry.db", SearchOption.AllDirectories));
        Assert.Contains(Path.GetDirectoryName(kept)!, Status(manager));
    }

    [Fact]
    public void A_restore_over_unreadable_etcd_data_keeps_the_files()
    {
        using var world = new ManagersCluster(workers: 0, count: 2);
        var (manager, backup) = (world.Nodes[0], $"{world.Cluster.Directory}/backup");
        manager.Cli("node", "demote", "node2");
        UntilWorkerWithoutStore(world.Nodes[1]);
        manager.Cli("backup", "--output", backup);
        ManagersCluster.KillManager(manager);
        Commands.Run("sh", "-c", "truncate -s 8192 $0/etcd-*/member/snap/db", manager.State).Succeeded();
        manager.Start();

        Assert.Contains("its files are kept", manager.Cli("restore", "--force", backup).Output);

        var kept = Assert.Single(Directory.GetDirectories($"{manager.State}/previous-stores", "etcd-*", SearchOption.AllDirectories));
        Assert.Contains(Path.GetDirectoryName(kept)!, Status(manager));
    }

    [Fact]
    public void A_restore_on_a_host_that_has_lost_its_identity_keeps_the_store_that_it_finds()
    {
        using var world = OneManager(workers: 0);
        var (manager, backup) = (world.Nodes[0], $"{world.Cluster.Directory}/backup");
        manager.Cli("backup", "--output", backup);
        manager.Stop();
        Directory.Delete($"{manager.State}/identity", recursive: true);
        manager.Start();

        manager.Cli("restore", "--name", manager.Name, backup);

        var kept = Assert.Single(Directory.GetFiles($"{manager.State}/previous-stores", "registry.db", SearchOption.AllDirectories));
        Assert.Contains(Path.GetDirectoryName(kept)!, Status(manager));
    }

    private static void AssertRefused(CommandResult result, string reason) =>
        Assert.True(result.Code == 2 && result.Error.Contains(reason), result.ToString());

    private static void UntilWorkerWithoutStore(ClusterNode node) => Wait.Until($"{node.Name} is a worker without a store",
        () => (string?)node.Status()["role"] == "worker" && Directory.GetDirectories(node.State, "etcd-*").Length == 0,
        Limit, () => node.Log);

    private static string Etcdctl(ClusterNode node, params string[] arguments) => Commands.AsRootIn(node.Netns, "etcdctl",
        ["--endpoints", $"https://{node.Address}:7379", "--cacert", $"{node.State}/identity/ca.pem", "--cert",
            $"{node.State}/identity/node.pem", "--key", $"{node.State}/identity/node.pem", .. arguments]).Succeeded().Text;
}
