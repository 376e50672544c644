using System.Globalization;
using System.Runtime.InteropServices;
using OverlayNet.TestRunner.Scheduling;

namespace OverlayNet.TestRunner;

/// <summary>
/// Started by tools/test in the source tree, which has checked the command line and compiled the tests. Arguments: the seconds that
/// this took, a directory for results, the kinds of tests that were compiled, the option for tools/build, and then the mode with its
/// selectors, <c>--list</c> or <c>--resume</c>.
/// </summary>
internal static class Program
{
    private static readonly TimeSpan MaxSilence = TimeSpan.FromMinutes(10);

    private static int Main(string[] arguments)
    {
        var (preparing, directory) = (Seconds(arguments[0]), Path.GetFullPath(arguments[1]));
        var (kinds, buildOption) = (arguments[2].Split(' '), arguments[3]);
        var (mode, selectors) = (arguments[4], arguments[5..].Where(word => !word.StartsWith('-')).ToArray());
        var assemblies = new TestAssemblies(Environment.CurrentDirectory);
        List<Test> tests;
        try
        {
            tests = Select(assemblies.List(kinds), mode, selectors);
        }
        catch (UsageException e)
        {
            Console.Error.WriteLine($"test: {e.Message}\nremedy: {e.Remedy}");
            return 2;
        }
        if (arguments.Contains("--list"))
        {
            tests.ForEach(test => Console.WriteLine(test.Path));
            return 0;
        }

        var reporter = new Reporter(Console.Out, TimeProvider.System, preparing);
        var journal = new Journal(Path.Combine(directory, "passed.jsonl"), arguments.Contains("--resume"));
        var jobs = Durations.LongestFirst(Job.Group(SkipPassed(tests, journal, reporter)),
            Durations.Parse(File.ReadLines(Path.Combine("tests", Durations.FileName))));
        reporter.Line($"running {jobs.Sum(job => job.Cases)} test cases in {jobs.Count} groups");
        // A soak test may well be silent for hours.
        var scheduler = new Scheduler(assemblies.CommandOf, directory, mode == "soak" ? null : MaxSilence, journal, reporter,
            TimeProvider.System);
        using var interrupted = new CancellationTokenSource();
        using var onInterrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, Interrupt);
        using var onTerminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, Interrupt);
        using var onHangUp = PosixSignalRegistration.Create(PosixSignal.SIGHUP, Interrupt);
        // The native compiler mostly uses one processor. If the unit tests slowed it down, it would run alone at the end.
        string[] build = ["nice", "-n", "-3", "tools/build", buildOption];
        scheduler.Run(jobs, jobs.Exists(job => job.Kind != Test.Unit) ? build : null, interrupted.Token);
        if (mode == "soak")
            File.WriteAllLines(Path.Combine(directory, "soak.md"), SoakReport.Lines(reporter.Results));
        reporter.Summary([("installing and compiling", preparing), .. scheduler.Phases], directory);
        return reporter.Succeeded ? 0 : 1;

        void Interrupt(PosixSignalContext context)
        {
            context.Cancel = true;
            interrupted.Cancel();
        }
    }

    private static List<Test> Select(List<Test> tests, string mode, string[] selectors) => mode switch
    {
        "default" or "release" => Selection.Of(tests, Selection.ReadTier(File.ReadLines($"tests/{mode}-tier.txt"))),
        "soak" => Selection.OfSoak(tests, selectors[0]),
        _ => Selection.Of(tests, selectors),
    };

    /// <summary>Counts what passed in the run that is resumed.</summary>
    /// <returns>The tests that are left.</returns>
    private static List<Test> SkipPassed(List<Test> tests, Journal journal, Reporter reporter)
    {
        var earlier = journal.Earlier.ToLookup(result => result.Method);
        foreach (var result in tests.SelectMany(test => earlier[test.Method.FullName]))
            reporter.Add("an earlier run", result);
        if (reporter.Results.Count > 0)
            reporter.Line($"resuming: {reporter.Results.Count} tests passed earlier and are counted, not run again");
        return tests.FindAll(test => !earlier.Contains(test.Method.FullName));
    }

    private static TimeSpan Seconds(string text) => TimeSpan.FromSeconds(int.Parse(text, CultureInfo.InvariantCulture));
}
