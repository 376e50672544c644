using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Reachability;
using OverlayNet.Daemon.Registry;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Reachability;

public sealed class ProbeScheduleTests
{
    [Fact]
    public void A_path_with_5_percent_loss_in_each_direction_stays_up_for_a_year()
    {
        var (random, history, changes) = (new Random(95), ProbeHistory.Up, 0);
        for (var round = 0; round < 365 * 24 * 1200; round++)
        {
            var next = history.Add(random.NextDouble() < 0.95 * 0.95);
            (history, changes) = (next, changes + (next.IsUp == history.IsUp ? 0 : 1));
        }

        Assert.Equal(0, changes);
    }

    [Theory]
    [InlineData(0.05, 0, 0.00001)]
    [InlineData(0.3, 0.9, 1)]
    public void Heavy_loss_is_reported_and_light_loss_is_not(double loss, double minShare, double maxShare)
    {
        const int rounds = 1_000_000;
        var (random, small, large, isLossy, reported) = (new Random(95), ProbeHistory.Up, ProbeHistory.Up, false, 0.0);
        for (var round = 0; round < rounds; round++)
        {
            (small, large) = (small.Add(IsAnswered()), large.Add(IsAnswered()));
            isLossy = ProbeHistory.IsLossy(small, large, isLossy);
            reported += isLossy ? 1 : 0;
        }

        Assert.InRange(reported / rounds, minShare, maxShare);

        bool IsAnswered() => random.NextDouble() >= loss && random.NextDouble() >= loss;
    }

    [Fact]
    public void An_outage_that_has_ended_is_no_loss()
    {
        var history = Enumerable.Range(0, 24).Aggregate(ProbeHistory.Up, (before, round) => before.Add(round >= 20));

        Assert.Equal((true, false), (history.IsUp, ProbeHistory.IsLossy(history, history, wasLossy: false)));
    }

    [Theory]
    [InlineData(true, "---------", true, true)]
    [InlineData(true, "----------", false, false)]
    [InlineData(true, "---------+", true, false)]
    [InlineData(false, "++", false, true)]
    [InlineData(false, "+++", true, false)]
    [InlineData(false, "+-++", true, false)]
    [InlineData(false, "+----", false, false)]
    public void A_target_falls_after_ten_misses_and_rises_after_three_answers(bool wasUp, string results, bool isUp, bool isUnsettled)
    {
        var history = results.Aggregate(wasUp ? ProbeHistory.Up : ProbeHistory.Down, (before, result) => before.Add(result == '+'));

        Assert.Equal((isUp, isUnsettled), (history.IsUp, history.IsUnsettled));
    }

    [Fact]
    public async Task A_target_that_stops_answering_just_after_its_probe_is_down_within_8_seconds()
    {
        var (time, schedule, sender) = (new SkippingTime(), new ProbeSchedule<string>(10), new ScriptedSender());
        Task CycleAsync(Action publish) => ProbeCycle.RunAsync(
            schedule, schedule.NextCycle([new("a", ProbeHistory.Up)]), sender, publish, time, CancellationToken.None);
        await CycleAsync(() => { });
        Assert.Equal(1, sender.Sent);

        (sender.Answers, time.Now) = (false, ProbeCycle.Period);
        TimeSpan? downAt = null;
        while (downAt is null)
            await CycleAsync(() => downAt ??= schedule["a"].IsUp ? null : time.Now);

        Assert.InRange(downAt.Value, TimeSpan.FromSeconds(6), TimeSpan.FromSeconds(8));
    }

    [Theory]
    [InlineData(100, 198, 1)]
    [InlineData(1000, PathProber.MaxProbes, 2)]
    public void Probes_have_a_fixed_budget_and_paths_to_backends_come_first(int nodes, int probesPerCycle, int cyclesForBackends)
    {
        var ids = Enumerable.Range(0, nodes).Select(number => $"{number:x12}").ToList();
        var snapshot = Snapshot.From(With([]).ToContract() with
        {
            Nodes = [.. ids.Select(id => Node(id, id, "192.0.2.1"))],
            Endpoints = [.. ids.Select(id => Own(id, 2)), .. ids.TakeLast(nodes / 4).Select(id => Endpoint($"web-{id}", id, 3))],
        });
        var wanted = PathProber.Wanted(OverlayPaths.Of(snapshot, ids[0]), ReachabilityTable.Empty);
        var schedule = new ProbeSchedule<PathProbe>(PathProber.MaxProbes);

        var cycles = Enumerable.Range(0, 40).Select(_ => schedule.NextCycle(wanted)).ToList();

        Assert.All(cycles, cycle => Assert.Equal(probesPerCycle, cycle.Count));
        Assert.All(cycles.Chunk(cyclesForBackends), some =>
            Assert.Empty(ids.TakeLast(nodes / 4).Except(some.SelectMany(cycle => cycle, (_, probe) => probe.Path.NodeId))));
        Assert.Equal(wanted.Count, cycles.SelectMany(cycle => cycle).Distinct().Count());
    }

    [Fact]
    public void A_path_that_was_broken_before_a_restart_stays_so_until_it_answers()
    {
        var directory = Directory.CreateTempSubdirectory();
        var path = new NodePath(NodeB, Encrypted: false);
        new ReachabilityStore(directory.FullName).Update(table => table with
        {
            BrokenPaths = table.BrokenPaths.Add(path, PathState.SmallPackets),
            YieldedVips = table.YieldedVips.Add("front", YieldReason.NoBackends),
        });

        var restored = new ReachabilityStore(directory.FullName).Table;
        File.WriteAllText(Path.Combine(directory.FullName, ReachabilityStore.FileName), "{\"format\":1,\"paths\":[null,{}]");
        var damaged = new ReachabilityStore(directory.FullName).Table;
        directory.Delete(recursive: true);

        var wanted = PathProber.Wanted(OverlayPaths.Of(With([Own(NodeA, 2), Own(NodeB, 3)]), NodeA), restored);
        Assert.Equal([(false, true), (true, false)], wanted.Select(probe => (probe.Key.IsFullSize, probe.Initial.IsUp)));
        Assert.Contains("no backend", restored.WhyYielded("front"), StringComparison.Ordinal);
        Assert.Equal(ReachabilityTable.Empty, damaged);
    }

    private sealed class ScriptedSender : IProbeSender<string>
    {
        public bool Answers { get; set; } = true;

        public int Sent { get; private set; }

        public List<string> Send(List<string> probes)
        {
            Sent += probes.Count;
            return probes;
        }

        public IEnumerable<string> ReadAnswered() => Answers ? ["a"] : [];

        public void Dispose()
        {
        }
    }

    /// <summary>Every wait is over at once, and has taken its time.</summary>
    private sealed class SkippingTime : TimeProvider
    {
        public TimeSpan Now { get; set; }

        public override long TimestampFrequency => TimeSpan.TicksPerSecond;

        public override long GetTimestamp() => Now.Ticks;

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            Now += dueTime;
            return base.CreateTimer(callback, state, TimeSpan.Zero, period);
        }
    }
}
