using OverlayNet.TestRunner.Host;
using OverlayNet.TestRunner.Scheduling;

namespace OverlayNet.UnitTests.Runner;

/// <summary>Which tests tools/test runs, in which processes, and which of them at the same time.</summary>
public sealed class SelectionTests
{
    private static readonly Test UnitDns = Make("unit", "Dns.CacheTests.Expires"), UnitVip = Make("unit", "Vip.Fence.GateTests.Closes"),
        Answers = Make("cluster", "Dns.AnswerTests.Answers"), Fuzz = Make("cluster", "Dns.AnswerTests.Fuzz", soak: true),
        Names = Make("cluster", "MainJob.NameTests.Resolve", shared: "web"), Traffic = Make("cluster", "MainJob.TrafficTests.Flows", "web"),
        Lease = Make("cluster", "Vrrp.LeaseTests.Ends", timing: true), Boots = Make("guest", "SmokeTests.Boots");

    private static readonly Test[] All = [UnitDns, UnitVip, Answers, Fuzz, Names, Traffic, Lease, Boots];

    [Theory]
    [InlineData("unit", "Expires Closes")]
    [InlineData("dns", "Expires Answers")]
    [InlineData("cluster/dns", "Answers")]
    [InlineData("vip/fence", "Closes")]
    [InlineData("nametests", "Resolve")]
    [InlineData("guest/SmokeTests/Boots unit/dns dns", "Boots Expires Answers")]
    [InlineData("", "Expires Closes Answers Resolve Flows Ends Boots")]
    public void A_selector_names_a_kind_an_area_a_class_or_a_method_and_never_a_soak(string selectors, string methods) => Assert.Equal(
        methods.Split(' '),
        Selection.Of(All, selectors.Split(' ', StringSplitOptions.RemoveEmptyEntries)).Select(test => test.Path.Split('/')[^1]));

    [Theory]
    [InlineData("dn")]
    [InlineData("guest/dns")]
    [InlineData("Fuzz")]
    public void A_selector_that_matches_nothing_is_refused_also_beside_one_that_does(string selector) =>
        Assert.Equal($"no test matches '{selector}'", Assert.Throws<UsageException>(() => Selection.Of(All, ["unit", selector])).Message);

    [Fact]
    public void Soaks_are_chosen_by_a_part_of_their_name()
    {
        Assert.Equal([Fuzz], Selection.OfSoak(All, "answert"));
        Assert.Equal([Fuzz], Selection.OfSoak(All, "all"));
        Assert.Throws<UsageException>(() => Selection.OfSoak(All, "Lease"));
    }

    [Fact]
    public void A_tier_has_one_selector_a_line() =>
        Assert.Equal(["unit", "cluster/dns"], Selection.ReadTier(["# Names", "unit", "", " cluster/dns  # why"]));

    [Fact]
    public void Each_class_has_a_process_unless_it_shares_a_fixture_or_is_a_unit_test() => Assert.Equal(
        ["unit 2", "cluster/dns/AnswerTests 1", "cluster/web 2", "cluster/vrrp/LeaseTests 1", "guest/SmokeTests 1"],
        Job.Group(Selection.Of(All, [])).Select(job => $"{job.Name} {job.Cases}"));

    [Fact]
    public void Other_jobs_wait_for_the_programs_and_only_one_runs_beside_busy_unit_tests()
    {
        var jobs = Job.Group([Answers, UnitDns]);

        Assert.Same(jobs[1], Job.Next(jobs, [], processors: 2, programsBuilt: false, idle: 1));
        Assert.Null(Job.Next([jobs[0]], [], processors: 2, programsBuilt: false, idle: 1));
        Assert.Same(jobs[0], Job.Next([jobs[0]], [jobs[1]], processors: 2, programsBuilt: true, idle: 0));
        Assert.Null(Job.Next([jobs[0]], jobs, processors: 2, programsBuilt: true, idle: 0));
        Assert.Same(jobs[0], Job.Next([jobs[0]], [], processors: 2, programsBuilt: true, idle: 1));
    }

    [Fact]
    public void Jobs_that_depend_on_timers_come_last_and_run_only_beside_each_other()
    {
        var (timing, plain) = (Job.Group([Lease])[0], Job.Group([Answers])[0]);

        Assert.Same(plain, Next([timing, plain], plain, plain, plain));
        Assert.Null(Next([timing, plain], plain, plain, plain, plain));
        Assert.Null(Next([timing], plain));
        Assert.Same(timing, Next([timing], timing));
        Assert.Null(Next([timing], timing, timing));

        static Job? Next(Job[] waiting, params Job[] running) => Job.Next(waiting, running, processors: 2, programsBuilt: true, idle: 0);
    }

    [Fact]
    public void A_guest_has_a_processor_to_itself()
    {
        var (guest, plain) = (Job.Group([Boots])[0], Job.Group([Answers])[0]);

        Assert.Same(guest, Next(guest, plain, plain));
        Assert.Null(Next(guest, plain, plain, plain));
        Assert.Null(Next(plain, guest, guest));

        static Job? Next(Job waiting, params Job[] running) => Job.Next([waiting], running, processors: 2, programsBuilt: true, idle: 0);
    }

    [Theory]
    [InlineData(false, 0.2, 4)]
    [InlineData(false, 0.3, 10)]
    [InlineData(true, 0.6, 2)]
    [InlineData(true, 0.8, 4)]
    public void More_jobs_start_while_the_processors_are_idle(bool timing, double idle, int limit)
    {
        var jobs = Job.Group([timing ? Lease : Answers]);
        List<Job> running = [];

        while (running.Count <= limit && Job.Next(jobs, running, processors: 2, programsBuilt: true, idle) is { } job)
            running.Add(job);

        Assert.Equal(limit, running.Count);
    }

    [Fact]
    public void Idle_time_is_measured_over_a_whole_window_after_the_last_start()
    {
        var (time, busy) = (new ManualTime(), 0.0);
        var idle = new IdleTime(processors: 2, () => busy, time);
        double After(double seconds, double cpuSeconds)
        {
            time.Advance(TimeSpan.FromSeconds(seconds));
            busy += cpuSeconds;
            return idle.Sample();
        }

        Assert.Equal([0, 0, 0.75, 0], [After(0, 0), After(2, 0), After(1, 1.5), After(3, 7)]);
        idle.Reset();
        Assert.Equal([0, 1], [After(3, 0), After(3, 0)]);
    }

    [Fact]
    public void Groups_without_a_record_start_first_and_then_the_longest_in_proportion_to_the_selected_cases()
    {
        var recorded = Durations.Parse(Durations.Format(
            [new("cluster/web", 20, 300, 9), new("cluster/dns/AnswerTests", 1, 40, 2), new("cluster/vrrp/LeaseTests", 1, 20, 1)]));

        Assert.Equal(["guest/SmokeTests", "cluster/dns/AnswerTests", "cluster/web", "cluster/vrrp/LeaseTests"],
            Durations.LongestFirst(Job.Group([Lease, Names, Traffic, Answers, Boots]), recorded).Select(job => job.Name));
    }

    internal static Test Make(string kind, string name, string? shared = null, bool timing = false, bool soak = false) =>
        new(kind, new TestMethod { FullName = $"OverlayNet.SomeTests.{name}", Collection = shared, Timing = timing, Soak = soak });
}
