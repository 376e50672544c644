namespace OverlayNet.Simulation.Time;

/// <summary>
/// The clock of one run of a daemon. When the run ends, its timers stop and nothing answers it any more, so its tasks stay where they
/// are and clean nothing up, as after kill -9.
/// </summary>
internal sealed class ProcessLife(VirtualClock clock) : TimeProvider
{
    private readonly CancellationTokenSource _ended = new();

    public CancellationToken Ended => _ended.Token;

    public bool IsOver => _ended.IsCancellationRequested;

    /// <summary>Await it before and after anything that the run does outside itself. After the end, it never completes.</summary>
    public Task Alive => IsOver ? new TaskCompletionSource().Task : Task.CompletedTask;

    public override long TimestampFrequency => TimeSpan.TicksPerSecond;

    public override TimeZoneInfo LocalTimeZone => TimeZoneInfo.Utc;

    public void End() => _ended.Cancel();

    public override DateTimeOffset GetUtcNow() => clock.UtcNow;

    public override long GetTimestamp() => clock.ReadTimestamp();

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        var timer = new VirtualTimer(clock, this, callback, state);
        timer.Change(dueTime, period);
        return timer;
    }

    private sealed class VirtualTimer(VirtualClock clock, ProcessLife life, TimerCallback callback, object? state) : ITimer
    {
        private int _version;

        public bool Change(TimeSpan dueTime, TimeSpan period)
        {
            var version = ++_version;
            if (dueTime == Timeout.InfiniteTimeSpan)
                return true;
            clock.Schedule(dueTime, () =>
            {
                if (version != _version || life.IsOver)
                    return;
                if (period > TimeSpan.Zero)
                    Change(period, period);
                callback(state);
            });
            return true;
        }

        public void Dispose() => _version++;

        public ValueTask DisposeAsync()
        {
            Dispose();
            return ValueTask.CompletedTask;
        }
    }
}
