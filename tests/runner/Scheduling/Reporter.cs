using System.Globalization;
using OverlayNet.TestRunner.Host;

namespace OverlayNet.TestRunner.Scheduling;

/// <summary>What a run prints: each failure as it happens, each job's end, a line of progress when it has been quiet, and the
/// totals.</summary>
/// <param name="before">How long the command had run before the tests: the clock at the start of each line includes it.</param>
internal sealed class Reporter(TextWriter output, TimeProvider time, TimeSpan before)
{
    public static readonly TimeSpan ProgressInterval = TimeSpan.FromSeconds(30);
    private const int MessageLines = 12, StackLines = 6, Columns = 240, RepeatedFailures = 10;
    private readonly long _started = time.GetTimestamp();
    private readonly List<TestEvent> _results = [];
    private readonly List<(string Job, TestEvent Test)> _failures = [];
    private long _lastLine = time.GetTimestamp();

    /// <summary>Every test that passed, failed or was skipped.</summary>
    public IReadOnlyList<TestEvent> Results => _results;

    public bool Succeeded => _failures.Count == 0 && _results.Exists(result => result.Outcome == Outcome.Passed);

    public void Line(string text)
    {
        output.WriteLine($"[{Clock(before + time.GetElapsedTime(_started)),5}] {text}");
        _lastLine = time.GetTimestamp();
    }

    public void Add(string job, TestEvent happened)
    {
        if (happened.Outcome is Outcome.Started or Outcome.CaseEnded)
            return;
        _results.Add(happened);
        if (happened.Outcome == Outcome.Skipped)
            Line($"skipped {happened.Name}: {happened.SkipReason}");
        if (happened.Outcome != Outcome.Failed)
            return;
        Line($"FAILED {happened.Name} ({job})");
        // A fixture that cannot be set up fails all of its tests alike.
        if (_failures is [.., var last] && last.Job == job && last.Test.Messages.SequenceEqual(happened.Messages)
            && last.Test.StackTraces.SequenceEqual(happened.StackTraces))
            Details(happened, messageLines: 1, stackLines: 0);
        else
            Details(happened, MessageLines, StackLines);
        _failures.Add((job, happened));
    }

    public void JobEnded(Duration took, IReadOnlyList<TestEvent> events) =>
        Line($"{took.Group}: {Counts(events)} in {took.Seconds:0} s, {took.CpuSeconds:0} s of CPU");

    /// <summary>Prints a line if none was printed for <see cref="ProgressInterval"/>.</summary>
    public void Progress(int jobsLeft, IEnumerable<string> running)
    {
        if (time.GetElapsedTime(_lastLine) >= ProgressInterval)
            Line($"so far {Counts(_results)}; {jobsLeft} groups wait; running: {string.Join(", ", running)}");
    }

    /// <summary>The failures once more, for whoever sees only the end of the output, and the last line.</summary>
    public void Summary(IEnumerable<(string Name, TimeSpan Took)> phases, string logs)
    {
        Line(string.Join(", ", phases.Select(phase => $"{phase.Name} {Clock(phase.Took)}")));
        foreach (var (job, test) in _failures.Take(RepeatedFailures))
        {
            output.WriteLine($"failed: {test.Name} ({job})");
            Details(test, messageLines: 3, stackLines: 1);
        }
        if (_failures.Count > RepeatedFailures)
            output.WriteLine($"and {_failures.Count - RepeatedFailures} more failures, printed above");
        if (_failures.Count > 0)
            output.WriteLine($"logs: {logs}");
        else if (!Succeeded)
            output.WriteLine("every selected test was skipped, which does not count as a pass");
        output.WriteLine(Counts(_results));
    }

    private static string Counts(IReadOnlyList<TestEvent> events)
    {
        int Count(Outcome outcome) => events.Count(happened => happened.Outcome == outcome);
        return $"{Count(Outcome.Passed)} passed, {Count(Outcome.Failed)} failed" +
            (Count(Outcome.Skipped) is > 0 and var skipped ? $", {skipped} skipped" : "");
    }

    private static string Clock(TimeSpan span) =>
        string.Create(CultureInfo.InvariantCulture, $"{(int)span.TotalMinutes}:{span.Seconds:00}");

    private void Details(TestEvent failed, int messageLines, int stackLines)
    {
        // The assertion library's and the runtime's frames are not where the test failed.
        var stack = Lines(failed.StackTraces).Where(line => line.Contains("at OverlayNet.", StringComparison.Ordinal));
        foreach (var line in Lines(failed.Messages).Take(messageLines).Concat(stack.Take(stackLines)))
            output.WriteLine($"        {string.Concat(line.Take(Columns).Select(c => char.IsControl(c) ? ' ' : c))}");
    }

    private static IEnumerable<string> Lines(IEnumerable<string?> texts) =>
        texts.SelectMany(text => (text ?? "").Split('\n', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries));
}
