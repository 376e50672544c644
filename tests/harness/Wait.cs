using System.Diagnostics;

namespace OverlayNet.TestHarness;

/// <summary>Waiting for conditions instead of for time.</summary>
public static class Wait
{
    private static readonly TimeSpan MinPause = TimeSpan.FromMilliseconds(20), MaxPause = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(30);

    /// <summary>Polls until the condition holds.</summary>
    /// <returns>How long it took, to within the pause between two looks.</returns>
    /// <exception cref="TimeoutException">It did not hold in time; says what <paramref name="seen"/> gives then.</exception>
    public static TimeSpan Until(string what, Func<bool> condition, TimeSpan? timeout = null, Func<string>? seen = null)
    {
        var watch = Stopwatch.StartNew();
        while (true)
        {
            var asked = watch.Elapsed;
            if (condition())
                return watch.Elapsed;
            if (watch.Elapsed > (timeout ?? Timeout))
                throw new TimeoutException(
                    $"not within {(timeout ?? Timeout).TotalSeconds:0.#} s: {what}{(seen is null ? "" : $"\n{seen()}")}");
            // A condition that starts programs would keep a processor busy for the whole of a long wait.
            var pause = Math.Min(4 * (watch.Elapsed - asked).Ticks, watch.Elapsed.Ticks / 8);
            Thread.Sleep(TimeSpan.FromTicks(Math.Clamp(pause, MinPause.Ticks, MaxPause.Ticks)));
        }
    }
}
