using System.Collections.Concurrent;

namespace OverlayNet.Kernel.Loops;

/// <summary>
/// Under this runs whatever nobody waits for: loops, threads, timers, callbacks and single pieces of work. No exception ends a loop or the
/// process: each is counted by the loop's name, told to <see cref="Failed"/>, and seen in <see cref="Loops"/>. A loop that ends without
/// being told to has failed, and begins again after a pause.
/// </summary>
public static class Supervisor
{
    private static readonly Backoff Restart = new(TimeSpan.FromMilliseconds(100), TimeSpan.FromSeconds(5));
    private static readonly TimeSpan Nap = TimeSpan.FromMilliseconds(20);
    private static readonly ConcurrentDictionary<string, LoopRecord> Records = new(StringComparer.Ordinal);

    /// <summary>Called for every failure, on the thread that it happened on: the place for a log.</summary>
    public static event Action<LoopFailure>? Failed;

    /// <summary>Every loop there has been in this process, by name.</summary>
    public static IReadOnlyList<LoopStatus> Loops =>
        [.. Records.Values.Select(record => record.Status).OrderBy(status => status.Name, StringComparer.Ordinal)];

    /// <summary>Runs the body of a <see cref="Loop"/> on the thread pool until it is told to stop.</summary>
    /// <returns>Completes when the loop has stopped; never fails.</returns>
    public static Task LoopAsync(string name, Func<CancellationToken, Task> body, CancellationToken stop, TimeProvider? time = null) =>
        RunAsync(name, "", body, isJob: false, time ?? TimeProvider.System, stop);

    /// <summary>The same for work that has an end: it is tried again until it comes to it.</summary>
    /// <param name="item">What it is about, for the log; may be empty.</param>
    public static Task JobAsync(string name, string item, Func<CancellationToken, Task> body, CancellationToken stop,
        TimeProvider? time = null) =>
            RunAsync(name, item, body, isJob: true, time ?? TimeProvider.System, stop);

    /// <summary>A thread for a loop, still to be started. It ends once <paramref name="stopping"/> says so and the body has
    /// returned.</summary>
    /// <param name="stopping">Whether the loop has been told to stop.</param>
    public static Thread Thread(string name, Action body, Func<bool> stopping, ThreadPriority priority = ThreadPriority.Normal) =>
        new(() => Run(name, body, stopping)) { IsBackground = true, Name = name, Priority = priority };

    /// <summary>A timer whose callback may fail.</summary>
    /// <param name="firstWait">Null: until the period's next <see cref="Ticks">tick</see>.</param>
    public static ITimer Timer(string name, Action callback, TimeSpan period, TimeProvider time, TimeSpan? firstWait = null) =>
        time.CreateTimer(_ => Guard(name, "", callback), null, firstWait ?? Ticks.UntilNext(period, time.GetTimestamp(), time), period);

    /// <summary>Begins a single piece of work that nobody waits for.</summary>
    public static void Begin(string name, string item, Func<Task> work) => _ = GuardAsync(name, item, work, CancellationToken.None);

    /// <summary>For a failure that its own loop has dealt with: it is counted and told like every other.</summary>
    public static void Report(string name, string item, Exception failure) => Tell(Of(name).Fail(item, failure));

    /// <summary>Handles one item of a loop: should it fail, the others are handled all the same.</summary>
    /// <param name="item">What it is about, for the log; may be empty.</param>
    /// <returns>False: it failed.</returns>
    public static bool Guard(string name, string item, Action work)
    {
        try
        {
            work();
            return true;
        }
        catch (Exception e)
        {
            Report(name, item, e);
            return false;
        }
    }

    /// <inheritdoc cref="Guard"/>
    /// <exception cref="OperationCanceledException">The loop is told to stop.</exception>
    public static async Task<bool> GuardAsync(string name, string item, Func<Task> work, CancellationToken stop)
    {
        try
        {
            await work();
            return true;
        }
        catch (Exception e) when (!stop.IsCancellationRequested)
        {
            Report(name, item, e);
            return false;
        }
    }

    /// <summary>Calls everybody who listens to an event: one that fails keeps it from nobody else.</summary>
    public static void Raise<T>(string name, Action<T>? listeners, T value)
    {
        foreach (var listener in Delegate.EnumerateInvocationList(listeners))
            Guard(name, "notifying a listener", () => listener(value));
    }

    private static async Task RunAsync(string name, string item, Func<CancellationToken, Task> body, bool isJob, TimeProvider time,
        CancellationToken stop)
    {
        // What the body does before it first waits must not hold up who starts it.
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        var record = Of(name);
        record.Begun();
        var pause = TimeSpan.Zero;
        while (!stop.IsCancellationRequested)
        {
            var begun = time.GetTimestamp();
            try
            {
                await body(stop);
                if (isJob || stop.IsCancellationRequested)
                    break;
                Tell(record.Fail(item, EndedByItself()));
            }
            catch (Exception) when (stop.IsCancellationRequested)
            {
                // What it used is being taken away.
                break;
            }
            catch (Exception e)
            {
                Tell(record.Fail(item, e));
            }
            pause = NextPause(pause, time.GetElapsedTime(begun));
            await Task.Delay(pause, time, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
        record.Ended();
    }

    private static void Run(string name, Action body, Func<bool> stopping)
    {
        var record = Of(name);
        record.Begun();
        var pause = TimeSpan.Zero;
        // At least once: a loop that is stopped before its thread has been scheduled may still have work to finish.
        do
        {
            var begun = TimeProvider.System.GetTimestamp();
            try
            {
                body();
                if (stopping())
                    break;
                Tell(record.Fail("", EndedByItself()));
            }
            catch (Exception) when (stopping())
            {
                break;
            }
            catch (Exception e)
            {
                Tell(record.Fail("", e));
            }
            pause = NextPause(pause, TimeProvider.System.GetElapsedTime(begun));
            // In short naps: whoever stops the loop waits for its thread.
            for (var slept = TimeSpan.Zero; slept < pause && !stopping(); slept += Nap)
                System.Threading.Thread.Sleep(Nap);
        }
        while (!stopping());
        record.Ended();
    }

    /// <summary>Twice as long each time, but for a loop that has run well meanwhile.</summary>
    private static TimeSpan NextPause(TimeSpan pause, TimeSpan ran) => ran > Restart.Max ? Restart.Min : Restart.After(pause);

    internal static InvalidOperationException EndedByItself() => new("the background task ended unexpectedly");

    private static LoopRecord Of(string name) => Records.GetOrAdd(name, static key => new LoopRecord(key));

    private static void Tell(LoopFailure failure)
    {
        try
        {
            Failed?.Invoke(failure);
        }
        catch (Exception e) when (e is IOException or ObjectDisposedException or AggregateException)
        {
            // A log that cannot be written must not end what it is about; the count stands.
        }
    }
}
