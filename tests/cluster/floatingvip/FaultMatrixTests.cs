using System.Collections.Concurrent;
using System.Globalization;
using System.Text;
using System.Text.Json;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Failover;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>
/// The fault matrix against real daemons: {data, store, both} lost {out, in, both ways} × {frozen, killed, starved, interface down, manager
/// frozen, manager killed; address, MAC address or name of the interface changed, VIP removed by hand or updated} × {holder, candidate}. No
/// run may show two owners, an epoch that goes back, or an owner that is not the newest.
/// </summary>
public sealed class FaultMatrixTests(ITestOutputHelper output)
{
    [Fact]
    public void Twenty_seeds_show_no_moment_of_two_owners()
    {
        using var world = new FaultWorld();
        var runs = new List<FaultRun>();
        for (var seed = 1; seed <= 20; seed++)
        {
            var run = world.Run(FaultPlan.Of(seed));
            output.WriteLine(string.Create(CultureInfo.InvariantCulture, $"{run.Plan}: {run.Violation ?? "ok"}, {run.Moves} moves, " +
                $"silent {run.SilentMs:0} ms, back {run.RecoveredMs:0} ms after the heal"));
            runs.Add(run);
        }
        Assert.All(runs, run => Assert.Null(run.Violation));
    }

    /// <summary>Addresses, MAC address and name of the interface change, somebody removes the VIP, an operator gives it another
    /// address.</summary>
    [Fact]
    public void Changes_of_the_interface_and_of_the_vip_show_no_moment_of_two_owners()
    {
        using var world = new FaultWorld();
        var runs = Enumerable.Range(1, 10).Select(seed => world.Run(FaultPlan.OfChange(seed))).ToList();
        runs.ForEach(
            run => output.WriteLine(
                string.Create(CultureInfo.InvariantCulture,
                    $"{run.Plan}: {run.Violation ?? "ok"}, {run.Moves} moves, silent {run.SilentMs:0} ms")));
        Assert.All(runs, run => Assert.Null(run.Violation));
    }

    /// <summary>Without the registry the holder of policy hold-all goes on by the promise of every peer; one of policy release is
    /// silent.</summary>
    [Fact]
    public void Hold_all_keeps_the_vip_while_the_only_manager_is_away()
    {
        using var world = new FaultWorld("default", "--store-loss", "hold-all");
        var owner = world.AwaitOwner("an owner");
        // A peer that has just started promises nothing: it may have forgotten an earlier promise.
        Wait.Until("the peers have been up for longer than a lease", () => world.UptimeSeconds() > 6);
        var holder = world.NodeOf(owner);
        var (begin, logged) = (UnderlayJudge.Now, holder.Log.Length);
        world.Manager.Kill();
        // Three times the lease: by its own time it would have ended. A loaded machine would miss the fast profile's lease.
        Wait.Until("twelve seconds without a manager", () => UnderlayJudge.Now > begin + 12);
        Assert.Equal(owner, world.AwaitOwner("the same owner without a manager"));
        Assert.DoesNotContain("Holder -> ", holder.Log[logged..], StringComparison.Ordinal);
        Latency.Report(output, "longest silence of a hold-all VIP without a manager",
            TimeSpan.FromMilliseconds(world.Judge.LongestGapMs(begin)), 2);
        world.Manager.Start();
        Assert.Equal(owner, world.AwaitOwner("the same owner with the manager back"));
    }

    /// <summary>
    /// The full count: OVERLAYNET_SOAK_RUNS (600) runs in OVERLAYNET_SOAK_WORLDS (3) worlds at once; its report goes to out/. In pieces:
    /// OVERLAYNET_SOAK_MINUTES ends one, OVERLAYNET_SOAK_SEED begins the next, and OVERLAYNET_SOAK_FILE keeps the runs, so that the report
    /// is of all.
    /// </summary>
    [Fact]
    [Trait("Category", "Soak")]
    public void Hundreds_of_random_faults_show_no_moment_of_two_owners() =>
        Soak(new Setup("floating-vip-faults", 1, "fast", FaultPlan.OfAny));

    /// <summary>Takes the same variables. Both members of the VIP are managers, as in a pair of hosts with a witness.</summary>
    [Fact]
    [Trait("Category", "Soak")]
    public void With_three_managers_forced_failovers_show_no_moment_of_two_owners()
    {
        var runs = Soak(new Setup("floating-vip-faults-three-managers", 3, "default", FaultPlan.OfThreeManagers));
        Assert.True(runs.Count(run => run.Plan.ForcesFailover && run.Moves > 0) * 2 > runs.Count, "most runs force a failover");
    }

    /// <param name="Name">Of the report's file.</param>
    private sealed record Setup(string Name, int Managers, string Profile, Func<int, FaultPlan> PlanOf);

    private ConcurrentBag<FaultRun> Soak(Setup setup)
    {
        var count = Number("OVERLAYNET_SOAK_RUNS", 600);
        var worlds = Number("OVERLAYNET_SOAK_WORLDS", 3);
        var until = DateTime.UtcNow + TimeSpan.FromMinutes(Number("OVERLAYNET_SOAK_MINUTES", 600));
        var (runs, broken) = Earlier(setup);
        var next = Number("OVERLAYNET_SOAK_SEED", 1000);
        var last = next + count;
        var threads = Enumerable.Range(0, worlds).Select(_ => new Thread(() =>
        {
            FaultWorld? world = null;
            try
            {
                while (DateTime.UtcNow < until && Interlocked.Increment(ref next) is var seed && seed <= last)
                {
                    try
                    {
                        world ??= new FaultWorld(setup.Managers, setup.Profile);
                        var run = world.Run(setup.PlanOf(seed));
                        runs.Add(run);
                        Keep(setup, JsonSerializer.Serialize(run));
                        Report(setup, runs, broken);
                    }
                    catch (Exception e) when (e is TimeoutException or InvalidOperationException)
                    {
                        // The world is no good any more; that it had no owner in time is a finding of its own.
                        var lost = $"seed {seed}: {e.Message}";
                        broken.Add(lost);
                        Keep(setup, JsonSerializer.Serialize(lost));
                        world?.Dispose();
                        world = null;
                    }
                }
            }
            finally
            {
                world?.Dispose();
            }
        })).ToList();
        threads.ForEach(thread => thread.Start());
        threads.ForEach(thread => thread.Join());
        output.WriteLine(Report(setup, runs, broken));
        Assert.All(runs, run => Assert.Null(run.Violation));
        Assert.Empty(broken);
        return runs;
    }

    private static readonly Lock Gate = new();

    private static string? SoakFile(Setup setup) => Environment.GetEnvironmentVariable("OVERLAYNET_SOAK_FILE") is { } file
        ? setup.Managers == 1 ? file : $"{file}.{Cluster.Number(setup.Managers)}-managers"
        : null;

    // A line each: a run, or a text for a world that was given up.
    private static (ConcurrentBag<FaultRun> Runs, ConcurrentBag<string> Broken) Earlier(Setup setup)
    {
        var lines = SoakFile(setup) is { } file && File.Exists(file) ? File.ReadAllLines(file) : [];
        return ([.. lines.Where(line => line[0] == '{').Select(line => JsonSerializer.Deserialize<FaultRun>(line)!)],
            [.. lines.Where(line => line[0] != '{').Select(line => JsonSerializer.Deserialize<string>(line)!)]);
    }

    private static void Keep(Setup setup, string line)
    {
        if (SoakFile(setup) is not { } file)
            return;
        lock (Gate)
            File.AppendAllLines(file, [line]);
    }

    private static string Report(Setup setup, IReadOnlyCollection<FaultRun> runs, IReadOnlyCollection<string> broken)
    {
        var text = new StringBuilder();
        text.AppendLine("# Floating VIPs: the fault matrix").AppendLine();
        text.AppendLine(CultureInfo.InvariantCulture,
            $"{DateTime.UtcNow:yyyy-MM-dd HH:mm} UTC, {Environment.OSVersion.VersionString}, {Environment.ProcessorCount} processors. " +
                $"Real daemons in namespaces, profile {setup.Profile}, `--no-preempt`, managers: {setup.Managers}; " +
                    $"made by `./tools/test soak FaultMatrix`.").AppendLine();
        text.AppendLine(CultureInfo.InvariantCulture,
            $"- runs: {runs.Count}, seeds {(runs.Count == 0 ? 0 : runs.Min(r => r.Plan.Seed))} to {(runs.Count == 0 ? 0 : runs.Max(r => r.Plan.Seed))}");
        text.AppendLine(CultureInfo.InvariantCulture, $"- moments of two owners, epochs backwards, or a last announcement that was not " +
            $"the newest holder's: {runs.Count(r => r.Violation is not null)}");
        text.AppendLine(CultureInfo.InvariantCulture,
            $"- worlds given up (a daemon that did not start, or no owner in time): {broken.Count}");
        text.AppendLine(CultureInfo.InvariantCulture, $"- forced failovers: {runs.Count(r => r.Plan.ForcesFailover)}");
        text.AppendLine(CultureInfo.InvariantCulture,
            $"- lost traffic: {string.Join(", ", runs.CountBy(r => r.Plan.Path).OrderBy(p => p.Key).Select(p => $"{p.Key} {p.Value}"))}");
        text.AppendLine(CultureInfo.InvariantCulture, $"- moves in a run: " +
            $"none {runs.Count(r => r.Moves <= 0)}, one {runs.Count(r => r.Moves == 1)}, two {runs.Count(r => r.Moves == 2)}, more {runs.Count(r => r.Moves > 2)}").AppendLine();
        text.AppendLine("Faults struck holders and candidates, with and without lost paths to managers and other nodes.").AppendLine();
        text.AppendLine("| fault | runs | forced failovers | two owners | moves > 1 | longest silence, ms | " +
            "longest until an owner is back after the heal, ms |").AppendLine("|---|---|---|---|---|---|---|");
        foreach (var group in runs.GroupBy(r => $"{r.Plan.Process}").OrderBy(g => g.Key, StringComparer.Ordinal))
            text.AppendLine(CultureInfo.InvariantCulture,
                $"| {group.Key} | {group.Count()} | {group.Count(r => r.Plan.ForcesFailover)} | " +
                    $"{group.Count(r => r.Violation is not null)} | {group.Count(r => r.Moves > 1)} | " +
                    $"{group.Max(r => r.SilentMs):0} | {group.Max(r => r.RecoveredMs):0} |");
        foreach (var run in runs.Where(r => r.Violation is not null))
            text.AppendLine().AppendLine(CultureInfo.InvariantCulture, $"VIOLATION {run.Plan}: {run.Violation}");
        foreach (var line in broken)
            text.AppendLine().AppendLine(CultureInfo.InvariantCulture, $"WORLD LOST {line}");
        lock (Gate)
        {
            var directory = Path.Combine(Tree.Root, "out", "tests");
            Directory.CreateDirectory(directory);
            File.WriteAllText(Path.Combine(directory, $"{setup.Name}.md"), text.ToString());
        }
        return text.ToString();
    }

    private static int Number(string variable, int otherwise) =>
        int.TryParse(Environment.GetEnvironmentVariable(variable), CultureInfo.InvariantCulture, out var value) ? value : otherwise;
}
