using System.Text.Json;
using OverlayNet.TestRunner.Host;

namespace OverlayNet.TestRunner.Scheduling;

/// <summary>The methods that have passed, on disk, so that an interrupted or failed run can be resumed.</summary>
internal sealed class Journal
{
    private readonly string _path;

    /// <param name="resume">False: forgets what earlier runs recorded.</param>
    public Journal(string path, bool resume)
    {
        _path = path;
        using (var file = new ResultsFile(path))
            Earlier = resume ? file.ReadNew() : [];
        // Also drops half a line that a killed run left.
        File.WriteAllLines(path, Earlier.Select(Serialize));
    }

    /// <summary>The results of the methods that need not run again.</summary>
    public IReadOnlyList<TestEvent> Earlier { get; }

    /// <summary>
    /// Records the methods of an ended job all of whose cases passed. A failure that belongs to no test, such as a fixture's clean-up,
    /// counts against all of them. Skipped tests are looked at again: what they lacked may be there next time.
    /// </summary>
    public void Record(Job job, IReadOnlyList<TestEvent> events)
    {
        if (events.Any(happened => happened is { Outcome: Outcome.Failed, Method: "" }))
            return;
        var byMethod = events.ToLookup(happened => happened.Method);
        var passed = job.Tests.Select(test => test.Method)
            .Where(method => byMethod[method.FullName].Count(happened => happened.Outcome == Outcome.CaseEnded) >= method.Cases
                && !byMethod[method.FullName].Any(happened => happened.Outcome is Outcome.Failed or Outcome.Skipped))
            .SelectMany(method => byMethod[method.FullName]).Where(happened => happened.Outcome == Outcome.Passed);
        File.AppendAllText(_path, string.Concat(passed.Select(happened => Serialize(happened) + "\n")));
    }

    private static string Serialize(TestEvent happened) => JsonSerializer.Serialize(happened, RunnerJson.Default.TestEvent);
}
