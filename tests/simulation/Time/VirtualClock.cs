namespace OverlayNet.Simulation.Time;

/// <summary>
/// Simulated time. It moves in ticks, and only when the thread pool has nothing left to do. Timers are rounded up to ticks.
/// </summary>
internal sealed class VirtualClock
{
    public static readonly TimeSpan Tick = TimeSpan.FromMilliseconds(500);

    // Certificates that are not valid yet by the real clock are checked as of their start, so only simulated time ends them.
    private static readonly DateTimeOffset Start = new(2200, 1, 1, 0, 0, 0, TimeSpan.Zero);
    private readonly Dictionary<long, List<Action>> _due = [];
    private long _tick, _readings;
    private TimeSpan _skipped;

    /// <summary>Since the start of the history.</summary>
    public TimeSpan Elapsed => Tick * _tick;

    public DateTimeOffset UtcNow => Start + _skipped + Elapsed;

    /// <summary>Called at each tick, before its timers.</summary>
    public event Action? Ticking;

    /// <summary>Each reading is a microsecond after the one before, so that events keep their order and spinning ends.</summary>
    public long ReadTimestamp() => (Elapsed + TimeSpan.FromHours(1)).Ticks + (++_readings * TimeSpan.TicksPerMicrosecond);

    /// <summary>Moves the date, as a long time does in which every host is off.</summary>
    public void Skip(TimeSpan time) => _skipped += time;

    public void Schedule(TimeSpan delay, Action action)
    {
        var tick = _tick + Math.Max(1, (long)Math.Ceiling(delay / Tick));
        if (!_due.TryGetValue(tick, out var actions))
            _due[tick] = actions = [];
        actions.Add(action);
    }

    /// <returns>Whether it ended because of the condition.</returns>
    public async Task<bool> RunAsync(TimeSpan time, Func<bool>? until = null)
    {
        for (var end = Elapsed + time; ;)
        {
            do
                await Task.Yield();
            while (ThreadPool.PendingWorkItemCount > 0);
            if (until?.Invoke() == true)
                return true;
            if (Elapsed >= end)
                return false;
            (_tick, _readings) = (_tick + 1, 0);
            Ticking?.Invoke();
            if (_due.Remove(_tick, out var actions))
                actions.ForEach(action => action());
        }
    }
}
