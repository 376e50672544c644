using System.Globalization;
using OverlayNet.TestRunner.Host;

namespace OverlayNet.TestRunner.Scheduling;

/// <summary>A job's process and the results that it has reported so far.</summary>
internal sealed class RunningJob : IDisposable
{
    private readonly LoggedProcess _process;
    private readonly string _cpuFile;
    private readonly ResultsFile _results;
    private readonly TimeProvider _time;
    private readonly List<TestEvent> _events = [];
    private readonly long _started;
    private long _lastEvent;

    /// <param name="command">Starts the test assembly as a <see cref="TestHost"/>.</param>
    /// <param name="directory">Where the list of methods, the results and the process's output go.</param>
    public RunningJob(Job job, IReadOnlyList<string> command, string directory, TimeProvider time)
    {
        (Job, _time) = (job, time);
        var stem = Path.Combine(directory, job.Name.Replace('/', '-').Replace(' ', '-'));
        File.WriteAllLines($"{stem}.methods", job.Tests.Select(test => test.Method.FullName));
        File.Delete($"{stem}.results");
        _results = new ResultsFile($"{stem}.results");
        _cpuFile = $"{stem}.cpu";
        File.Delete(_cpuFile);
        _process = new LoggedProcess($"{stem}.log", Path.GetDirectoryName(command[^1])!,
            [Path.Combine(AppContext.BaseDirectory, "cpu-time"), _cpuFile, .. command, "run", $"{stem}.methods", $"{stem}.results"]);
        _started = _lastEvent = time.GetTimestamp();
    }

    public Job Job { get; }

    /// <summary>The CPU time is 0 until it has ended, and if it had to be killed.</summary>
    public Duration Duration => new(Job.Name, Job.Cases, _time.GetElapsedTime(_started).TotalSeconds,
        File.Exists(_cpuFile) ? double.Parse(File.ReadAllText(_cpuFile), CultureInfo.InvariantCulture) : 0);

    public bool Ended { get; private set; }

    /// <summary>Everything reported so far.</summary>
    public IReadOnlyList<TestEvent> Events => _events;

    /// <summary>The new events. A process that dies, hangs or leaves tests out ends with a failure that says so.</summary>
    /// <param name="maxSilence">A process without an event for this long is stopped; null: never.</param>
    public List<TestEvent> Poll(TimeSpan? maxSilence)
    {
        // Before reading: whatever a process that has exited wrote is in the file.
        var code = _process.ExitCode;
        var news = _results.ReadNew();
        _events.AddRange(news);
        if (news.Count > 0)
            _lastEvent = _time.GetTimestamp();
        var hangs = code is null && _time.GetElapsedTime(_lastEvent) > maxSilence;
        if (code is null && !hangs)
            return news;
        _process.Stop();
        Ended = true;
        var unfinished = Job.Cases - _events.Count(happened => happened.Outcome == Outcome.CaseEnded);
        if (code != 0 || unfinished > 0)
        {
            var what = hangs ? $"reported nothing for {maxSilence!.Value.TotalSeconds:0} s and was stopped" : $"exited with code {code}";
            news.Add(Failure($"the test process {what}; {unfinished} of its {Job.Cases} tests did not finish\n{_process.Tail}"));
            _events.Add(news[^1]);
        }
        return news;
    }

    public void Dispose()
    {
        _process.Dispose();
        _results.Dispose();
    }

    private TestEvent Failure(string message)
    {
        var ended = _events.Where(happened => happened.Outcome == Outcome.CaseEnded).Select(happened => happened.CaseId).ToHashSet();
        var running = _events.Find(happened => happened.Outcome == Outcome.Started && !ended.Contains(happened.CaseId));
        return (running ?? new TestEvent { Name = "the test process", Outcome = Outcome.Failed }) with
        {
            Outcome = Outcome.Failed,
            Messages = [message],
        };
    }
}
