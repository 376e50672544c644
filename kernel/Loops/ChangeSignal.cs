namespace OverlayNet.Kernel.Loops;

/// <summary>Tells any number of asynchronous readers that some state has changed. Safe from any thread.</summary>
public sealed class ChangeSignal
{
    private TaskCompletionSource _next = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Completes at the next <see cref="Set"/>. Read it before the state, so that no change is missed.</summary>
    public Task Next => Volatile.Read(ref _next).Task;

    public void Set() => Interlocked.Exchange(ref _next, new(TaskCreationOptions.RunContinuationsAsynchronously)).SetResult();

    /// <summary>Waits for one of some changes or for a timeout, and leaves no continuation on the changes that did not happen.</summary>
    /// <exception cref="OperationCanceledException">Cancelled; a timeout is no error.</exception>
    public static async Task WaitAnyAsync(Task[] changes, TimeSpan timeout, TimeProvider time, CancellationToken cancel)
    {
        if (changes.Length > 1)
        {
            using var round = CancellationTokenSource.CreateLinkedTokenSource(cancel);
            await Task.WhenAny([.. changes, Task.Delay(timeout, time, round.Token)]);
            await round.CancelAsync();
        }
        else
        {
            var wait = changes is [var only] ? only.WaitAsync(timeout, time, cancel) : Task.Delay(timeout, time, cancel);
            await wait.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
        cancel.ThrowIfCancellationRequested();
    }
}
