using OverlayNet.Contracts;
using OverlayNet.Daemon.StateFiles;
using static OverlayNet.Simulation.Machines.Lan;

namespace OverlayNet.Simulation.Scenarios;

internal static class OutageScenarios
{
    [Cluster(1, 2)]
    public static async Task A_learner_that_never_starts_does_not_keep_the_next_manager_out(Script s)
    {
        s.Faults.ClosePorts(s[1], EtcdPeerPort);
        await s.DoAsync(s.Commands.SetRoleAsync(s[1], s[2], NodeRole.Manager));
        await s.DoAsync(s.Commands.SetRoleAsync(s[1], s[3], NodeRole.Manager));
        await s.UntilAsync(() => s.Hosts.Exists(host => host != s[1] && host.Daemon!.Manager?.Store.Record is not null));
        var (learner, next) = s[2].Daemon!.Manager?.Store.Record is null ? (s[3], s[2]) : (s[2], s[3]);

        s.Faults.Heal();
        s.Faults.PowerOff(learner);

        await s.WaitAsync(15);
        s.Expect(next.Daemon!.Manager?.IsWorking == true);
    }

    [Cluster(3, 0)]
    public static async Task A_closed_port_starts_no_rebuild(Script s)
    {
        s.Faults.ClosePorts(s[3], EtcdPeerPort);
        s.Faults.Reboot(s[3]);
        await s.WaitAsync(5);
        await s.CreateNetworkAsync(s[1]);
        await s.WaitAsync(180);

        await s.ConvergeAsync();

        s.Expect(!WasRebuilt(s[3]));
    }

    [Cluster(3, 1)]
    public static async Task A_closed_port_starts_no_rebuild_when_the_others_begin_a_new_generation(Script s)
    {
        s.Faults.SnapshotDisks();
        await s.CreateNetworkAsync(s[1]);
        s.Faults.RollBack(s[1], s[2], s[3]);
        await s.UntilAsync(() => s[3].Daemon?.Manager is { IsWorking: true, Registry: not null });
        var before = s[3].Daemon!.Registry!.Current.Incarnation;

        s.Faults.ClosePorts(s[3], EtcdPeerPort);
        await s.WaitAsync(120);

        s.Expect(s.Registry.Incarnation > before && s[3].Daemon!.Manager!.Store.Record!.Incarnation == before);
        s.Expect(!WasRebuilt(s[3]));
        await s.UntilStatusAsync(s[3], "no working store");
        await s.FollowStatusAsync();
    }

    [Cluster(2, 0)]
    public static async Task The_end_of_a_long_outage_stops_no_member(Script s)
    {
        // The majority has to return while a manager is asking for it, so the outages differ in length.
        for (var seconds = 40; seconds < 50; seconds++)
        {
            s.Faults.ClosePorts(s[1], EtcdPeerPort, EtcdClientPort);
            await s.WaitAsync(seconds);

            s.Faults.Heal();

            for (var i = 0; i < 10; i++)
            {
                await s.WaitAsync(1);
                s.Expect(s.Hosts.TrueForAll(host => host.Daemon!.Manager!.Store.Process.IsRunning));
            }
        }
    }

    [Cluster(3, 0)]
    public static async Task A_full_disk_starts_no_rebuild(Script s)
    {
        s.Faults.FillDisk(s[3]);
        await s.CreateNetworkAsync(s[1]);
        await s.WaitAsync(30);

        await s.ConvergeAsync();

        s.Expect(!WasRebuilt(s[3]));
    }

    [Cluster(1, 1)]
    [Cluster(3, 1)]
    public static async Task Managers_renew_expired_certificates_and_a_worker_joins_again(Script s)
    {
        var (worker, id) = (s.Hosts[^1], s.Hosts[^1].Daemon!.Self.NodeId);

        s.Faults.Expire();

        await s.UntilAsync(() => s[1].Daemon!.Manager!.IsWorking);
        await s.RepairAsync(worker, "join");
        s.Expect(worker.Daemon!.Self.NodeId == id);
    }

    [Cluster(2, 0)]
    public static async Task Expired_managers_that_have_both_lost_their_data_name_a_restore(Script s)
    {
        s.Faults.LoseStore(s[1]);
        s.Faults.LoseStore(s[2]);

        s.Faults.Expire();

        await s.RepairAsync(s[1], "restore");
        await s.RepairAsync(s[2], "join");
    }

    [Cluster(1, 1)]
    public static async Task A_worker_that_was_promoted_while_it_expired_joins_again_as_a_manager(Script s)
    {
        s.Faults.PowerOff(s[2]);
        await s.DoAsync(s.Commands.SetRoleAsync(s[1], s[2], NodeRole.Manager));

        s.Faults.Expire();

        await s.UntilStatusAsync(s[2], "'manager' if the node was promoted");
        await s.RepairAsync(s[2], "join");
        await s.ConvergeAsync();
        s.Expect(s[2].Daemon!.Manager is { IsWorking: true });
    }

    [Cluster(3, 0)]
    public static async Task A_manager_that_was_demoted_while_it_expired_joins_again_as_a_worker(Script s)
    {
        s.Faults.KillDaemon(s[3]);
        await s.WaitAsync(5);
        await s.DoAsync(s.Commands.SetRoleAsync(s[1], s[3], NodeRole.Worker));

        s.Faults.Expire();

        await s.RepairAsync(s[3], "join");
        await s.ConvergeAsync();
        s.Expect(s.Registry.Managers.Count() == 2 && s[3].Daemon!.Manager is null);
    }

    private static bool WasRebuilt(Daemons.Host host) =>
        Directory.GetFiles(BackupFolder.In(host.Disk.State), "before-rebuild-*").Length > 0;
}
