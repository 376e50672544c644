using System.Text.Json.Nodes;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;
using OverlayNet.TestHarness.Tunnels;
using static OverlayNet.TestHarness.Managers.Recovery;

namespace OverlayNet.ClusterTests.Managers;

/// <summary>What a restore says, and what it does to members, tokens and the CA.</summary>
public sealed class RestoreTests
{
    [Fact]
    public void A_wrong_file_is_refused_with_its_cause_and_a_copy_saved_on_Windows_is_restored()
    {
        using var world = OneManager(workers: 0);
        var (manager, outsider, folder) = (world.Nodes[0], world.Cluster.AddNode(), world.Cluster.Directory);
        outsider.Start();
        manager.Cli("backup", "--output", $"{folder}/backup");
        manager.Cli("network", "create", "later");
        var lines = File.ReadAllLines($"{folder}/backup");
        File.WriteAllLines($"{folder}/cut", lines[..3]);
        File.WriteAllLines($"{folder}/endless", lines[..1]);
        foreach (var name in new[] { "endless", "image" })
        {
            using var sparse = File.OpenWrite($"{folder}/{name}");
            sparse.SetLength(8L << 30);
        }
        (string Path, string Message)[] wrong =
        [
            ($"{folder}/image", "image:1: the file is not an OverlayNet backup"),
            ($"{folder}/endless", "endless:2: the backup is damaged: the line is longer than the limit of 32 MiB"),
            ($"{folder}/cut", "cut:3: the backup is truncated"),
            ("/dev/zero", "regular file"),
            ("/dev/stdin", "not standard input"),
        ];

        foreach (var (path, message) in wrong)
        {
            Assert.All([manager.TryCli("restore", "--force", path), outsider.TryCli("restore", "--dry-run", path)], refused =>
            {
                Assert.Equal(2, refused.Code);
                Assert.Contains(message, refused.Error, StringComparison.Ordinal);
            });
        }

        Assert.Equal(2, manager.TryCli("backup", "--output", "-").Code);
        File.WriteAllText($"{folder}/windows", string.Join("\r\n", lines), System.Text.Encoding.Unicode);
        Assert.Equal(["- network later is not in the backup, and is removed"],
            Changes(manager.Cli("restore", "--force", $"{folder}/windows")));
    }

    [Fact]
    public void After_a_restore_the_other_managers_accept_no_change_that_would_be_lost()
    {
        using var world = new ManagersCluster(workers: 0);
        var (first, second, restoring, backup) = (world.Nodes[0], world.Nodes[1], world.Nodes[2], $"{world.Cluster.Directory}/backup");
        Converge(first, world.Nodes);
        restoring.Cli("backup", "--output", backup);

        restoring.Cli("restore", "--force", backup);
        var results = new[] { first, second }.Select(node => (node.Name, node.TryCli("network", "create", node.Name).Code)).ToList();

        Converge(restoring, world.Nodes);
        ManagersCluster.UntilVoters(restoring, 3);
        Assert.All(results, result => Assert.Equal(result.Code == 0, first.TryCli("network", "inspect", result.Name).Code == 0));
    }

    [Fact]
    public void The_other_managers_wait_for_one_that_is_lost_right_after_its_restore()
    {
        using var world = new ManagersCluster(workers: 0);
        var (first, second, restoring, backup) = (world.Nodes[0], world.Nodes[1], world.Nodes[2], $"{world.Cluster.Directory}/backup");
        Converge(first, world.Nodes);
        restoring.Cli("backup", "--output", backup);
        first.Cli("network", "create", "later");
        // The others get its reports, but cannot ask it for a place in the new store.
        Commands.AsRootIn(restoring.Netns, "nft", "table inet blocked { chain in { type filter hook input priority 0; " +
            "iifname eth0 tcp dport 7373 reject with tcp reset; }; }").Succeeded();
        restoring.Cli("restore", "--force", backup);
        restoring.PowerOff();

        UntilStatus(first, "recover --destroyed node3");
        // They may also know node3 as without a store, if it sent a heartbeat while it replaced its etcd.
        Wait.Until("the old store has a majority again and the reports have expired",
            () => new[] { first, second }.All(node => !Status(node).Contains("this manager has no working", StringComparison.Ordinal)),
            Limit, seen: () => Status(first) + Status(second));
        Assert.All([first, second], node => Assert.Equal(1, node.TryCli("network", "create", "lost").Code));
        Assert.Contains("stale", first.TryCli("network", "inspect", "absent").Error, StringComparison.Ordinal);

        Repair(first, "recover --destroyed node3");
        Repair(first, "node rm --force node3");
        ClusterNode[] managers = [first, second];
        Converge(first, managers);
        ManagersCluster.UntilVoters(first, managers.Length);
        first.Cli("network", "inspect", "later");
        Assert.Single(managers.Select(node => (string?)JsonNode.Parse(File.ReadAllText($"{node.State}/store.json"))!["token"]).Distinct());
    }

    [Fact]
    public void A_dry_run_lists_what_the_restore_does_and_no_revocation_is_undone()
    {
        using var world = OneManager(workers: 1);
        var (manager, removed, backup) = (world.Nodes[0], world.Nodes[1], $"{world.Cluster.Directory}/backup");
        var (rotated, revoked) = (Token(manager), manager.CliJson("token", "create", "worker"));
        manager.Cli("backup", "--output", backup);
        var newer = world.Cluster.AddNode();
        newer.Start();
        world.Join(newer, "worker");
        world.Populate(newer);
        using var traffic = Traffic(world.Cluster.Attach("client", manager, App), "web");
        manager.Cli("node", "rm", "--force", "node2");
        manager.Cli("token", "rotate", "worker");
        manager.Cli("token", "revoke", (string)revoked["id"]!);
        manager.Cli("network", "create", "unused");

        var listed = Changes(manager.Cli("restore", "--dry-run", backup));

        Assert.Equal(
        [
            "- node node2 was removed after the backup, and stays removed",
            "- node node3 joined after the backup; it stays a member and keeps its containers, with no further step",
            "- the worker token was rotated after the backup; the old one stays revoked",
            $"- token {revoked["id"]} was revoked or has expired since the backup, and stays revoked",
            "- network unused is not in the backup, and is removed",
        ], listed);
        manager.Cli("network", "inspect", "unused");
        Assert.Empty(Directory.GetFiles($"{manager.State}/backups", "before-*"));
        Assert.Equal(listed, Changes(manager.Cli("restore", "--force", backup)));
        Converge(manager, [manager, newer]);
        AssertUninterrupted(traffic);
        Assert.NotEqual(0, manager.TryCli("network", "inspect", "unused").Code);
        Assert.Contains("was removed", removed.TryCli("join", "--token", Token(manager), manager.Address).Error, StringComparison.Ordinal);
        Assert.All([rotated, (string)revoked["token"]!], token => Assert.Contains(
            "rotated or revoked", newer.TryCli("join", "--token", token, manager.Address).Error, StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("rm $0/registry.db*", "has neither registry.db nor etcd data")]
    [InlineData("rm -f $0/registry.db-*; yes | head -c 9000 >$0/registry.db", "registry.db cannot be read")]
    [InlineData("LC_ALL=C sed -i 's/gatewayMac.:/------------/g' $0/registry.db*", "a record is damaged")]
    public void The_only_manager_serves_on_without_its_database_and_names_the_restore(string damage, string cause)
    {
        using var world = OneManager(workers: 0);
        var node = world.Nodes[0];
        using var traffic = Traffic(world.Populate(node), "web");
        Converge(node, [node]);
        node.Stop();
        Commands.Run("sh", "-c", damage, node.State).Succeeded();

        node.Start();

        UntilStatus(node, cause);
        Repair(node, "restore");
        Converge(node, [node]);
        AssertUninterrupted(traffic);
    }

    [Fact]
    public async Task Restores_on_all_managers_at_once_end_in_one_registry()
    {
        using var world = new ManagersCluster(workers: 0);
        Converge(world.Nodes[0], world.Nodes);
        var backup = $"{world.Cluster.Directory}/backup";
        world.Nodes[0].Cli("backup", "--output", backup);

        var results = await Task.WhenAll(world.Nodes.Select(node => Task.Run(() => node.TryCli("restore", "--force", backup))));

        Assert.Contains(results, result => result.Code == 0);
        Converge(world.Nodes[0], world.Nodes);
        ManagersCluster.UntilVoters(world.Nodes[0], 3);
    }

    [Fact]
    public void A_manager_whose_etcd_is_cut_off_does_not_replace_the_registry_of_the_majority()
    {
        using var world = new ManagersCluster(workers: 0);
        var (nodes, backup) = (world.Nodes, $"{world.Cluster.Directory}/backup");
        Converge(nodes[0], nodes);
        nodes[0].Cli("backup", "--output", backup);
        var before = Generation(nodes[0]);
        var reconnect = BlockPorts(nodes[2], "7379, 7380");
        UntilStatus(nodes[2], "the other managers work");

        string[][] commands = [["restore", backup], ["restore", "--force", backup], ["restore", "--dry-run", backup], ["recover"]];
        Assert.All(commands, command => Assert.Matches("has a working majority|managers is working", nodes[2].TryCli(command).Error));

        reconnect();
        Converge(nodes[0], nodes);
        Assert.Equal(before, Generation(nodes[0]));
    }

    [Fact]
    public void A_reinstalled_manager_does_not_restore_over_a_working_majority()
    {
        using var world = new ManagersCluster(workers: 0);
        var (nodes, backup) = (world.Nodes, $"{world.Cluster.Directory}/backup");
        nodes[0].Cli("backup", "--output", backup);
        Reinstall(nodes[0]);
        Wait.Until("the others have a leader", () => nodes[1].TryCli("token", "rotate", "manager").Code == 0);

        var refused = nodes[0].TryCli("restore", "--force", "--name", "node1", backup);

        Assert.Equal(2, refused.Code);
        Assert.Contains("overlaynet join", refused.Error, StringComparison.Ordinal);
        Assert.Empty(Directory.GetFiles(nodes[0].State, "registry.db*"));
    }

    [Fact]
    public void A_CA_rotation_takes_a_backup_that_workers_trust_and_an_older_backup_keeps_the_new_CA()
    {
        using var world = OneManager(workers: 1, settings: "backup.interval: 0\n");
        var (manager, backup) = (world.Nodes[0], $"{world.Cluster.Directory}/backup");
        const string taken = "overlaynet_backup_last_success_timestamp_seconds";
        manager.Cli("backup", "--output", backup);
        Assert.Equal(0, Metric(manager, taken));

        RotateAuthority(manager, world.Nodes);

        Wait.Until("a backup is taken", () => Metric(manager, taken) > 0);
        Assert.Contains("the new CA stays", manager.Cli("restore", "--force", backup).Output, StringComparison.Ordinal);
        Converge(manager, world.Nodes);
        File.Copy(Directory.GetFiles($"{manager.State}/backups", "registry-*.backup").Max()!, backup, overwrite: true);
        Reinstall(manager);
        manager.Cli("restore", "--name", "node1", backup);
        Converge(manager, world.Nodes);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public void A_restore_that_is_rehearsed_on_spare_hosts_leaves_the_cluster_alone(int managers)
    {
        using var world = new ManagersCluster(workers: 1, count: managers);
        var (nodes, backup) = (world.Nodes.ToList(), $"{world.Cluster.Directory}/backup");
        Converge(nodes[0], nodes);
        nodes[0].Cli("backup", "--output", backup);
        var before = Generation(nodes[0]);
        ClusterNode[] spares = [world.Cluster.AddNode(), world.Cluster.AddNode()];
        Array.ForEach(spares, node => node.Start());

        spares[0].Cli("restore", "--name", "node1", "--address", spares[0].Address, backup);
        if (managers > 1)
        {
            // Otherwise its reports overwrite those of the spare that has its id.
            nodes[0].Stop();
            nodes.RemoveAt(0);
        }
        spares[1].Cli("join", "--token", Token(spares[0], "manager"), spares[0].Address);
        // Several rounds of probes.
        Thread.Sleep(TimeSpan.FromSeconds(15));

        Converge(nodes[0], nodes);
        Assert.All(nodes, node => Assert.Equal((before, false), (Generation(node), Directory.Exists($"{node.State}/previous-stores"))));
    }
}
