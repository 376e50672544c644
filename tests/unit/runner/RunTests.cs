using OverlayNet.TestRunner.Host;
using OverlayNet.TestRunner.Scheduling;

namespace OverlayNet.UnitTests.Runner;

/// <summary>What tools/test makes of test processes that pass, fail, die and hang. Shell scripts play the processes.</summary>
public sealed class RunTests : IDisposable
{
    private const string Class = "OverlayNet.SomeTests.Area.OneTests";
    private static readonly Test[] Tests =
        [.. new[] { "First", "Second" }.Select(name => SelectionTests.Make("cluster", $"Area.OneTests.{name}"))];
    private readonly TempDirectory _directory = new();
    private readonly StringWriter _output = new();

    private string JournalFile => Path.Combine(_directory.Path, "passed.jsonl");

    private string[] Lines => _output.ToString().Split('\n', StringSplitOptions.RemoveEmptyEntries);

    [Fact]
    public void A_run_ends_with_its_counts()
    {
        Assert.True(Run(Report("First", "Passed") + Report("Second", "Skipped")));

        Assert.Contains(Lines, line => line.EndsWith("skipped Second: because"));
        Assert.Equal("1 passed, 0 failed, 1 skipped", Lines[^1]);
    }

    [Fact]
    public void A_groups_CPU_time_includes_a_process_whose_parent_has_exited()
    {
        // The orphan computes until the kernel stops it after one second of CPU time.
        const string orphan = """
            pid=$( (ulimit -t 1; while :; do :; done) >/dev/null & echo $!)
            while kill -0 $pid; do sleep 0.05; done

            """;

        Assert.True(Run(orphan + Report("First", "Passed") + Report("Second", "Passed")));

        var took = Assert.Single(Durations.Parse(File.ReadLines(_directory.File(Durations.FileName))));
        Assert.Equal(("cluster/area/OneTests", 2), (took.Group, took.Cases));
        Assert.InRange(took.CpuSeconds, 1, double.MaxValue);
    }

    [Fact]
    public void A_failure_is_printed_with_its_message_while_its_process_still_runs()
    {
        var time = new ManualTime();
        var job = new Job("one", Tests);
        using var running = new RunningJob(job, Script(Report("First", "Failed") + "exec sleep 600"), _directory.Path, time);
        var reporter = new Reporter(_output, time, TimeSpan.FromSeconds(75));

        Assert.True(SpinWait.SpinUntil(() =>
        {
            running.Poll(TimeSpan.FromMinutes(10)).ForEach(happened => reporter.Add(job.Name, happened));
            return running.Events.Any(happened => happened.Outcome == Outcome.CaseEnded);
        }, TimeSpan.FromMinutes(1)));

        Assert.False(running.Ended);
        Assert.Equal(["[ 1:15] FAILED First (one)", "        it went wrong"], Lines);

        time.Advance(TimeSpan.FromMinutes(11));
        Assert.Contains("reported nothing for 600 s and was stopped; 1 of its 2 tests did not finish",
            Assert.Single(running.Poll(TimeSpan.FromMinutes(10))).Messages[0]);
        Assert.True(running.Ended);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(134)]
    public void A_process_that_ends_early_fails_the_test_that_was_running(int code)
    {
        Assert.False(Run(Report("First", "Passed") + Event("Second", "Started") + $"echo out of memory; exit {code}"));

        Assert.Contains(Lines, line => line.Contains("FAILED Second"));
        Assert.Contains($"        the test process exited with code {code}; 1 of its 2 tests did not finish", Lines);
        Assert.Contains("        out of memory", Lines);
        Assert.Equal("1 passed, 1 failed", Lines[^1]);
    }

    [Fact]
    public void A_build_that_fails_fails_the_run()
    {
        Assert.False(Run(Report("First", "Passed") + Report("Second", "Passed"), build: "echo no linker; exit 1"));

        Assert.Contains("        no linker", Lines);
        Assert.Equal("0 passed, 1 failed", Lines[^1]);
    }

    [Fact]
    public void A_quiet_run_says_what_is_running_at_least_once_a_minute()
    {
        var time = new ManualTime();
        var reporter = new Reporter(_output, time, TimeSpan.Zero);

        for (var second = 0; second < 60; second++)
        {
            time.Advance(TimeSpan.FromSeconds(1));
            reporter.Progress(3, ["unit"]);
        }

        Assert.Equal(["[ 0:30]", "[ 1:00]"], Lines.Select(line => line[..7]));
        Assert.All(Lines, line => Assert.EndsWith("so far 0 passed, 0 failed; 3 groups wait; running: unit", line));
    }

    [Theory]
    [InlineData("Failed")]
    [InlineData("Skipped")]
    public void Only_what_passed_is_left_out_when_a_run_is_resumed(string second)
    {
        Run(Report("First", "Passed") + Report("Second", second));
        File.AppendAllText(JournalFile, "{\"Name\":\"killed in the middle of a li");

        Assert.Equal($"{Class}.First", Assert.Single(new Journal(JournalFile, resume: true).Earlier).Method);
        Assert.Single(new Journal(JournalFile, resume: true).Earlier);
        Assert.Empty(new Journal(JournalFile, resume: false).Earlier);
        Assert.Empty(new Journal(JournalFile, resume: true).Earlier);
    }

    [Fact]
    public void A_fixture_that_fails_to_clean_up_has_its_tests_run_again()
    {
        var cleanUp = Event("", "Failed").Replace($"{Class}.", "");

        Assert.False(Run(Report("First", "Passed") + Report("Second", "Passed") + cleanUp));

        Assert.Empty(new Journal(JournalFile, resume: true).Earlier);
    }

    public void Dispose()
    {
        _output.Dispose();
        _directory.Dispose();
    }

    private static string Report(string test, string outcome) => Event(test, "Started") + Event(test, outcome) + Event(test, "CaseEnded");

    private static string Event(string test, string outcome) => $$"""
        echo '{"CaseId":"{{test}}","Method":"{{Class}}.{{test}}","Name":"{{test}}","Outcome":"{{outcome}}","SkipReason":"because","Messages":["it went wrong"],"StackTraces":[]}' >>"$3"

        """;

    private string[] Script(string text) => ["sh", "-c", text, Path.Combine(_directory.Path, "host")];

    private bool Run(string script, string build = "true")
    {
        var reporter = new Reporter(_output, TimeProvider.System, TimeSpan.Zero);
        var scheduler = new Scheduler(_ => Script(script), _directory.Path, null, new Journal(JournalFile, resume: false), reporter,
            TimeProvider.System);
        scheduler.Run(Job.Group(Tests), ["sh", "-c", build], CancellationToken.None);
        reporter.Summary(scheduler.Phases, _directory.Path);
        return reporter.Succeeded;
    }
}
