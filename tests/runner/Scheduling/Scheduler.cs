using OverlayNet.TestRunner.Host;

namespace OverlayNet.TestRunner.Scheduling;

/// <summary>Runs jobs side by side, each in a process of its own.</summary>
/// <param name="commandOf">The command that starts the test assembly of a kind.</param>
/// <param name="directory">For the jobs' files.</param>
/// <param name="maxSilence">See <see cref="RunningJob.Poll"/>.</param>
internal sealed class Scheduler(Func<string, IReadOnlyList<string>> commandOf, string directory, TimeSpan? maxSilence, Journal journal,
    Reporter reporter, TimeProvider time)
{
    private const string Build = "programs";
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);
    private readonly List<RunningJob> _running = [];
    private readonly List<(string Name, TimeSpan Took)> _phases = [];
    private readonly List<Duration> _durations = [];
    private readonly IdleTime _idle = new(Environment.ProcessorCount, IdleTime.MachineBusySeconds, time);

    /// <summary>How long the parts of the run took.</summary>
    public IReadOnlyList<(string Name, TimeSpan Took)> Phases => _phases;

    /// <param name="buildPrograms">Builds the programs under test, while the unit tests run; null: no job needs them.</param>
    /// <param name="interrupted">Stops the running jobs and starts no more.</param>
    public void Run(IEnumerable<Job> jobs, IReadOnlyList<string>? buildPrograms, CancellationToken interrupted)
    {
        var waiting = jobs.ToList();
        var phaseStarted = time.GetTimestamp();
        using var build = buildPrograms is null ? null : new LoggedProcess(Path.Combine(directory, "build.log"), ".", buildPrograms);
        var building = build is not null;
        while ((building || waiting.Count + _running.Count > 0) && !interrupted.IsCancellationRequested)
        {
            if (building && build!.ExitCode is { } code)
            {
                building = false;
                _phases.Add(($"{Build} and unit tests", time.GetElapsedTime(phaseStarted)));
                phaseStarted = time.GetTimestamp();
                if (code == 0)
                {
                    reporter.Line($"{Build}: compiled");
                }
                else
                {
                    reporter.Add(Build, new TestEvent { Name = "the build", Outcome = Outcome.Failed, Messages = [build.Tail] });
                    waiting.RemoveAll(job => job.Kind != Test.Unit);
                }
            }
            StartJobs(waiting, programsBuilt: !building);
            Collect();
            reporter.Progress(waiting.Count, [.. building ? [Build] : (string[])[], .. _running.Select(running => running.Job.Name)]);
            interrupted.WaitHandle.WaitOne(PollInterval);
        }
        _phases.Add(("tests", time.GetElapsedTime(phaseStarted)));
        if (!interrupted.IsCancellationRequested)
            return;
        build?.Kill();
        Interrupt(waiting.Count);
    }

    private void StartJobs(List<Job> waiting, bool programsBuilt)
    {
        while (Job.Next(waiting, _running.ConvertAll(running => running.Job), Environment.ProcessorCount, programsBuilt, _idle.Sample())
            is { } job)
        {
            waiting.Remove(job);
            _running.Add(new RunningJob(job, commandOf(job.Kind), directory, time));
            _idle.Reset();
        }
    }

    private void Collect()
    {
        foreach (var running in _running.ToList())
        {
            foreach (var happened in running.Poll(maxSilence))
                reporter.Add(running.Job.Name, happened);
            if (!running.Ended)
                continue;
            journal.Record(running.Job, running.Events);
            _durations.Add(running.Duration);
            File.WriteAllLines(Path.Combine(directory, Durations.FileName), Durations.Format(_durations));
            reporter.JobEnded(_durations[^1], running.Events);
            running.Dispose();
            _running.Remove(running);
        }
    }

    private void Interrupt(int waiting)
    {
        reporter.Add("interrupted", new TestEvent
        {
            Name = "the run",
            Outcome = Outcome.Failed,
            Messages = [$"{waiting + _running.Count} groups of tests did not finish; the same command with --resume continues"],
        });
        Parallel.ForEach(_running, running => running.Dispose());
        foreach (var running in _running)
            journal.Record(running.Job, running.Events);
    }
}
