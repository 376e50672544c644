namespace OverlayNet.Kernel.Loops;

/// <summary>
/// Periodic work runs at the multiples of its period on the monotonic clock. Waking up costs an idle daemon more than most of its loops'
/// steps, and this way they share one wake-up.
/// </summary>
internal static class Ticks
{
    // A timer may fire this much too early, and must not then fire again for the same tick.
    private static readonly TimeSpan Tolerance = TimeSpan.FromMilliseconds(10);

    /// <param name="after">A timestamp of <paramref name="time"/>.</param>
    /// <returns>The time until the first tick after that timestamp; zero if it has passed.</returns>
    public static TimeSpan UntilNext(TimeSpan period, long after, TimeProvider time)
    {
        var tick = (((time.GetElapsedTime(0, after) + Tolerance).Ticks / period.Ticks) + 1) * period.Ticks;
        return TimeSpan.FromTicks(Math.Max(0, tick - time.GetElapsedTime(0).Ticks));
    }
}
