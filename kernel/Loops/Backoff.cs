namespace OverlayNet.Kernel.Loops;

/// <summary>Pauses between attempts that double from <paramref name="Min"/> up to <paramref name="Max"/>.</summary>
public sealed record Backoff(TimeSpan Min, TimeSpan Max)
{
    /// <param name="last">Zero before the first pause.</param>
    public TimeSpan After(TimeSpan last) => TimeSpan.FromTicks(Math.Clamp(last.Ticks * 2, Min.Ticks, Max.Ticks));

    /// <param name="failures">Consecutive ones; 1 or fewer gives <see cref="Min"/>.</param>
    public TimeSpan AfterFailures(int failures) =>
        TimeSpan.FromTicks((long)Math.Clamp(Min.Ticks * Math.Pow(2, failures - 1), Min.Ticks, Max.Ticks));
}
