namespace OverlayNet.Daemon.Registry;

/// <summary>Measures for how long the stored health summary has needed a change that nobody has written. Thread-safe.</summary>
internal sealed class SummaryLag(TimeProvider time)
{
    private const long None = long.MinValue;
    private static readonly TimeSpan MaxLag = TimeSpan.FromSeconds(10);

    private long _since = None;

    public bool IsTooLong => Volatile.Read(ref _since) is not None and var since && time.GetElapsedTime(since) > MaxLag;

    public void Begin() => Interlocked.CompareExchange(ref _since, time.GetTimestamp(), None);

    public void End() => Volatile.Write(ref _since, None);
}
