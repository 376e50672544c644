using OverlayNet.Contracts;
using OverlayNet.Daemon.StateFiles;
using static OverlayNet.Simulation.Machines.Lan;

namespace OverlayNet.Simulation.Scenarios;

internal static class RestoreScenarios
{
    [Cluster(3, 0)]
    public static async Task A_restore_that_ends_a_divergence_says_that_the_other_sides_revocations_are_lost(Script s)
    {
        var restore = s.RestoreAsync(s[3]);
        await s.DoAsync(s.Commands.RotateTokenAsync(s[1]));
        await s.DoAsync(restore);
        await s.UntilStatusAsync(s[3], "the join tokens or CAs differ");

        await s.DoAsync(s.RestoreAsync(s[3]));

        await s.ConvergeAsync();
    }

    [Cluster(1, 1)]
    public static async Task A_container_that_its_node_has_not_seen_before_a_restore_is_registered_again(Script s)
    {
        await s.CreateNetworkAsync(s[1]);
        await s.DoAsync(s.Commands.BackupAsync(s[1]));
        var generation = s.Registry.Incarnation;
        Script.FailChanges(s[2], () => s.Registry.Incarnation == generation);
        var start = s.Commands.StartContainerAsync(s[2], "late");
        await s.UntilAsync(() => s.Registry.Endpoints.Values.Any(endpoint => endpoint.Name == "late"));

        await s.DoAsync(s.RestoreAsync(s[1]));

        await s.DoAsync(start);
        s.Expect(s.Registry.Endpoints.Values.Any(endpoint => endpoint.Name == "late"));
    }

    [Cluster(3, 0)]
    public static async Task A_manager_takes_no_change_that_its_running_restore_would_discard(Script s)
    {
        // The restore reads the store, and then waits for this manager's answer.
        s.Faults.PowerOff(s[2]);
        await s.WaitAsync(5);
        var restore = s.RestoreAsync(s[3]);
        await s.WaitAsync(0.5);

        await s.RefusedAsync(s.Commands.RotateTokenAsync(s[3]), "is running on this manager, and would discard the change");
        await s.RefusedAsync(s.RestoreAsync(s[3]), "is running on this manager");

        await s.DoAsync(restore);
        await s.DoAsync(s.Commands.RotateTokenAsync(s[3]));
    }

    [Cluster(1, 1)]
    public static async Task A_manager_can_take_a_copy_that_has_removed_it(Script s)
    {
        s.Faults.Destroy(s[2]);
        await s.DoAsync(s.Commands.RemoveNodeAsync(s[1], "node2"));
        var hasLater = await s.CreateNetworkAsync(s[1]);
        s.Faults.PowerOff(s[1]);
        await s.DoAsync(s.RestoreAsync(s[2]));
        s.Faults.Boot(s[1]);
        await s.WaitAsync(10);
        await s.DoAsync(s.Commands.JoinAsync(s[1], s[2]));

        await s.ChooseAsync(s[2], take: s[1]);

        await s.ConvergeAsync();
        s.Expect(hasLater() && s.Registry.Managers.Count() == 2);
    }

    [Cluster(4, 0)]
    public static async Task Recover_on_the_staler_of_two_survivors_is_refused(Script s)
    {
        s.Faults.PowerOff(s[1]);
        await s.WaitAsync(5);
        var hasLater = await s.CreateNetworkAsync(s[2]);
        s.Faults.Destroy(s[3]);
        s.Faults.Destroy(s[4]);
        s.Faults.PowerOff(s[3]);
        s.Faults.PowerOff(s[4]);
        s.Faults.Boot(s[1]);
        await s.UntilAsync(() => s[1].Daemon!.Follower.Committed.Networks.Count == 1);

        await s.RefusedAsync(s.Commands.RecoverAsync(s[1], ["node3", "node4"]), "manager node2 has newer cluster state");

        await s.DoAsync(s.Commands.RecoverAsync(s[2], ["node3", "node4"]));
        await s.DoAsync(s.Commands.RemoveNodeAsync(s[2], "node3"));
        await s.DoAsync(s.Commands.RemoveNodeAsync(s[2], "node4"));
        await s.ConvergeAsync();
        s.Expect(hasLater());
    }

    [Cluster(1, 1)]
    public static async Task A_restore_keeps_the_addresses_of_a_node_that_has_long_been_cut_off(Script s)
    {
        await s.CreateNetworkAsync(s[1]);
        await s.DoAsync(s.Commands.StartContainerAsync(s[1], "early"));
        await s.DoAsync(s.Commands.StartContainerAsync(s[2], "first"));
        await s.DoAsync(s.Commands.BackupAsync(s[1]));
        await s.DoAsync(s.Commands.StartContainerAsync(s[2], "far"));
        s.Faults.ClosePorts(s[2], ApiPort);
        await s.UntilAsync(() => s.Registry.Nodes.Values.Any(node => node.State != NodeState.Ready));

        await s.DoAsync(s.RestoreAsync(s[1]));

        await s.WaitAsync(5);
        await s.RefusedAsync(s.Commands.StartContainerAsync(s[1], "near"), "node2");
        await s.ConvergeAsync();
    }

    [Cluster(3, 0)]
    public static async Task A_member_that_exits_right_after_a_change_counts_as_newer(Script s)
    {
        s.Faults.PowerOff(s[3]);
        await s.WaitAsync(5);
        await s.DoAsync(s.Commands.RotateTokenAsync(s[1]));
        s[2].Machine.Etcd!.Exit("killed");
        s.Faults.LoseStore(s[1]);
        s.Faults.ClosePorts(s[2], EtcdPeerPort);
        s.Faults.Boot(s[3]);
        await s.WaitAsync(40);

        await s.RefusedAsync(s.Commands.RecoverAsync(s[3], []), "manager node2 has newer cluster state");
    }

    [Cluster(3, 0)]
    public static async Task A_majority_keeps_its_store_when_a_manager_that_was_cut_off_has_recovered(Script s)
    {
        s.Faults.ClosePorts(s[3], ApiPort, EtcdClientPort, EtcdPeerPort);
        await s.WaitAsync(10);
        var hasLater = await s.CreateNetworkAsync(s[1]);
        await s.DoAsync(s.Commands.RecoverAsync(s[3], ["node1", "node2"]));

        s.Faults.Heal();

        await s.UntilStatusAsync(s[1], "its data has changes that the other managers lack");
        await s.UntilStatusAsync(s[3], "on node1, node2 has diverged from the managers' on node3,");
        await s.ChooseAsync(s[3], take: s[1]);
        await s.ConvergeAsync();
        s.Expect(hasLater());
    }

    [Cluster(3, 0)]
    public static async Task A_majority_that_has_only_rotated_a_token_keeps_its_store_too(Script s)
    {
        // The stores are opened with the configuration that they will have at the end.
        s.Hosts.ForEach(s.Faults.Reboot);
        await s.WaitAsync(20);
        s.Faults.ClosePorts(s[3], ApiPort, EtcdClientPort, EtcdPeerPort);
        await s.WaitAsync(10);
        await s.DoAsync(s.Commands.RotateTokenAsync(s[1]));
        var token = await s.WorkerTokenAsync(s[1]);
        await s.DoAsync(s.Commands.RecoverAsync(s[3], ["node1", "node2"]));

        s.Faults.Heal();

        await s.UntilStatusAsync(s[1], "its data has changes that the other managers lack");
        await s.UntilStatusAsync(s[2], "its data has changes that the other managers lack");
        await s.ChooseAsync(s[3], take: s[1]);
        await s.ConvergeAsync();
        s.Expect(await s.WorkerTokenAsync(s[3]) == token);
    }

    [Cluster(3, 0)]
    public static async Task A_manager_that_loses_the_store_of_its_own_recovery_returns_to_the_majority(Script s)
    {
        s.Faults.ClosePorts(s[3], ApiPort, EtcdClientPort, EtcdPeerPort);
        await s.WaitAsync(10);
        await s.DoAsync(s.Commands.RecoverAsync(s[3], ["node1", "node2"]));

        s.Faults.LoseStore(s[3]);

        await s.ConvergeAsync();
    }

    [Cluster(1, 1)]
    public static async Task The_restore_that_status_names_removes_no_network(Script s)
    {
        var hasLater = await s.CreateNetworkAsync(s[1]);
        s.Faults.LoseStore(s[1]);

        await s.RepairAsync(s[1], "restore");

        await s.ConvergeAsync();
        s.Expect(hasLater());
        await s.UntilStatusAsync(s[1], "revoked ones may work again");
    }

    [Cluster(1, 1)]
    public static async Task The_restore_that_status_names_leaves_a_diverged_copy_to_the_operator(Script s)
    {
        s.Faults.SnapshotDisks();
        await s.CreateNetworkAsync(s[1]);
        s.Faults.RollBack(s[1]);
        await s.UntilStatusAsync(s[1], "has diverged");
        await s.WaitAsync(3);
        s.Faults.LoseStore(s[1]);

        await s.DoAsync(s.Commands.RestoreAsync(s[1], new() { File = s.Commands.Backup!, Force = true, KeepNewer = true }));

        await s.UntilStatusAsync(s[1], "only node2 has network net1");
        await s.ChooseAsync(s[1], take: s[2]);
    }

    [Cluster(1, 1)]
    public static async Task A_restore_saves_a_copy_from_another_history_of_a_generation_without_a_timeline(Script s)
    {
        // The manager does not restart in this generation before the backup.
        await s.DoAsync(s.RestoreAsync(s[1]));
        await s.WaitAsync(5);
        s.Faults.SnapshotDisks();
        for (var i = 0; i < 4; i++)
            await s.DoAsync(s.Commands.RotateTokenAsync(s[1]));
        await s.DoAsync(s.Commands.BackupAsync(s[1]));
        s.Faults.PowerOff(s[2]);
        s.Faults.RollBack(s[1]);
        await s.WaitAsync(1);
        await s.CreateNetworkAsync(s[1]);
        s.Faults.LoseStore(s[1]);

        await s.DoAsync(s.RestoreAsync(s[1]));

        await s.ConvergeAsync();
        s.Expect(new DiscardedCopies(s[1].Disk.State).All.Any());
    }

    [Cluster(1, 1)]
    public static async Task A_restore_saves_the_copy_of_a_first_manager_that_was_rolled_back_and_has_lost_its_store(Script s)
    {
        s.Faults.SnapshotDisks();
        await s.SetRoleAsync(s[1], s[2], NodeRole.Manager);
        await s.DoAsync(s.Commands.BackupAsync(s[1]));
        s.Faults.PowerOff(s[2]);
        s.Faults.RollBack(s[1]);
        await s.WaitAsync(1);
        await s.CreateNetworkAsync(s[1]);
        s.Faults.LoseStore(s[1]);

        await s.DoAsync(s.RestoreAsync(s[1]));

        await s.ConvergeAsync();
        s.Expect(new DiscardedCopies(s[1].Disk.State).All.Any());
    }

    [Cluster(1, 2)]
    public static async Task A_node_remembers_the_manager_that_it_has_joined_until_it_has_that_ones_registry(Script s)
    {
        s.Faults.Destroy(s[3]);
        await s.DoAsync(s.Commands.RemoveNodeAsync(s[1], "node3"));
        await s.WaitAsync(3);
        s.Faults.Destroy(s[1]);
        s.Faults.Reboot(s[2]);
        await s.DoAsync(s.RestoreAsync(s[3]));
        await s.DoAsync(s.Commands.RemoveNodeAsync(s[3], "node1"));
        await s.WaitAsync(10);

        await s.DoAsync(s.Commands.JoinAsync(s[2], s[3]));

        await s.ConvergeAsync();
    }

    [Cluster(3, 0)]
    public static Task The_other_managers_wait_for_one_that_loses_power_right_after_its_restore(Script s) =>
        FailAfterRestoreAsync(s, s.Faults.PowerOff);

    [Cluster(3, 0)]
    public static Task The_other_managers_wait_for_one_that_loses_its_daemon_right_after_its_restore(Script s) =>
        FailAfterRestoreAsync(s, s.Faults.KillDaemon);

    [Cluster(3, 0)]
    public static async Task The_other_managers_recover_from_one_that_is_destroyed_right_after_its_restore(Script s)
    {
        await s.DoAsync(s.RestoreAsync(s[3]));

        s.Faults.Destroy(s[3]);

        await s.RepairAsync(s[1], "recover");
        await s.DoAsync(s.Commands.RemoveNodeAsync(s[1], "node3"));
    }

    [Cluster(3, 0)]
    public static async Task A_member_that_hears_once_of_a_restored_store_is_not_rebuilt_from_its_own(Script s)
    {
        var report = s[1].Daemon!.Manager!.Peers.Last(s[3].Daemon!.Self.NodeId)!.Value.Report;
        var restored = report with { NodeId = "gone", Address = null, StoreToken = "restored", Incarnation = report.Incarnation + 1 };

        // At one of these times, the report expires while the member stops its etcd and reads its data.
        for (var delay = 2.0; delay <= 4; delay += 0.5)
        {
            s.Faults.ClosePorts(s[1], EtcdPeerPort);
            s.Faults.Reboot(s[1]);
            await s.WaitAsync(5);
            s[1].Daemon!.Manager!.Peers.Take(restored);
            await s.WaitAsync(delay);
            s.Faults.Heal();
            await s.WaitAsync(10);
        }

        s.Faults.Reboot(s[1]);
    }

    [Cluster(1, 1)]
    public static async Task A_manager_whose_promotion_a_restore_undoes_saves_its_registry(Script s)
    {
        await s.SetRoleAsync(s[1], s[2], NodeRole.Manager);
        var hasNewer = await s.CreateNetworkAsync(s[1]);
        s.Faults.KillDaemon(s[2]);
        s.Faults.Destroy(s[1]);
        await s.DoAsync(s.RestoreAsync(s[1]));

        s.Faults.Boot(s[2]);

        await s.UntilAsync(() => s[2].Daemon!.Self.Role == NodeRole.Worker);
        await s.DoAsync(s.RestoreAsync(s[1], Directory.GetFiles(BackupFolder.In(s[2].Disk.State), "before-demotion-*").Single()));
        s.Expect(hasNewer());
    }

    [Cluster(2, 0)]
    public static async Task A_manager_without_data_leaves_the_restore_to_one_that_knows_the_revocations(Script s)
    {
        s.Faults.LoseStore(s[2]);
        await s.UntilStatusAsync(s[2], "manager node1 has the newest data");

        await s.RefusedAsync(s.RestoreAsync(s[2]), "do that on node1");

        await s.RepairAsync(s[1], "recover");
        await s.UntilStatusAsync(s[1], "revoked ones may work again");
    }

    private static async Task FailAfterRestoreAsync(Script s, Action<Daemons.Host> fail)
    {
        await s.DoAsync(s.Commands.BackupAsync(s[3]));
        var hasLater = await s.CreateNetworkAsync(s[1]);
        await s.DoAsync(s.RestoreAsync(s[3]));

        fail(s[3]);

        await s.UntilStatusAsync(s[1], "recover --destroyed node3");
        await s.WaitAsync(30);
        await s.RefusedAsync(s.Commands.CreateNetworkAsync(s[1]), "has missed a restore");
        await s.RefusedAsync(s.Commands.CreateNetworkAsync(s[2]), "has missed a restore");
        await s.ConvergeAsync();
        s.Expect(!hasLater() && s.Hosts.Select(host => host.Daemon!.Manager!.Store.Record!.Token).Distinct().Count() == 1);
    }
}
