using OverlayNet.Contracts;
using OverlayNet.Daemon.Security;
using static OverlayNet.Simulation.Machines.Lan;

namespace OverlayNet.Simulation.Scenarios;

internal static class RollbackScenarios
{
    [Cluster(1, 1)]
    public static async Task A_node_that_asks_for_a_whole_copy_still_reveals_a_rollback(Script s)
    {
        s.Faults.SnapshotDisks();
        var hasLater = await s.CreateNetworkAsync(s[1]);
        var isFailing = true;
        Script.FailChanges(s[2], () => isFailing);
        await s.CreateNetworkAsync(s[1]);

        s.Faults.RollBack(s[1]);
        isFailing = false;

        await s.ChooseAsync(s[1], take: s[2]);
        await s.UntilAsync(hasLater);
    }

    [Cluster(1, 1)]
    public static async Task A_worker_keeps_a_floating_VIP_that_its_manager_has_lost(Script s)
    {
        s.Faults.SnapshotDisks();
        await s.DoAsync(s.Commands.CreateVipAsync(s[1], s[2], s[2]));
        await s.UntilAsync(() => s[2].Fences!.Open.Any());

        s.Faults.RollBack(s[1]);

        await s.UntilStatusAsync(s[1], "only node2 has floating VIP vip1");
        await s.WaitAsync(60);
        s.Expect(s[2].Fences!.Open.Any());
        await s.ChooseAsync(s[1], take: s[2]);
        await s.ConvergeAsync();
        await s.UntilStatusAsync(s[1], "repeat the revocations");
    }

    [Cluster(1, 1)]
    public static async Task A_rollback_of_lease_renewals_alone_needs_no_command(Script s)
    {
        await s.DoAsync(s.Commands.CreateVipAsync(s[1], s[2], s[2]));
        await s.UntilAsync(() => s[2].Fences!.Open.Any());
        s.Faults.SnapshotDisks();
        await s.WaitAsync(20);

        s.Faults.RollBack(s[1]);

        await s.WaitAsync(30);
        s.Expect(s[2].Fences!.Open.Any());
    }

    [Cluster(1, 3)]
    public static async Task The_first_manager_rolled_back_to_when_it_was_alone_yields_to_the_majority(Script s)
    {
        s.Faults.SnapshotDisks();
        await s.SetRoleAsync(s[1], s[2], NodeRole.Manager);
        await s.SetRoleAsync(s[1], s[3], NodeRole.Manager);
        var (hasLater, generation) = (await s.CreateNetworkAsync(s[2]), s.Registry.Incarnation);

        s.Faults.RollBack(s[1]);

        await s.ConvergeAsync();
        s.Expect(hasLater() && s.Registry.Incarnation == generation && s[1].Daemon!.Manager!.Store.Record is not null);
    }

    [Cluster(1, 2)]
    public static async Task A_rolled_back_manager_leaves_the_repair_to_a_newer_one_without_a_majority(Script s)
    {
        s.Faults.SnapshotDisks();
        await s.SetRoleAsync(s[1], s[3], NodeRole.Manager);
        await s.DoAsync(s.Commands.RotateTokenAsync(s[1]));
        var token = await s.WorkerTokenAsync(s[1]);

        s.Faults.RollBack(s[1]);

        await s.UntilStatusAsync(s[1], "manager node3 has newer data");
        await s.RefusedAsync(s.Commands.CreateNetworkAsync(s[1]), "was rolled back");
        await s.RepairAsync(s[3], "recover");
        await s.ConvergeAsync();
        s.Expect(await s.WorkerTokenAsync(s[1]) == token);
    }

    [Cluster(1, 2)]
    public static async Task A_rolled_back_manager_does_not_wait_for_a_node_that_never_took_up_its_promotion(Script s)
    {
        s.Faults.SnapshotDisks();
        await s.DoAsync(s.Commands.SetRoleAsync(s[1], s[2], NodeRole.Manager));

        s.Faults.RollBack(s[1]);

        await s.ChooseAsync(s[1], take: null);
    }

    [Cluster(3, 0)]
    public static async Task A_rolled_back_manager_does_not_wait_for_one_whose_store_is_from_an_earlier_generation(Script s)
    {
        s.Faults.KillDaemon(s[2]);
        s.Faults.KillDaemon(s[3]);
        s.Faults.Destroy(s[1]);
        await s.DoAsync(s.RestoreAsync(s[1]));
        s.Faults.SnapshotDisks();
        var restored = s.Registry.Incarnation;
        s.Faults.Boot(s[3]);
        // Its agent follows the move to etcd, but its store cannot.
        s.Faults.Boot(s[2]);
        s.Faults.FillDisk(s[2]);
        await s.UntilAsync(() => s[2].Daemon!.Follower.Committed.Incarnation > restored);

        s.Faults.RollBack(s[1], s[3]);

        await s.ConvergeAsync();
    }

    [Cluster(1, 2)]
    public static async Task A_first_manager_that_was_rolled_back_to_SQLite_offers_what_it_accepted_alone(Script s)
    {
        s.Faults.SnapshotDisks();
        await s.SetRoleAsync(s[1], s[2], NodeRole.Manager);
        await s.SetRoleAsync(s[1], s[3], NodeRole.Manager);
        s.Faults.ClosePorts(s[1], ApiPort, EtcdClientPort, EtcdPeerPort);
        s.Faults.RollBack(s[1]);
        await s.WaitAsync(10);
        var hasOwn = await s.CreateNetworkAsync(s[1]);

        s.Faults.Heal();

        await s.ChooseAsync(s[2], take: s[1]);
        await s.ConvergeAsync();
        s.Expect(hasOwn());
    }

    [Cluster(3, 1)]
    public static async Task A_member_that_missed_the_rollback_of_the_majority_is_rebuilt(Script s)
    {
        await s.CreateNetworkAsync(s[1]);
        s.Faults.SnapshotDisks();
        var generation = s.Registry.Incarnation;
        await s.DoAsync(s.Commands.StartContainerAsync(s[4], "far"));
        await s.DoAsync(s.Commands.StartContainerAsync(s[3], "near"));
        s.Faults.ClosePorts(s[3], ApiPort, EtcdClientPort, EtcdPeerPort);
        s.Faults.RollBack(s[1], s[2]);
        await s.UntilAsync(() => s[1].Daemon!.Registry?.Current.Incarnation > generation);

        await s.ConvergeAsync();

        s.Expect(s.Registry.Endpoints.Values.Count(endpoint => endpoint.Name is "far" or "near") == 2);
    }

    [Cluster(3, 0)]
    [Cluster(3, 1)]
    public static async Task A_member_that_follows_the_rolled_back_majoritys_log_with_other_data_keeps_its_changes(Script s)
    {
        var hasLater = await FollowWithOtherDataAsync(s);

        await s.UntilStatusAsync(s[3], "its data has changes that the other managers lack");
        await s.ChooseAsync(s[1], take: s[3]);
        await s.ConvergeAsync();
        s.Expect(hasLater());
    }

    [Cluster(3, 0)]
    public static async Task One_of_two_members_that_has_other_data_is_demoted(Script s)
    {
        await FollowWithOtherDataAsync(s);
        await s.ChooseAsync(s[1], take: null);
        await s.DoAsync(s.Commands.SetRoleAsync(s[1], s[2], NodeRole.Worker));

        await s.WaitAsync(60);
        await s.RepairAsync(s[1], "node demote node3");
    }

    [Cluster(4, 1)]
    public static async Task A_change_before_the_new_timeline_hides_no_rollback(Script s)
    {
        s.Faults.SnapshotDisks();
        s.Faults.ClosePorts(s[4], EtcdPeerPort);
        await s.WaitAsync(1.5);
        await s.DoAsync(s.Commands.CreateNetworkAsync(s[1]));
        await s.WaitAsync(0.5);

        s.Faults.RollBack(s[1], s[2], s[3]);

        await s.UntilStatusAsync(s[1], "network net1");
        s.Faults.Heal();
        await s.ChooseAsync(s[1], take: s[4]);
    }

    [Cluster(3, 0)]
    public static async Task A_demoted_manager_stays_a_worker_when_the_others_are_rolled_back(Script s)
    {
        s.Faults.SnapshotDisks();
        await s.SetRoleAsync(s[1], s[3], NodeRole.Worker);

        s.Faults.RollBack(s[1], s[2]);
        await s.ChooseAsync(s[1], take: null);

        await s.ConvergeAsync();
        s.Expect(s.Registry.Managers.Count() == 2 && !s[3].Disk.ReadableStores().Any());
    }

    [Cluster(3, 1)]
    public static async Task A_newer_backup_repeats_a_demotion_that_a_rollback_of_all_managers_lost(Script s)
    {
        s.Faults.SnapshotDisks();
        await s.SetRoleAsync(s[1], s[3], NodeRole.Worker);
        await s.DoAsync(s.Commands.BackupAsync(s[1]));
        s.Faults.RollBack(s[1], s[2], s[3]);
        await s.UntilStatusAsync(s[1], "has diverged");

        await s.DoAsync(s.RestoreAsync(s[1]));

        await s.ConvergeAsync();
        s.Expect(s.Registry.Managers.Count() == 2 && !s[3].Disk.ReadableStores().Any());
    }

    [Cluster(1, 2)]
    public static async Task A_node_that_only_missed_the_move_to_etcd_reveals_no_rollback(Script s)
    {
        s.Faults.ClosePorts(s[3], ApiPort);
        await s.CreateNetworkAsync(s[1]);
        await s.SetRoleAsync(s[1], s[2], NodeRole.Manager);
        var generation = s.Registry.Incarnation;

        await s.ConvergeAsync();

        s.Expect(s.Registry.Incarnation == generation);
    }

    [Cluster(3, 0)]
    public static async Task A_member_with_a_later_generation_than_the_majority_offers_its_store(Script s)
    {
        s.Faults.SnapshotDisks();
        await s.CreateNetworkAsync(s[1]);
        s.Faults.PowerOff(s[3]);
        s.Faults.RollBack(s[1], s[2]);
        await s.WaitAsync(10);
        s.Faults.Boot(s[3]);
        await s.ChooseAsync(s[1], take: null);
        await s.ConvergeAsync();

        s.Faults.PowerOff(s[3]);
        s.Faults.RollBack(s[1], s[2]);
        await s.WaitAsync(10);
        s.Faults.Boot(s[3]);

        await s.UntilStatusAsync(s[3], "its data has changes that the other managers lack");
        await s.ChooseAsync(s[1], take: s[3]);
    }

    [Cluster(1, 1)]
    public static async Task A_rollback_of_the_only_manager_across_a_CA_rotation_is_repaired_by_joining_again(Script s)
    {
        s.Faults.SnapshotDisks();
        await s.DoAsync(s.Commands.RotateAuthorityAsync(s[1]));
        await s.WaitAsync(40);
        await s.CreateNetworkAsync(s[1]);

        s.Faults.RollBack(s[1]);

        await s.UntilStatusAsync(s[1], "node node2 has another CA");
        await s.RepairAsync(s[2], "join");
        await s.ChooseAsync(s[1], take: null);
    }

    [Cluster(2, 0)]
    public static async Task Of_two_managers_on_both_sides_of_a_CA_rotation_the_newer_recovers(Script s)
    {
        s.Faults.SnapshotDisks();
        await s.DoAsync(s.Commands.RotateAuthorityAsync(s[1]));
        await s.WaitAsync(60);

        s.Faults.RollBack(s[1]);

        await s.UntilStatusAsync(s[1], "manager node2 has a newer CA");
        await s.RepairAsync(s[2], "recover");
        await s.RepairAsync(s[1], "join");
    }

    [Cluster(3, 1)]
    public static async Task Rolled_back_managers_let_the_one_with_an_older_CA_join_while_they_wait_for_it(Script s)
    {
        s.Faults.SnapshotDisks();
        await s.DoAsync(s.Commands.RotateAuthorityAsync(s[1]));
        await s.WaitAsync(60);
        s.Faults.RollBack(s[3]);
        s.Faults.SnapshotDisks();
        s.Faults.PowerOff(s[3]);
        var generation = s.Registry.Incarnation;
        await s.DoAsync(s.RestoreAsync(s[1]));
        await s.UntilAsync(() => s[4].Daemon!.Follower.Committed.Incarnation > generation);

        s.Faults.RollBack(s[1], s[2], s[3]);

        await s.UntilStatusAsync(s[1], "check the managers node3");
        await s.RepairAsync(s[3], "join");
        await s.ConvergeAsync();
    }

    [Cluster(3, 0)]
    public static async Task Taking_a_store_with_a_newer_CA_locks_no_manager_out(Script s)
    {
        s.Faults.SnapshotDisks();
        await s.DoAsync(s.Commands.RotateAuthorityAsync(s[1]));
        await s.WaitAsync(60);
        await s.CreateNetworkAsync(s[2]);
        s.Faults.PowerOff(s[2]);
        s.Faults.PowerOff(s[3]);
        s.Faults.RollBack(s[1]);
        await s.WaitAsync(30);
        await s.DoAsync(s.Commands.RecoverAsync(s[1], ["node2", "node3"]));
        s.Faults.Heal();
        await s.WaitAsync(20);
        await s.DoAsync(s.Commands.JoinAsync(s[2], s[1]));
        await s.DoAsync(s.Commands.JoinAsync(s[3], s[1]));
        await s.WaitAsync(20);

        await s.DoAsync(s.Commands.ConvergeAsync(s[1], new() { Take = "node2" }));

        await s.WaitAsync(30);
        await s.ConvergeAsync();
    }

    [Cluster(3, 0)]
    public static async Task A_worker_that_joins_again_as_a_manager_and_stays_demoted_gives_that_certificate_up(Script s)
    {
        s.Faults.SnapshotDisks();
        await s.SetRoleAsync(s[1], s[3], NodeRole.Worker);
        s.Faults.RollBack(s[1], s[2]);
        await s.UntilStatusAsync(s[1], "has diverged");
        await s.DoAsync(s.Commands.JoinAsync(s[3], s[1]));
        NodeRole? Certified() => CertificateSubject.Of(s[3].Machine.Identity!.Current.Certificate)?.Role;
        s.Expect(Certified() == NodeRole.Manager);

        await s.ChooseAsync(s[1], take: null);

        await s.UntilAsync(() => Certified() == NodeRole.Worker);
    }

    /// <summary>Rolls back node1 and node2, so that the member of node3 follows their log although it alone has a network.</summary>
    /// <returns>Tells whether the registry has that network.</returns>
    private static async Task<Func<bool>> FollowWithOtherDataAsync(Script s)
    {
        s.Faults.SnapshotDisks();
        // The majority will hold an election for the same term.
        s.Faults.Election();
        var hasLater = await s.CreateNetworkAsync(s[3]);
        s.Faults.ClosePorts(s[3], ApiPort, EtcdClientPort, EtcdPeerPort);
        s.Faults.RollBack(s[1], s[2]);
        await s.WaitAsync(10);
        while (s[1].StoredLog!.Index < s[3].StoredLog!.Index)
            await s.DoAsync(s.Commands.WriteNothingAsync(s[1]));
        s.Faults.Heal();
        await s.UntilAsync(() => s[3].StoredLog!.Index == s[1].StoredLog!.Index);
        return hasLater;
    }
}
