namespace OverlayNet.TestRunner.Scheduling;

/// <summary>Tests that run in one process: a class, the classes that share a fixture, or the unit tests.</summary>
internal sealed record Job(string Name, IReadOnlyList<Test> Tests)
{
    private const double MinIdle = 0.25, MinIdleForTiming = 0.7;

    public string Kind => Tests[0].Kind;

    public bool Timing => Tests.Any(test => test.Method.Timing);

    public int Cases => Tests.Sum(test => test.Method.Cases);

    /// <summary>A guest keeps a processor busy, and exceeds its timeouts when it has to share one. The unit tests use them all.</summary>
    private int Weight => Kind switch { Test.Unit => 3, Test.Guest => 2, _ => 1 };

    /// <summary>In the order of their first tests.</summary>
    public static List<Job> Group(IEnumerable<Test> tests) => [.. tests.GroupBy(NameOf).Select(group => new Job(group.Key, [.. group]))];

    /// <summary>
    /// The first of the waiting jobs that may start beside the running ones. Most jobs wait more than they compute, so two share a
    /// processor, and more while the machine stays partly idle. Those that depend on timers come last, only beside each other, and need
    /// more idle time.
    /// </summary>
    /// <param name="programsBuilt">Only unit tests run without the programs.</param>
    /// <param name="idle">See <see cref="IdleTime.Sample"/>.</param>
    /// <returns>Null: none may.</returns>
    public static Job? Next(IReadOnlyList<Job> waiting, IReadOnlyCollection<Job> running, int processors, bool programsBuilt, double idle)
    {
        if (waiting.FirstOrDefault(job => job.Kind == Test.Unit) is { } unit)
            return unit;
        if (!programsBuilt)
            return null;
        if (waiting.FirstOrDefault(job => !job.Timing) is { } ordinary)
            return running.Sum(job => job.Weight) + ordinary.Weight <= (idle >= MinIdle ? 5 : 2) * processors ? ordinary : null;
        var fits = running.Count < (idle >= MinIdleForTiming ? 2 : 1) * processors;
        return waiting.Count > 0 && fits && running.All(job => job.Timing) ? waiting[0] : null;
    }

    private static string NameOf(Test test) =>
        test.Kind == Test.Unit ? Test.Unit : test.Method.Collection is { } shared ? $"{test.Kind}/{shared}" : test.ClassPath;
}
