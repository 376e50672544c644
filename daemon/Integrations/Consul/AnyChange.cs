namespace OverlayNet.Daemon.Consul;

internal static class AnyChange
{
    /// <summary>Waits for one of some changes or for a timeout, and leaves no continuation on the changes that did not happen.</summary>
    public static async Task WaitAsync(TimeSpan timeout, TimeProvider time, CancellationToken cancel, params Task[] changes)
    {
        using var round = CancellationTokenSource.CreateLinkedTokenSource(cancel);
        await Task.WhenAny([.. changes, Task.Delay(timeout, time, round.Token)]);
        await round.CancelAsync();
        cancel.ThrowIfCancellationRequested();
    }
}
