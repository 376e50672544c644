using System.Threading.Channels;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.UnitTests.Kernel.Loops;

public sealed class LoopTests : IAsyncDisposable
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(10), Second = TimeSpan.FromSeconds(1);
    private readonly Timers _time = new();
    private readonly ChangeSignal _change = new();
    private readonly Channel<int> _steps = Channel.CreateUnbounded<int>();
    private readonly LoopGroup _group;
    private readonly string _name = $"loop test {Guid.NewGuid()}";
    private int _count;

    public LoopTests() => _group = new LoopGroup(_time);

    public ValueTask DisposeAsync() => _group.DisposeAsync();

    [Fact]
    public async Task A_step_comes_at_once_and_again_after_each_period()
    {
        _group.Start(new Loop(_name, Period, Step));

        Assert.Equal(1, await NextStep());
        Assert.Equal(Period, await _time.FireNext());
        Assert.Equal(2, await NextStep());
    }

    [Fact]
    public async Task A_fixed_rate_waits_first_and_then_counts_the_time_of_the_step()
    {
        _group.Start(Loop.Every(_name, Period, () => _time.Now += Second));

        Assert.Equal(Period, await _time.FireNext());
        Assert.Equal(Period - Second, await _time.FireNext());
    }

    [Theory]
    [InlineData(23_000, 7_000)]
    [InlineData(29_998, 10_002)]
    public async Task A_fixed_rate_runs_at_the_multiples_of_its_period_even_if_a_timer_is_early(int startedAtMs, int expectedWaitMs)
    {
        _time.Now = TimeSpan.FromMilliseconds(startedAtMs);

        _group.Start(new Loop(_name, Period, Step) { IsFixedRate = true });

        Assert.Equal(TimeSpan.FromMilliseconds(expectedWaitMs), await _time.FireNext());
    }

    [Fact]
    public async Task A_change_during_a_step_causes_another_step_after_the_minimum_pause()
    {
        _group.Start(new Loop(_name, Loop.UntilWoken, () =>
        {
            if (_count == 0)
                _change.Set();
            Step();
        })
        { WakeOn = () => [_change.Next, new TaskCompletionSource().Task], MinPause = Second });

        Assert.Equal(1, await NextStep());
        Assert.Equal(Second, await _time.FireNext());
        Assert.Equal(2, await NextStep());
    }

    [Fact]
    public async Task A_change_right_after_the_start_ends_the_first_wait()
    {
        _group.Start(new Loop(_name, Period, Step) { WakeOn = () => [_change.Next], FirstWait = Period });
        _change.Set();

        Assert.Equal(1, await NextStep());
    }

    [Fact]
    public async Task A_failing_step_is_counted_and_tried_again_with_a_growing_pause()
    {
        _group.Start(new Loop(_name, TimeSpan () => throw new IOException("broken")));

        Assert.Equal((Second / 10, Second / 5), (await _time.FireNext(), await _time.FireNext()));
        Assert.Equal("broken", Supervisor.Loops.Single(loop => loop.Name == _name).LastError);
    }

    [Fact]
    public async Task An_endless_body_that_returns_has_failed()
    {
        _group.Start(Loop.Endless(_name, _ => Task.CompletedTask));

        await _time.FireNext();
        Assert.Contains("ended unexpectedly", Supervisor.Loops.Single(loop => loop.Name == _name).LastError);
    }

    [Fact]
    public async Task Stopping_waits_for_the_step_and_is_no_failure()
    {
        _group.Start(Loop.Endless(_name, async stop =>
        {
            Step();
            await Task.Delay(Timeout.Infinite, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            Step();
        }));
        await NextStep();

        await _group.DisposeAsync();

        Assert.Equal(2, _count);
        Assert.True(Supervisor.Loops.Single(loop => loop.Name == _name) is { Running: 0, Failures: 0 });
    }

    [Fact]
    public void A_back_off_doubles_between_its_limits()
    {
        var backoff = new Backoff(Second, Period);

        Assert.Equal([1, 1, 2, 4, 8, 10, 10], new[] { 0, 1, 2, 3, 4, 5, 5000 }.Select(n => backoff.AfterFailures(n).TotalSeconds));
        Assert.Equal([1, 2, 10], new[] { 0, 1, 8 }.Select(last => backoff.After(last * Second).TotalSeconds));
    }

    private void Step() => _steps.Writer.TryWrite(++_count);

    private Task<int> NextStep() => _steps.Reader.ReadAsync().AsTask().WaitAsync(TimeSpan.FromMinutes(1));

    /// <summary>Hands each timer to the test, which therefore knows when the loop waits.</summary>
    private sealed class Timers : TimeProvider
    {
        private readonly Channel<(TimeSpan Due, Action Fire)> _created = Channel.CreateUnbounded<(TimeSpan, Action)>();

        public TimeSpan Now { get; set; }

        public override long TimestampFrequency => TimeSpan.TicksPerSecond;

        public override long GetTimestamp() => Now.Ticks;

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            if (dueTime != Timeout.InfiniteTimeSpan)
                _created.Writer.TryWrite((dueTime, () => callback(state)));
            return base.CreateTimer(_ => { }, null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        }

        public async Task<TimeSpan> FireNext()
        {
            var (due, fire) = await _created.Reader.ReadAsync().AsTask().WaitAsync(TimeSpan.FromMinutes(1));
            fire();
            return due;
        }
    }
}
