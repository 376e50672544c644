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

    /// <summary>The same by a given clock, which also times <see cref="CancellationTokenSource.CancelAfter(TimeSpan)"/>.</summary>
    public static CancellationTokenSource WithTimeout(this CancellationToken cancel, TimeSpan timeout, TimeProvider time) =>
        new LinkedSource(timeout, time, cancel);

    private sealed class LinkedSource : CancellationTokenSource
    {
        private readonly CancellationTokenRegistration _link;

        public LinkedSource(TimeSpan timeout, TimeProvider time, CancellationToken cancel) : base(timeout, time) =>
            _link = cancel.UnsafeRegister(static source => ((CancellationTokenSource)source!).Cancel(), this);

        protected override void Dispose(bool disposing)
        {
            _link.Dispose();
            base.Dispose(disposing);
        }
    }
}
