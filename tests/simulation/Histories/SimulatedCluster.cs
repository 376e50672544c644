using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Kernel.Loops;
using OverlayNet.Simulation.Daemons;

namespace OverlayNet.Simulation.Histories;

/// <summary>A cluster from its forming to its end, with the invariants checked whenever time passes.</summary>
internal sealed class SimulatedCluster : IAsyncDisposable
{
    private const int MaxSecondsToConverge = 600;

    // How long status must keep printing a command before it is run. The cluster may recover without it.
    private static readonly TimeSpan RepairDelay = TimeSpan.FromSeconds(8);

    // After this long with only workers, every manager counts as lost.
    private static readonly TimeSpan ManagerTimeout = TimeSpan.FromSeconds(30);
    private readonly Invariants _invariants;

    public SimulatedCluster(World world)
    {
        (World, Operator, Faults, _invariants) = (world, new Operator(world), new Faults(world), new Invariants(world));
        Operator.Started += _invariants.CheckStart;
        Supervisor.Failed += Failed;
    }

    public World World { get; }

    public Operator Operator { get; }

    public Faults Faults { get; }

    public async ValueTask DisposeAsync()
    {
        Supervisor.Failed -= Failed;
        foreach (var host in World.Hosts)
        {
            host.PowerOff();
            host.Disk.IsFull = false;
        }
        await World.Lan.Clock.RunAsync(TimeSpan.Zero);
        Directory.Delete(World.Directory, recursive: true);
    }

    /// <param name="managers">The first hosts become managers, and the others workers.</param>
    public async Task FormAsync(int managers)
    {
        var first = World.Hosts[0];
        await CompleteAsync(first.InitAsync());
        foreach (var (index, host) in World.Hosts.Index().Skip(1))
            await CompleteAsync(host.JoinAsync(first, index < managers ? NodeRole.Manager : NodeRole.Worker));
        await CompleteAsync(Operator.BackupAsync(first));
        if (!await World.RunAsync(60, () => Unconverged() is null))
            World.Fail("convergence", $"the cluster did not form: {Unconverged()}");
    }

    /// <summary>Lets time pass after a step, which may have destroyed copies.</summary>
    /// <returns>Whether it ended because of the condition.</returns>
    public async Task<bool> RunAsync(double seconds, Func<bool>? until = null)
    {
        _invariants.CheckDurability(isFault: true);
        var isMet = await World.RunAsync(seconds, until);
        _invariants.CheckDurability(isFault: false);
        _invariants.CheckAddresses();
        return isMet;
    }

    public async Task CompleteAsync(Task command)
    {
        if (!await World.RunAsync(200, () => command.IsCompleted))
            World.Fail("convergence", "a command does not return");
        else if (command.IsFaulted)
            World.Fail("no-crash", command.Exception.ToString());
    }

    /// <summary>Ends all faults, and follows <c>status</c> until there is one registry.</summary>
    /// <param name="seed">Chooses among the commands that it prints; null: there must be no need for any.</param>
    public async Task ConvergeAsync(int? seed)
    {
        Faults.Heal();
        // A slow operator: fencing must hold between two histories too.
        if (seed % 2 == 0)
            await RunAsync(40, () => Unconverged() is null);
        var (random, deadline) = (new Random(seed ?? 0), World.Now + TimeSpan.FromSeconds(MaxSecondsToConverge));
        var printedSince = new Dictionary<(Host, string), TimeSpan>();
        var managedAt = World.Now;
        while (World.Violation is null && !await IsConvergedAsync())
        {
            managedAt = World.Managers.Count > 0 ? World.Now : managedAt;
            var printed = Operator.Advice() is [_, ..] own ? own : Operator.Invitations();
            printedSince = printed.Distinct().ToDictionary(advice => advice, advice => printedSince.GetValueOrDefault(advice, World.Now));
            var due = printedSince.Where(advice => World.Now - advice.Value >= RepairDelay).Select(advice => advice.Key).ToList();
            if (World.Now > deadline)
            {
                World.Fail("convergence", $"{Unconverged()}; after the commands [{string.Join("; ", World.Ledger.Repairs.Distinct())}]");
            }
            else if (due.Count > 0)
            {
                var (host, command) = due[random.Next(due.Count)];
                if (seed is null)
                    World.Fail("no-command", $"{host.Name} asks for: {command}");
                await CompleteAsync(Operator.FollowAsync(host, command));
                printedSince.Clear();
            }
            else if (World.Managers.Count == 0 && World.Hosts.Find(host => host.Daemon is null) is { } empty)
            {
                // The manual's way when no manager is left.
                await CompleteAsync(Operator.RestoreAsync(empty, new RestoreRequest { File = Operator.Backup! }));
            }
            else if (World.Now - managedAt > ManagerTimeout && seed is not null)
            {
                // That needs a new host, so one of the workers gives its place.
                Faults.Destroy(World.Hosts[random.Next(World.Hosts.Count)]);
                _invariants.CheckDurability(isFault: true);
            }
            else if (World.Serving is { } serving && World.Hosts.Find(host => host.Daemon is null && IsListed(serving, host)) is { } lost)
            {
                await CompleteAsync(Operator.RemoveNodeAsync(serving, lost.Name));
            }
            await World.RunAsync(2);
            _invariants.CheckDurability(isFault: false);
        }
    }

    /// <summary>Checks what must hold whenever there is one registry. Later faults and commands would excuse a violation.</summary>
    /// <returns>Whether there is.</returns>
    public async Task<bool> CheckIfConvergedAsync()
    {
        if (!World.IsWhole || World.Ledger.Choosing > 0 || Unconverged() is not null)
            return false;
        var (manager, revoked) = (World.Serving!, World.Ledger.Revoked.Count);
        var tokens = manager.CallAsync(TokensApi.Show);
        await World.RunAsync(20, () => tokens.IsCompleted);
        if (!tokens.IsCompletedSuccessfully || revoked != World.Ledger.Revoked.Count || Unconverged() is not null)
            return false;
        _invariants.CheckConverged(manager, tokens.Result.Worker);
        return true;
    }

    private void Failed(LoopFailure failure)
    {
        // The daemon reports and repeats what a full disk or a store without a majority has refused.
        if (failure.Exception is not (UnauthorizedAccessException or IOException { InnerException: UnauthorizedAccessException }
            or RegistryStoreException))
            World.Fail("no-crash", $"loop '{failure.Loop}' failed: {failure.Exception}");
    }

    private static bool IsListed(Host manager, Host host) =>
        manager.Daemon!.Registry!.Current.Nodes.Values.Any(node => node.Name == host.Name);

    /// <summary>Whether there is one registry, which takes a change and passes it on. Then the last invariants are checked.</summary>
    private async Task<bool> IsConvergedAsync()
    {
        if (Unconverged() is not null)
            return false;
        var manager = World.Serving!;
        var created = Operator.CreateNetworkAsync(manager);
        await CompleteAsync(created);
        if (!created.IsCompletedSuccessfully || !created.Result || !await World.RunAsync(4, () => Unconverged() is null))
            return false;
        // Most repairs come after the last step, so nothing else would ask the repaired registry for an address.
        if (manager.Daemon!.Registry!.Current.Networks.Values.MinBy(network => network.Name, StringComparer.Ordinal) is { } oldest)
            await CompleteAsync(Operator.CreateServiceAsync(manager, oldest));
        return await World.RunAsync(4, () => Unconverged() is null) && await CheckIfConvergedAsync();
    }

    /// <returns>What still differs; null: nothing.</returns>
    private string? Unconverged()
    {
        var members = World.Members.FindAll(host => !host.Daemon!.IsRemoved);
        var errors = members.SelectMany(host => host.Daemon!.Findings.Where(finding => finding.Severity == Severity.Error)
            .Select(finding => $"{host.Name}: {finding.Message}; {finding.Remedy}"));
        if (string.Join(" | ", errors) is { Length: > 0 } said)
            return said;
        if (World.Serving?.Daemon!.Registry!.Current is not { } registry)
            return "no manager has a working store";
        foreach (var daemon in members.Select(host => host.Daemon!))
        {
            var (name, copy) = (daemon.Self.NodeName, daemon.Follower.Committed);
            if (registry.Nodes.GetValueOrDefault(daemon.Self.NodeId) is not { State: NodeState.Ready } node
                || node.Role != daemon.Self.Role)
                return $"{name} is no ready {daemon.Self.Role} in the registry";
            if (!daemon.Follower.IsFollowing || copy.Incarnation != registry.Incarnation
                || ClusterConfiguration.DigestOf(copy) != ClusterConfiguration.DigestOf(registry)
                || !copy.Endpoints.Keys.ToHashSet().SetEquals(registry.Endpoints.Keys))
                return $"{name} has another copy than the registry";
            if (daemon.Manager is { } manager && (!manager.IsWorking || manager.Registry?.Current.Incarnation != registry.Incarnation))
                return $"the store of {name} does not work";
        }
        if (members.Find(host => new JournalFiles(host.Disk.State, TimeProvider.System).Read().Count > 0) is { } journaling)
            return $"{journaling.Name} has changes of endpoints on its disk";
        return null;
    }
}
