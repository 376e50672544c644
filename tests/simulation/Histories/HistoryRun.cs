using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel.Loops;
using OverlayNet.Simulation.Daemons;
using OverlayNet.Simulation.Machines;
using OverlayNet.Simulation.Time;

namespace OverlayNet.Simulation.Histories;

/// <param name="Fingerprint">See <see cref="World.Fingerprint"/>.</param>
/// <param name="Effective">The kinds of the steps that fitted the cluster at their time.</param>
internal sealed record Outcome(Violation? Violation, int Fingerprint, TimeSpan Duration, IReadOnlyList<StepKind> Effective,
    IReadOnlyList<string> Repairs);

/// <summary>
/// Forms a cluster, takes the steps of a history, ends all faults, and follows <c>status</c> until there is one registry.
/// </summary>
internal sealed class HistoryRun
{
    private const int MaxSecondsToConverge = 600;

    // How long status must keep printing a command before it is run. The cluster may recover without it.
    private static readonly TimeSpan RepairDelay = TimeSpan.FromSeconds(8);
    private readonly World _world;
    private readonly Operator _operator;
    private readonly Invariants _invariants;
    private readonly List<StepKind> _effective = [];

    private HistoryRun(World world) => (_world, _operator, _invariants) = (world, new Operator(world), new Invariants(world));

    public static async Task<Outcome> RunAsync(History history, string directory, bool isTraced)
    {
        Determinism.Seed(history.Seed);
        var world = new World(history.Hosts, directory, isTraced);
        var run = new HistoryRun(world);
        void Failed(LoopFailure failure)
        {
            // The daemon reports and repeats what a full disk or a store without a majority has refused.
            if (failure.Exception is not (UnauthorizedAccessException or IOException { InnerException: UnauthorizedAccessException }
                or RegistryStoreException))
                world.Fail("no-crash", $"loop '{failure.Loop}' failed: {failure.Exception}");
        }
        Supervisor.Failed += Failed;
        await run.RunAsync(history);
        var outcome = new Outcome(world.Violation, world.Fingerprint, world.Now, run._effective, world.Ledger.Repairs);
        Supervisor.Failed -= Failed;
        foreach (var host in world.Hosts)
        {
            host.PowerOff();
            host.Disk.IsFull = false;
        }
        await world.Lan.Clock.RunAsync(TimeSpan.Zero);
        Directory.Delete(directory, recursive: true);
        return outcome;
    }

    private static T? Pick<T>(IReadOnlyList<T> all, int number) => all.Count == 0 ? default : all[number % all.Count];

    private async Task RunAsync(History history)
    {
        await FormAsync(history);
        foreach (var step in history.Steps.TakeWhile(_ => _world.Violation is null))
        {
            if (Take(step))
                _effective.Add(step.Kind);
            _invariants.CheckDurability(isFault: true);
            await _world.RunAsync(step.Seconds);
            _invariants.CheckDurability(isFault: false);
            _invariants.CheckAddresses();
        }
        if (_world.Violation is null)
            await ConvergeAsync(history);
    }

    private async Task FormAsync(History history)
    {
        var first = _world.Hosts[0];
        await CompleteAsync(first.InitAsync());
        foreach (var (index, host) in _world.Hosts.Index().Skip(1))
            await CompleteAsync(host.JoinAsync(first, index < history.Managers ? NodeRole.Manager : NodeRole.Worker));
        await CompleteAsync(_operator.BackupAsync(first));
        if (!await _world.RunAsync(60, () => Unconverged() is null))
            _world.Fail("convergence", $"the cluster did not form: {Unconverged()}");
    }

    private async Task CompleteAsync(Task command)
    {
        if (!await _world.RunAsync(200, () => command.IsCompleted))
            _world.Fail("convergence", "a command does not return");
        else if (command.IsFaulted)
            _world.Fail("no-crash", command.Exception.ToString());
    }

    /// <returns>False: the step does not fit the cluster.</returns>
    private bool Take(Step step)
    {
        var (hosts, managers, other) = (_world.Hosts, _world.Managers, Pick(_world.Hosts, step.Choice)!);
        var (host, manager, member) = (Pick(hosts, step.Target)!, Pick(managers, step.Target), Pick(_world.Members, step.Target));
        var store = Pick(hosts.FindAll(one => one.Disk.Stores.Count > 0), step.Target);
        var outsider = Pick(hosts.FindAll(one => one is { IsRunning: true, Daemon: null }), step.Target);
        var container = $"{member?.Name}-c{step.Choice % 3}";
        switch (step.Kind)
        {
            case StepKind.Wait:
                return true;
            case StepKind.CreateNetwork when manager is not null:
                return Begin(_operator.CreateNetworkAsync(manager));
            case StepKind.CreateVip when manager is not null:
                return Begin(_operator.CreateVipAsync(manager, other, Pick(hosts, step.Choice / 5)!));
            case StepKind.RotateToken when manager is not null:
                return Begin(_operator.RotateTokenAsync(manager));
            case StepKind.RotateAuthority when manager is not null:
                return Begin(_world.CommandAsync(manager, "ca rotate", () => manager.CallAsync(ClusterApi.RotateAuthority)));
            case StepKind.Promote or StepKind.Demote when manager is not null:
                var change = (step.Kind == StepKind.Promote ? NodesApi.Promote : NodesApi.Demote).For(other.Name);
                return Begin(_world.CommandAsync(manager, $"node {step.Kind} {other.Name}", () => manager.CallAsync(change)));
            case StepKind.RemoveNode when manager is not null && other.Daemon is null && other != hosts[0]:
                Fault($"{other.Name} is scrapped", () => Destroy(other));
                return Begin(_operator.RemoveNodeAsync(manager, other.Name));
            case StepKind.Backup when manager is not null:
                return Begin(_operator.BackupAsync(manager));
            case StepKind.StartContainer
                when member?.Daemon!.Follower.Current.Networks.Values.OrderBy(one => one.Name).ToList() is [_, ..] all:
                var network = step.Choice % 4 == 0 ? all[^1] : all[0];
                return Begin(_world.CommandAsync(member, $"run {container} in {network.Name}", () =>
                    member.StartContainerAsync(container, network)));
            case StepKind.StopContainer when Pick([.. host.Containers.Keys], step.Choice) is { } name:
                return Fault($"{name} stops", () => host.StopContainer(name));
            case StepKind.Partition or StepKind.CloseEtcdPorts or StepKind.ClosePeerPort:
                int[] ports = [Lan.EtcdPeerPort, Lan.EtcdClientPort, Lan.ApiPort];
                host.Machine.ClosedPorts = ports[..(step.Kind == StepKind.Partition ? 3 : step.Kind == StepKind.CloseEtcdPorts ? 2 : 1)];
                // A firewall often changes at a reboot.
                if (step.Choice % 3 == 0)
                    Fault($"{host.Name} reboots", () => Reboot(host));
                return Fault($"{host.Name} drops ports {string.Join(' ', host.Machine.ClosedPorts)}", _world.Lan.Raft.Settle);
            case StepKind.KillDaemon when host.IsRunning:
                return Fault($"the daemon of {host.Name} is killed", host.KillDaemon);
            case StepKind.PowerOff when host.Machine.IsOn:
                return Fault($"{host.Name} loses power", host.PowerOff);
            case StepKind.FillDisk when host.IsRunning:
                return Fault($"the disk of {host.Name} is full", () => host.Disk.IsFull = true);
            case StepKind.Boot when Pick(hosts.FindAll(one => !one.IsRunning), step.Target) is { } off:
                return Fault($"{off.Name} starts", () => Boot(off));
            case StepKind.Heal:
                return Fault("all faults end", Heal);
            case StepKind.SnapshotDisks:
                return Fault("all disks get a snapshot", () => hosts.ForEach(TakeSnapshot));
            case StepKind.RollBack when host.Disk.HasSnapshot:
                return RollBack([host]);
            case StepKind.RollBackManagers when managers.TrueForAll(one => one.Disk.HasSnapshot) && managers.Count > 0:
                return RollBack(managers[..(step.Choice % 2 == 0 ? managers.Count : (managers.Count / 2) + 1)]);
            case StepKind.LoseStore or StepKind.DamageStore when store is not null:
                return Fault($"{store.Name}: {step.Kind}", () => LoseStore(store, isDamaged: step.Kind == StepKind.DamageStore));
            case StepKind.Destroy:
                return Fault($"{host.Name} gets an empty disk", () => Destroy(host));
            case StepKind.Expire:
                return Fault("all hosts are off until their certificates have expired", Expire);
            case StepKind.Restore when (MayRestoreOutside ? outsider : manager) is { } restoring:
                return Begin(_operator.RestoreAsync(restoring, new RestoreRequest { File = _operator.Backup!, Force = true }));
            case StepKind.Recover when (Pick(managers.FindAll(one => !one.Daemon!.Manager!.IsWorking), step.Target)
                ?? manager) is { } survivor:
                return Begin(_operator.RecoverAsync(survivor, [.. Unreachable(survivor)]));
            case StepKind.Join when outsider is not null && manager is not null:
                return Begin(_operator.JoinAsync(outsider, manager));
            case StepKind.FollowAdvice when Pick(_operator.Advice(), step.Choice) is ({ } advised, var command):
                return Begin(_operator.FollowAsync(advised, command));
            default:
                return false;
        }
    }

    /// <summary>A host that is no member refuses a restore while a manager works.</summary>
    private bool MayRestoreOutside => _world.Managers.Count == 0;

    /// <summary>The managers that an operator on this one might take for lost.</summary>
    private IEnumerable<string> Unreachable(Host survivor) =>
        from node in survivor.Daemon!.Manager!.Known.Managers
        let host = _world.Hosts.Find(one => one.Name == node.Name)!
        where host != survivor && (host.Daemon is null || !Lan.IsOpen(survivor.Machine, host.Machine, Lan.ApiPort))
        select node.Name;

    private static bool Begin(Task command) => !command.IsCanceled;

    private bool Fault(string what, Action make)
    {
        _world.Note(what);
        make();
        return true;
    }

    private void Boot(Host host) => _ = _world.CommandAsync(host, "start", host.BootAsync);

    private void Reboot(Host host)
    {
        host.PowerOff();
        Boot(host);
    }

    private void Heal()
    {
        foreach (var host in _world.Hosts)
        {
            (host.Machine.ClosedPorts, host.Disk.IsFull) = ([], false);
            if (!host.IsRunning)
                Boot(host);
        }
    }

    private static void TakeSnapshot(Host host)
    {
        host.Disk.CachedCopy = host.Daemon?.Follower.Saved ?? host.Disk.CachedCopy;
        host.Disk.TakeSnapshot();
    }

    private bool RollBack(List<Host> hosts) =>
        Fault($"{string.Join(", ", hosts.Select(host => host.Name))} go back to their snapshots", () =>
    {
        hosts.ForEach(host => host.PowerOff());
        hosts.ForEach(host => host.Disk.RollBack());
        _operator.NoteSplit();
        // No node's copy has the tokens, so only another manager could show that a rotation was lost.
        _world.Ledger.Revoked.Clear();
        hosts.ForEach(Boot);
    });

    private void LoseStore(Host host, bool isDamaged)
    {
        host.PowerOff();
        host.Disk.IsFull = false;
        foreach (var (key, data) in host.Disk.Stores.ToList())
            host.Disk.Stores[key] = data with { IsDamaged = true };
        if (!isDamaged)
        {
            Array.ForEach(Directory.GetDirectories(host.Disk.State, "etcd-*"), directory => Directory.Delete(directory, recursive: true));
            File.Delete(Path.Combine(host.Disk.State, StoreFiles.DatabaseFile));
        }
        Boot(host);
    }

    private void Destroy(Host host)
    {
        host.PowerOff();
        host.Disk.Wipe();
        Boot(host);
    }

    private void Expire()
    {
        _world.Hosts.ForEach(host => host.PowerOff());
        _world.Lan.Clock.Skip(CertificateAuthority.NodeLife * 1.1);
        Heal();
    }

    private async Task ConvergeAsync(History history)
    {
        Fault("the history ends, and so do all faults", Heal);
        var (random, deadline) = (new Random(history.Seed), _world.Now + TimeSpan.FromSeconds(MaxSecondsToConverge));
        var printedSince = new Dictionary<(Host, string), TimeSpan>();
        while (_world.Violation is null && !await IsConvergedAsync())
        {
            var printed = _operator.Advice() is [_, ..] own ? own : _operator.Invitations();
            printedSince = printed.Distinct().ToDictionary(advice => advice, advice => printedSince.GetValueOrDefault(advice, _world.Now));
            var due = printedSince.Where(advice => _world.Now - advice.Value >= RepairDelay).Select(advice => advice.Key).ToList();
            if (_world.Now > deadline)
            {
                _world.Fail("convergence", $"{Unconverged()}; after the commands [{string.Join("; ", _world.Ledger.Repairs.Distinct())}]");
            }
            else if (Pick(due, random.Next()) is ({ } host, var command))
            {
                if (history.IsOrdinary)
                    _world.Fail("no-command", $"after ordinary outages, {host.Name} asks for: {command}");
                await CompleteAsync(_operator.FollowAsync(host, command));
                printedSince.Clear();
            }
            else if (_world.Managers.Count == 0 && _world.Hosts.Find(host => host.Daemon is null) is { } empty)
            {
                // The manual's way when no manager is left.
                await CompleteAsync(_operator.RestoreAsync(empty, new RestoreRequest { File = _operator.Backup! }));
            }
            else if (_world.Serving is { } serving && _world.Hosts.Find(host => host.Daemon is null && IsListed(serving, host)) is { } lost)
            {
                await CompleteAsync(_operator.RemoveNodeAsync(serving, lost.Name));
            }
            await _world.RunAsync(2);
            _invariants.CheckDurability(isFault: false);
        }
    }

    private static bool IsListed(Host manager, Host host) =>
        manager.Daemon!.Registry!.Current.Nodes.Values.Any(node => node.Name == host.Name);

    /// <summary>Whether there is one registry, which takes a change and passes it on. Then the last invariants are checked.</summary>
    private async Task<bool> IsConvergedAsync()
    {
        if (Unconverged() is not null)
            return false;
        var manager = _world.Serving!;
        var created = _operator.CreateNetworkAsync(manager);
        await CompleteAsync(created);
        if (!created.IsCompletedSuccessfully || !created.Result || !await _world.RunAsync(4, () => Unconverged() is null))
            return false;
        var tokens = manager.CallAsync(TokensApi.Show);
        await _world.RunAsync(20, () => tokens.IsCompleted);
        if (!tokens.IsCompletedSuccessfully)
            return false;
        _invariants.CheckEnd(manager, tokens.Result.Worker);
        return true;
    }

    /// <returns>What still differs; null: nothing.</returns>
    private string? Unconverged()
    {
        var members = _world.Members.FindAll(host => !host.Daemon!.IsRemoved);
        var errors = members.SelectMany(host => host.Daemon!.Findings.Where(finding => finding.Severity == Severity.Error)
            .Select(finding => $"{host.Name}: {finding.Message}; {finding.Remedy}"));
        if (string.Join(" | ", errors) is { Length: > 0 } said)
            return said;
        if (_world.Serving?.Daemon!.Registry!.Current is not { } registry)
            return "no manager has a working store";
        foreach (var daemon in members.Select(host => host.Daemon!))
        {
            var (name, copy) = (daemon.Self.NodeName, daemon.Follower.Committed);
            if (registry.Nodes.GetValueOrDefault(daemon.Self.NodeId) is not { State: NodeState.Ready } node
                || node.Role != daemon.Self.Role)
                return $"{name} is no ready {daemon.Self.Role} in the registry";
            if (!daemon.Follower.IsFollowing || copy.Incarnation != registry.Incarnation
                || !copy.Networks.Keys.ToHashSet().SetEquals(registry.Networks.Keys)
                || !copy.Endpoints.Keys.ToHashSet().SetEquals(registry.Endpoints.Keys))
                return $"{name} has another copy than the registry";
            if (daemon.Manager is { } manager && (!manager.IsWorking || manager.Registry?.Current.Incarnation != registry.Incarnation))
                return $"the store of {name} does not work";
        }
        return null;
    }
}
