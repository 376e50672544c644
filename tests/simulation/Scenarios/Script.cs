using System.Runtime.CompilerServices;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Registry;
using OverlayNet.Simulation.Daemons;
using OverlayNet.Simulation.Histories;

namespace OverlayNet.Simulation.Scenarios;

/// <summary>What a <see cref="Scenario"/> does and expects. Its methods end it at the first violation.</summary>
internal sealed class Script(SimulatedCluster cluster)
{
    private const int MaxSeconds = 120;

    public Faults Faults => cluster.Faults;

    public Operator Commands => cluster.Operator;

    public List<Host> Hosts => cluster.World.Hosts;

    /// <summary>The registry of the manager that serves.</summary>
    public Snapshot Registry => cluster.World.Serving!.Daemon!.Registry!.Current;

    /// <param name="number">As in the host's name.</param>
    public Host this[int number] => Hosts[number - 1];

    public static string Status(Host host) =>
        string.Join('\n', host.Daemon?.Findings.Select(finding => $"{finding.Message}; {finding.Remedy}") ?? []);

    /// <summary>Makes a node fail to apply changes within a generation, for as long as a condition holds.</summary>
    public static void FailChanges(Host host, Func<bool> isFailing) => host.Daemon!.Follower.Advancing += (known, next) =>
    {
        if (known.Incarnation == next.Incarnation && isFailing())
            throw new UnauthorizedAccessException("the scenario refuses the change");
    };

    public void Expect(bool holds, [CallerArgumentExpression(nameof(holds))] string what = "")
    {
        if (!holds)
            cluster.World.Fail("scenario", what);
        if (cluster.World.Violation is not null)
            throw new OperationCanceledException();
    }

    public async Task WaitAsync(double seconds) => Expect(!await cluster.RunAsync(seconds));

    public async Task UntilAsync(Func<bool> holds, [CallerArgumentExpression(nameof(holds))] string what = "") =>
        Expect(await cluster.RunAsync(MaxSeconds, holds), $"never {what}: {string.Join(" | ", Hosts.Select(Status))}");

    public Task UntilStatusAsync(Host host, string text) =>
        UntilAsync(() => Status(host).Contains(text, StringComparison.Ordinal), $"does {host.Name} say '{text}'");

    /// <summary>Waits for a command that must succeed.</summary>
    public async Task DoAsync(Task<bool> command, [CallerArgumentExpression(nameof(command))] string what = "")
    {
        await UntilAsync(() => command.IsCompleted, what);
        Expect(await command, $"{what}: {cluster.World.Refusal}");
    }

    public async Task RefusedAsync(Task<bool> command, string reason, [CallerArgumentExpression(nameof(command))] string what = "")
    {
        await UntilAsync(() => command.IsCompleted, what);
        Expect(!await command && cluster.World.Refusal.Contains(reason, StringComparison.Ordinal),
            $"{what} is not refused with '{reason}': {cluster.World.Refusal}");
    }

    /// <summary>Waits until <c>status</c> names a command, and runs it once.</summary>
    public async Task RepairAsync(Host host, string verb)
    {
        string? Named() => Commands.Advice()
            .Find(one => one.Host == host && one.Command.StartsWith(verb, StringComparison.Ordinal)).Command;
        await UntilAsync(() => Named() is not null, $"does {host.Name} name '{verb}'");
        await cluster.CompleteAsync(Commands.FollowAsync(host, Named()!));
    }

    /// <param name="take">Null: the managers' state is kept.</param>
    public async Task ChooseAsync(Host manager, Host? take)
    {
        await UntilStatusAsync(manager, $"overlaynet converge {(take is null ? "--keep" : $"--take {take.Name}")}");
        await DoAsync(Commands.ConvergeAsync(manager, new() { Keep = take is null, Take = take?.Name }));
    }

    /// <param name="file">Null: the newest backup.</param>
    public Task<bool> RestoreAsync(Host host, string? file = null) =>
        Commands.RestoreAsync(host, new RestoreRequest { File = file ?? Commands.Backup!, Force = true });

    /// <summary>Ends all faults, and expects one registry without any command.</summary>
    public async Task ConvergeAsync()
    {
        await cluster.ConvergeAsync(seed: null);
        Expect(true);
    }

    /// <summary>Ends all faults, and expects one registry from the commands that <c>status</c> prints.</summary>
    public async Task FollowStatusAsync()
    {
        await cluster.ConvergeAsync(seed: 1);
        Expect(true);
    }

    /// <summary>Creates a network, and gives the nodes time to save it.</summary>
    /// <returns>Tells whether the registry has it.</returns>
    public async Task<Func<bool>> CreateNetworkAsync(Host manager)
    {
        await DoAsync(Commands.CreateNetworkAsync(manager));
        var id = cluster.World.Ledger.Writes.Keys.Last().Split('/')[1];
        await WaitAsync(3);
        return () => Registry.Networks.ContainsKey(id);
    }

    public async Task SetRoleAsync(Host manager, Host node, NodeRole role)
    {
        await DoAsync(Commands.SetRoleAsync(manager, node, role));
        await UntilAsync(() => node.Daemon!.Self.Role == role && node.Daemon.Manager?.IsWorking != false);
        await WaitAsync(3);
    }

    public async Task<string> WorkerTokenAsync(Host manager)
    {
        var tokens = manager.CallAsync(TokensApi.Show);
        await UntilAsync(() => tokens.IsCompleted);
        return (await tokens).Worker;
    }
}
