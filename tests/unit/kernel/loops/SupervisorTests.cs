using OverlayNet.Kernel.Loops;

namespace OverlayNet.UnitTests.Kernel.Loops;

public sealed class SupervisorTests : IDisposable
{
    private readonly string _name = $"test {Guid.NewGuid():N}";
    private readonly List<LoopFailure> _told = [];

    public SupervisorTests() => Supervisor.Failed += Hear;

    private LoopStatus Status => Supervisor.Loops.Single(loop => loop.Name == _name);

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_loop_that_fails_or_ends_by_itself_begins_anew_and_is_counted(bool fails)
    {
        using var stop = new CancellationTokenSource();
        var begun = 0;
        var loop = Supervisor.LoopAsync(_name, async token =>
        {
            if (Interlocked.Increment(ref begun) > 2)
                await Task.Delay(Timeout.Infinite, token);
            else if (fails)
                throw new IOException("no space left on device");
        }, stop.Token);

        await Eventually.True(() => Volatile.Read(ref begun) == 3);

        Assert.Equal((1, 2L), (Status.Running, Status.Failures));
        Assert.Equal(fails ? "no space left on device" : "the background task ended unexpectedly", Status.LastError);
        Assert.Equal([false, true], Told().Select(failure => failure.Repeated));
        await stop.CancelAsync();
        await loop;
        Assert.Equal((0, 2L), (Status.Running, Status.Failures));
    }

    [Fact]
    public void A_thread_that_is_stopped_before_it_starts_still_finishes_its_work()
    {
        var runs = 0;
        var thread = Supervisor.Thread(_name, () => runs++, () => true);

        thread.Start();
        thread.Join();

        Assert.Equal((1, 0L), (runs, Status.Failures));
    }

    [Fact]
    public async Task A_job_is_tried_until_it_is_done()
    {
        var tries = 0;

        await Supervisor.JobAsync(_name, "an item", _ => ++tries < 3 ? throw new IOException("not yet") : Task.CompletedTask,
            CancellationToken.None);

        Assert.Equal((3, 2L, "an item: not yet"), (tries, Status.Failures, Status.LastError));
    }

    [Fact]
    public async Task A_thread_outlives_a_failure_and_ends_when_it_is_told()
    {
        var (begun, stopping) = (0, false);
        var thread = Supervisor.Thread(_name, () =>
        {
            if (Interlocked.Increment(ref begun) == 1)
                throw new InvalidOperationException("once");
            while (!Volatile.Read(ref stopping))
                Thread.Sleep(1);
        }, () => Volatile.Read(ref stopping));
        thread.Start();
        await Eventually.True(() => Volatile.Read(ref begun) == 2);

        Volatile.Write(ref stopping, true);
        thread.Join();

        Assert.Equal((0, 1L), (Status.Running, Status.Failures));
    }

    [Fact]
    public async Task One_item_that_fails_ends_neither_a_loop_nor_what_nobody_waits_for()
    {
        Assert.False(Supervisor.Guard(_name, "a", () => throw new IOException("x")));
        Assert.True(Supervisor.Guard(_name, "b", () => { }));
        Assert.False(await Supervisor.GuardAsync(_name, "c", () => Task.FromException(new IOException("y")), CancellationToken.None));
        Supervisor.Begin(_name, "d", () => Task.FromException(new IOException("z")));

        Assert.Equal(["a", "c", "d"], Told().Select(failure => failure.Item));
    }

    [Fact]
    public async Task Whoever_is_told_to_stop_does()
    {
        using var stopped = new CancellationTokenSource();
        await stopped.CancelAsync();

        await Assert.ThrowsAnyAsync<OperationCanceledException>(
            () => Supervisor.GuardAsync(_name, "", () => Task.Delay(-1, stopped.Token), stopped.Token));
        await Supervisor.LoopAsync(_name, _ => throw new InvalidOperationException("never begun"), stopped.Token);

        Assert.Empty(Told());
    }

    [Fact]
    public void Each_listener_is_told_whatever_the_others_do()
    {
        var heard = 0;
        Action<int>? listeners = _ => throw new InvalidOperationException("a listener's own fault");
        listeners += value => heard = value;

        Supervisor.Raise(_name, listeners, 5);
        Supervisor.Raise(_name, null, 6);

        Assert.Equal(5, heard);
    }

    [Fact]
    public void A_signal_that_came_before_the_wait_is_not_lost_and_counts_once()
    {
        var signal = new LoopThread("never started");
        signal.Wake();
        signal.Wake();

        Assert.True(signal.Wait(Timeout.InfiniteTimeSpan));
        Assert.False(signal.Wait(TimeSpan.Zero));
        Assert.False(signal.Wait(TimeSpan.FromMilliseconds(1)));
    }

    public void Dispose() => Supervisor.Failed -= Hear;

    private void Hear(LoopFailure failure)
    {
        lock (_told)
            _told.Add(failure);
    }

    private List<LoopFailure> Told()
    {
        lock (_told)
            return [.. _told.Where(failure => failure.Loop == _name)];
    }
}
