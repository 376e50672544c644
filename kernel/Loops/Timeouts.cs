namespace OverlayNet.Kernel.Loops;

public static class Timeouts
{
    /// <summary>A source that is cancelled with the token, or after the timeout.</summary>
    public static CancellationTokenSource WithTimeout(this CancellationToken cancel, TimeSpan timeout)
    {
        var source = CancellationTokenSource.CreateLinkedTokenSource(cancel);
        source.CancelAfter(timeout);
        return source;
    }
}
