using System.Diagnostics;
using System.Globalization;
using OverlayNet.Simulation.Histories;
using OverlayNet.Simulation.Machines;
using OverlayNet.Simulation.Scenarios;
using OverlayNet.Simulation.Time;

namespace OverlayNet.Simulation;

/// <summary>The command line; docs/develop/internals/simulation.md explains it.</summary>
internal static class Program
{
    private const string Usage = """
        usage: OverlayNet.Simulation run FIRST-SEED COUNT     run histories, and list those that violate an invariant
               OverlayNet.Simulation soak FIRST-SEED MINUTES  the same for a time
               OverlayNet.Simulation shrink SEED              find the fewest steps that give the same violation
               OverlayNet.Simulation replay SEED [STEP,...]   print a history, or some of its steps, with the daemons' logs
               OverlayNet.Simulation scenarios [NAME]         run the written scenarios, or print one with the daemons' logs
        """;

    private const int Steps = 100;
    private static readonly TimeSpan MaxRealTime = TimeSpan.FromSeconds(30);
    private static string _directory = "";

    // Another string for each history or scenario.
    private static volatile string? _running;

    public static int Main(string[] args)
    {
        Determinism.Install();
        // Otherwise every identity that is loaded has OpenSSL parse the machine's CAs.
        Environment.SetEnvironmentVariable("SSL_CERT_FILE", "/dev/null");
        Environment.SetEnvironmentVariable("SSL_CERT_DIR", "/nonexistent");
        _directory = Path.Combine(Directory.Exists("/dev/shm") ? "/dev/shm" : Path.GetTempPath(), $"overlaynet-{Guid.NewGuid():N}");
        var run = Task.Run(() => RunAsync(args));
        // A loop that never waits holds up the clock and the pool's only thread, so only this thread can report it.
        for (string? before = null; Task.WaitAny([run], MaxRealTime) < 0; before = _running)
        {
            if (!ReferenceEquals(before, _running))
                continue;
            Console.WriteLine($"{before} violates progress: something repeats without waiting");
            Directory.Delete(_directory, recursive: true);
            return 1;
        }
        return run.GetAwaiter().GetResult();
    }

    private static async Task<int> RunAsync(string[] args)
    {
        Disk.DropCapabilities();
        if (args is ["scenarios", .. var names]
            && Scenario.All.Where(one => names is [] || names.Contains(one.Name)).ToList() is [_, ..] some)
            return await RunScenariosAsync(some, isTraced: names is not []);
        var numbers = args.Skip(1).SelectMany(argument => argument.Split(','))
            .Select(text => int.TryParse(text, CultureInfo.InvariantCulture, out var number) ? number : -1).ToArray();
        var begun = Stopwatch.StartNew();
        switch (numbers.Contains(-1) ? null : args.FirstOrDefault(), numbers)
        {
            case ("run", [var first, var count]):
                return await RunAllAsync(Enumerable.Range(first, count));
            case ("soak", [var first, var minutes]):
                return await RunAllAsync(Enumerable.Range(first, int.MaxValue - first).TakeWhile(_ =>
                    begun.Elapsed.TotalMinutes < minutes));
            case ("shrink", [var seed]):
                return await ShrinkAsync(seed);
            case ("replay", [var seed, .. var steps]):
                return (await RunAsync(seed, steps is [] ? null : steps, isTraced: true)).Violation is null ? 0 : 1;
            default:
                await Console.Error.WriteLineAsync(Usage);
                return 2;
        }
    }

    /// <param name="kept">The numbers of the steps to take; null: all.</param>
    private static Task<Outcome> RunAsync(int seed, IEnumerable<int>? kept = null, bool isTraced = false)
    {
        var history = HistoryGenerator.Generate(seed, Steps);
        _running = $"seed {seed}";
        return HistoryRun.RunAsync(kept is null ? history : history with { Steps = [.. kept.Select(step => history.Steps[step])] },
            _directory, isTraced);
    }

    private static async Task<int> RunScenariosAsync(List<Scenario> scenarios, bool isTraced)
    {
        var failures = 0;
        foreach (var scenario in scenarios)
        {
            _running = scenario.Name;
            var violation = await scenario.RunAsync(_directory, isTraced);
            Console.WriteLine($"{scenario.Name} {(violation is null ? "passes" : $"violates {violation.Invariant}: {violation.Detail}")}");
            failures += violation is null ? 0 : 1;
        }
        return failures == 0 ? 0 : 1;
    }

    private static async Task<int> RunAllAsync(IEnumerable<int> seeds)
    {
        var (outcomes, begun) = (new List<Outcome>(), Stopwatch.StartNew());
        foreach (var seed in seeds)
        {
            outcomes.Add(await RunAsync(seed));
            if (outcomes[^1].Violation is var (invariant, detail))
                Console.WriteLine($"seed {seed} violates {invariant}: {detail}");
        }
        var violations = outcomes.Count(outcome => outcome.Violation is not null);
        var steps = outcomes.SelectMany(outcome => outcome.Effective).ToLookup(kind => kind);
        Console.WriteLine($"steps: {string.Join(", ", Enum.GetValues<StepKind>().Select(kind => $"{kind} {steps[kind].Count()}"))}");
        var repairs = outcomes.SelectMany(outcome => outcome.Repairs).CountBy(command => command.Split(' ')[0]);
        Console.WriteLine($"commands from status: {string.Join(", ", repairs.Select(command => $"{command.Key} {command.Value}"))}");
        Console.WriteLine($"fingerprint: {outcomes.Aggregate(0, (all, outcome) => HashCode.Combine(all, outcome.Fingerprint)):x8}");
        Console.WriteLine($"{outcomes.Count} histories of {Steps} steps, {outcomes.Sum(outcome => outcome.Duration.TotalHours):0.0} " +
            $"simulated hours, in {begun.Elapsed.TotalSeconds:0} s: {violations} violations");
        return violations == 0 ? 0 : 1;
    }

    /// <summary>Leaves out ever smaller runs of steps, for as long as the same invariant is violated.</summary>
    private static async Task<int> ShrinkAsync(int seed)
    {
        if ((await RunAsync(seed)).Violation is not { } violation)
        {
            Console.WriteLine($"seed {seed} violates nothing");
            return 0;
        }
        var kept = Enumerable.Range(0, Steps).ToList();
        for (var size = Steps / 2; size > 0; size /= 2)
        {
            for (var from = kept.Count - size; from >= 0; from = Math.Min(from, kept.Count) - size)
            {
                List<int> fewer = [.. kept[..from], .. kept[(from + size)..]];
                if ((await RunAsync(seed, fewer)).Violation is { } same && same.Invariant == violation.Invariant)
                    (kept, violation) = (fewer, same);
            }
        }
        Console.WriteLine($"replay {seed} {string.Join(',', kept)} violates {violation.Invariant}: {violation.Detail}");
        return 1;
    }
}
