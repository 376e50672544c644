using OverlayNet.Contracts;
using OverlayNet.Simulation.Daemons;
using OverlayNet.Simulation.Machines;
using OverlayNet.Simulation.Time;

namespace OverlayNet.Simulation.Histories;

/// <param name="Fingerprint">See <see cref="World.Fingerprint"/>.</param>
/// <param name="Effective">The kinds of the steps that fitted the cluster at their time.</param>
internal sealed record Outcome(Violation? Violation, int Fingerprint, TimeSpan Duration, IReadOnlyList<StepKind> Effective,
    IReadOnlyList<string> Repairs);

/// <summary>Takes the steps of a history in a new cluster, and then lets that converge.</summary>
internal sealed class HistoryRun(World world, Operator commands, Faults faults)
{
    public static async Task<Outcome> RunAsync(History history, string directory, bool isTraced)
    {
        Determinism.Seed(history.Seed);
        var world = new World(history.Hosts, directory, isTraced);
        await using var cluster = new SimulatedCluster(world);
        var (run, effective) = (new HistoryRun(world, cluster.Operator, cluster.Faults), new List<StepKind>());
        await cluster.FormAsync(history.Managers);
        foreach (var step in history.Steps.TakeWhile(_ => world.Violation is null))
        {
            if (run.Take(step))
                effective.Add(step.Kind);
            await cluster.RunAsync(step.Seconds);
            if (step.Seconds > 2)
                await cluster.CheckIfConvergedAsync();
        }
        if (world.Violation is null)
            await cluster.ConvergeAsync(history.IsOrdinary ? null : history.Seed);
        return new Outcome(world.Violation, world.Fingerprint, world.Now, effective, world.Ledger.Repairs);
    }

    private static T? Pick<T>(IReadOnlyList<T> all, int number) => all.Count == 0 ? default : all[number % all.Count];

    private static List<T> Sorted<T>(IEnumerable<T>? all, Func<T, string> name) => [.. (all ?? []).OrderBy(name, StringComparer.Ordinal)];

    private static bool Begin(Task command) => !command.IsCanceled;

    private static bool Make(Action fault)
    {
        fault();
        return true;
    }

    /// <returns>False: the step does not fit the cluster.</returns>
    private bool Take(Step step)
    {
        var (hosts, managers, other) = (world.Hosts, world.Managers, Pick(world.Hosts, step.Choice)!);
        var (host, manager, member) = (Pick(hosts, step.Target)!, Pick(managers, step.Target), Pick(world.Members, step.Target));
        var store = Pick(hosts.FindAll(one => one.Disk.Stores.Count > 0), step.Target);
        var outsider = Pick(hosts.FindAll(one => one is { IsRunning: true, Daemon: null }), step.Target);
        var container = $"{member?.Name}-c{step.Choice % 3}";
        var registry = manager?.Daemon!.Registry?.Current;
        switch (step.Kind)
        {
            case StepKind.Wait:
                return true;
            case StepKind.CreateNetwork when manager is not null:
                return Begin(commands.CreateNetworkAsync(manager));
            case StepKind.CreateVip when manager is not null:
                return Begin(commands.CreateVipAsync(manager, other, Pick(hosts, step.Choice / 5)!));
            case StepKind.ReplaceVip when Pick(Sorted(registry?.Vips.Values, one => one.Name), step.Choice) is { } vip:
                return Begin(commands.ReplaceVipAsync(manager!, vip, other, Pick(hosts, step.Choice / 5)!));
            case StepKind.CreateService when Sorted(registry?.Networks.Values, one => one.Name) is [var first, ..]:
                return Begin(commands.CreateServiceAsync(manager!, first));
            case StepKind.CreateCatalogToken when manager is not null:
                return Begin(commands.CreateCatalogTokenAsync(manager));
            case StepKind.RevokeCatalogToken when Sorted(registry?.ValidCatalogTokens, one => one.Name) is [var token, ..]:
                return Begin(commands.RevokeCatalogTokenAsync(manager!, token));
            case StepKind.RotateToken when manager is not null:
                return Begin(commands.RotateTokenAsync(manager));
            case StepKind.RotateAuthority when manager is not null:
                return Begin(commands.RotateAuthorityAsync(manager));
            case StepKind.Promote or StepKind.Demote when manager is not null:
                return Begin(commands.SetRoleAsync(manager, other, step.Kind == StepKind.Promote ? NodeRole.Manager : NodeRole.Worker));
            case StepKind.RemoveNode when manager is not null && other.Daemon is null && other != hosts[0]:
                faults.Destroy(other);
                return Begin(commands.RemoveNodeAsync(manager, other.Name));
            case StepKind.Backup when manager is not null:
                return Begin(commands.BackupAsync(manager));
            case StepKind.StartContainer
                when member?.Daemon!.Follower.Current.Networks.Values.OrderBy(one => one.Name).ToList() is [_, ..] all:
                return Begin(commands.StartContainerAsync(member, container, step.Choice % 4 == 0 ? all[^1] : all[0]));
            case StepKind.StopContainer when Pick([.. host.Containers.Keys], step.Choice) is { } name:
                world.Note($"{name} stops");
                return Make(() => host.StopContainer(name));
            case StepKind.Partition or StepKind.CloseEtcdPorts or StepKind.ClosePeerPort:
                int[] ports = [Lan.EtcdPeerPort, Lan.EtcdClientPort, Lan.ApiPort];
                faults.ClosePorts(host, ports[..(step.Kind == StepKind.Partition ? 3 : step.Kind == StepKind.CloseEtcdPorts ? 2 : 1)]);
                // A firewall often changes at a reboot.
                return step.Choice % 3 != 0 || Make(() => faults.Reboot(host));
            case StepKind.KillDaemon when host.IsRunning:
                return Make(() => faults.KillDaemon(host));
            case StepKind.PowerOff when host.Machine.IsOn:
                return Make(() => faults.PowerOff(host));
            case StepKind.FillDisk when host.IsRunning:
                return Make(() => faults.FillDisk(host));
            case StepKind.Boot when Pick(hosts.FindAll(one => !one.IsRunning), step.Target) is { } off:
                return Make(() => faults.Boot(off));
            case StepKind.SlowLink:
                return Make(() => faults.SlowLink(host));
            case StepKind.Election:
                return Make(faults.Election);
            case StepKind.Heal:
                return Make(faults.Heal);
            case StepKind.SnapshotDisks:
                return Make(faults.SnapshotDisks);
            case StepKind.RollBack when host.Disk.HasSnapshot:
                return Make(() => faults.RollBack(host));
            case StepKind.RollBackManagers when managers.TrueForAll(one => one.Disk.HasSnapshot) && managers.Count > 0:
                return Make(() => faults.RollBack(managers[..(step.Choice % 2 == 0 ? managers.Count : (managers.Count / 2) + 1)]));
            case StepKind.LoseStore or StepKind.DamageStore when store is not null:
                return Make(() => faults.LoseStore(store, isDamaged: step.Kind == StepKind.DamageStore));
            case StepKind.Destroy:
                return Make(() => faults.Destroy(host));
            case StepKind.Expire:
                return Make(faults.Expire);
            case StepKind.Restore when (MayRestoreOutside ? outsider : manager) is { } restoring:
                return Begin(commands.RestoreAsync(restoring, new RestoreRequest { File = commands.Backup!, Force = true }));
            case StepKind.Recover when (Pick(managers.FindAll(one => !one.Daemon!.Manager!.IsWorking), step.Target)
                ?? manager) is { } survivor:
                return Begin(commands.RecoverAsync(survivor, [.. Unreachable(survivor)]));
            case StepKind.Join when outsider is not null && manager is not null:
                return Begin(commands.JoinAsync(outsider, manager));
            case StepKind.FollowAdvice when Pick(commands.Advice(), step.Choice) is ({ } advised, var command):
                return Begin(commands.FollowAsync(advised, command));
            default:
                return false;
        }
    }

    /// <summary>A host that is no member refuses a restore while a manager works.</summary>
    private bool MayRestoreOutside => world.Managers.Count == 0;

    /// <summary>The managers that an operator on this one might take for lost.</summary>
    private IEnumerable<string> Unreachable(Host survivor) =>
        from node in survivor.Daemon!.Manager!.Known.Managers
        let host = world.Hosts.Find(one => one.Name == node.Name)!
        where host != survivor && (host.Daemon is null || !Lan.IsOpen(survivor.Machine, host.Machine, Lan.ApiPort))
        select node.Name;
}
