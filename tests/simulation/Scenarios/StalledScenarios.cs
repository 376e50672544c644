using OverlayNet.Contracts;

namespace OverlayNet.Simulation.Scenarios;

/// <summary>Managers that would wait for each other for ever.</summary>
internal static class StalledScenarios
{
    [Cluster(3, 0)]
    public static async Task A_member_that_hangs_with_intact_data_is_replaced_by_the_printed_command(Script s)
    {
        // Its log gets elections that the majority loses. By the length of that log, the fake etcd hangs or crashes.
        while (s[3].StoredLog!.Index % 2 != 0)
            await s.DoAsync(s.Commands.RotateTokenAsync(s[1]));
        s.Faults.SnapshotDisks();
        for (var i = 0; i < 3; i++)
            s.Faults.Election();
        s.Faults.PowerOff(s[3]);
        s.Faults.RollBack(s[1], s[2]);
        await s.WaitAsync(10);

        s.Faults.Boot(s[3]);

        await s.WaitAsync(60);
        await s.RepairAsync(s[2], "node demote node3");
        await s.UntilAsync(() => s[3].Daemon!.Manager is null);
        await s.SetRoleAsync(s[2], s[3], NodeRole.Manager);
    }

    [Cluster(3, 0)]
    public static async Task Rolled_back_managers_do_not_wait_for_a_newer_one_that_waits_for_them(Script s)
    {
        s.Faults.SnapshotDisks();
        await s.CreateNetworkAsync(s[2]);
        s.Faults.PowerOff(s[2]);
        s.Faults.RollBack(s[1], s[3]);
        await s.WaitAsync(10);
        await s.DoAsync(s.Commands.SetRoleAsync(s[1], s[2], NodeRole.Worker));

        s.Faults.Boot(s[2]);

        await s.UntilStatusAsync(s[1], "manager node2 has newer data");
        await s.WaitAsync(60);
        await s.ChooseAsync(s[1], take: s[2]);
        await s.ConvergeAsync();
        s.Expect(s.Registry.Networks.Values.Any(network => network.Name == "net1"));
    }

    [Cluster(2, 0)]
    public static async Task A_manager_does_not_leave_the_repair_to_a_worker_with_a_newer_CA(Script s)
    {
        s.Faults.SnapshotDisks();
        await s.DoAsync(s.Commands.RotateAuthorityAsync(s[1]));
        await s.WaitAsync(60);
        await s.SetRoleAsync(s[1], s[2], NodeRole.Worker);

        s.Faults.RollBack(s[1]);

        await s.RepairAsync(s[1], "recover");
        await s.RepairAsync(s[2], "join");
        await s.ChooseAsync(s[1], take: s[2]);
    }

    [Cluster(3, 0)]
    public static async Task Recover_is_refused_beside_managers_with_a_newer_CA(Script s)
    {
        s.Faults.SnapshotDisks();
        await s.DoAsync(s.Commands.RotateAuthorityAsync(s[1]));
        await s.WaitAsync(60);
        s.Faults.RollBack(s[3]);
        await s.WaitAsync(90);

        await s.RefusedAsync(s.Commands.RecoverAsync(s[3], []), "has a newer CA");

        await s.RepairAsync(s[3], "join");
    }

    [Cluster(3, 0)]
    public static async Task A_manager_that_recovers_in_the_middle_of_a_CA_rotation_joins_those_that_have_finished_it(Script s)
    {
        await s.DoAsync(s.Commands.RotateAuthorityAsync(s[1]));
        await s.UntilAsync(() => s[1].Machine.Identity!.Current.Authorities.Count == 2);
        s.Faults.SnapshotDisks();
        await s.WaitAsync(60);
        s.Faults.PowerOff(s[2]);
        s.Faults.PowerOff(s[3]);
        s.Faults.RollBack(s[1]);
        await s.WaitAsync(30);
        await s.DoAsync(s.Commands.RecoverAsync(s[1], ["node2", "node3"]));

        s.Faults.Heal();

        await s.RepairAsync(s[1], "join");
        await s.FollowStatusAsync();
    }

    [Cluster(1, 1)]
    public static async Task A_manager_can_open_its_store_after_joining_one_that_has_lost_its_promotion(Script s)
    {
        await s.DoAsync(s.Commands.BackupAsync(s[1]));
        await s.DoAsync(s.Commands.RotateAuthorityAsync(s[1]));
        await s.WaitAsync(60);
        s.Faults.SnapshotDisks();
        await s.SetRoleAsync(s[1], s[2], NodeRole.Manager);
        s.Faults.PowerOff(s[1]);
        s.Faults.LoseStore(s[2]);
        await s.WaitAsync(5);
        await s.DoAsync(s.RestoreAsync(s[2]));
        s.Faults.RollBack(s[1]);
        await s.WaitAsync(15);

        await s.DoAsync(s.Commands.JoinAsync(s[2], s[1]));

        await s.FollowStatusAsync();
    }
}
