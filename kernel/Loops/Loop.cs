namespace OverlayNet.Kernel.Loops;

/// <summary>
/// Background work that repeats: a step, then a wait that ends after a period or at a wake-up. A step that throws is reported to the
/// <see cref="Supervisor"/>, and the loop starts again after a back-off. A <see cref="LoopGroup"/> runs and stops loops.
/// </summary>
/// <param name="name">The label <c>loop</c> of <c>overlaynet_loop_failures_total</c>.</param>
/// <param name="step">Returns the longest wait before the next step.</param>
public sealed class Loop(string name, Func<CancellationToken, Task<TimeSpan>> step)
{
    /// <summary>As a wait or a period: only <see cref="WakeOn"/> starts the next step.</summary>
    public static readonly TimeSpan UntilWoken = Timeout.InfiniteTimeSpan;

    public Loop(string name, Func<TimeSpan> step) : this(name, _ => Task.FromResult(step()))
    {
    }

    public Loop(string name, TimeSpan period, Func<CancellationToken, Task> step) : this(name, async stop =>
    {
        await step(stop);
        return period;
    })
    {
    }

    public Loop(string name, TimeSpan period, Action step) : this(name, period, AsAsync(step))
    {
    }

    /// <summary>Tasks that end the wait early. They are read before the step, so a change during a step causes another one.</summary>
    public Func<Task[]> WakeOn { get; init; } = () => [];

    /// <summary>The wait before the first step.</summary>
    public TimeSpan FirstWait { get; init; }

    /// <summary>A pause before the wait that no wake-up ends, which limits the rate of steps.</summary>
    public TimeSpan MinPause { get; init; }

    /// <summary>The wait is a period: the next step is due at its first <see cref="Ticks">tick</see> after the last one began.</summary>
    public bool IsFixedRate { get; init; }

    /// <summary>A loop at a fixed rate, whose first step comes after one period.</summary>
    public static Loop Every(string name, TimeSpan period, Func<CancellationToken, Task> step) =>
        new(name, period, step) { FirstWait = period, IsFixedRate = true };

    /// <inheritdoc cref="Every(string, TimeSpan, Func{CancellationToken, Task})"/>
    public static Loop Every(string name, TimeSpan period, Action step) => Every(name, period, AsAsync(step));

    /// <summary>For a body that reads a stream or a queue until it is stopped. Returning earlier is a failure.</summary>
    public static Loop Endless(string name, Func<CancellationToken, Task> body) => new(name, async Task<TimeSpan> (stop) =>
    {
        await body(stop);
        throw Supervisor.EndedByItself();
    });

    /// <returns>Completes when the loop has stopped; never fails.</returns>
    public Task RunAsync(TimeProvider time, CancellationToken stop)
    {
        // Read now: the loop starts on another thread, and must not miss a wake-up that follows this call.
        var wakeUps = WakeOn();
        return Supervisor.LoopAsync(name, async _ =>
        {
            for (var wait = FirstWait; ;)
            {
                await ChangeSignal.WaitAnyAsync(wakeUps, wait, time, stop);
                wakeUps = WakeOn();
                var started = time.GetTimestamp();
                wait = await step(stop);
                await Task.Delay(MinPause, time, stop);
                if (IsFixedRate && wait > TimeSpan.Zero)
                    wait = Ticks.UntilNext(wait, started, time);
            }
        }, stop, time);
    }

    private static Func<CancellationToken, Task> AsAsync(Action step) => _ =>
    {
        step();
        return Task.CompletedTask;
    };
}
