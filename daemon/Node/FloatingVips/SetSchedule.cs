using System.Collections.Concurrent;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>
/// Says which sets of floating VIPs a pass looks at. A round looks at all, and polls their tracks. Between rounds, only the sets with
/// news are looked at, so that one set's start or failover costs the same beside any number of others.
/// </summary>
/// <remarks>Only <see cref="Mark"/> and <see cref="MarkAll"/> may be used from other threads.</remarks>
internal sealed class SetSchedule(TimeProvider time)
{
    private static readonly TimeSpan MinPeriod = TimeSpan.FromMilliseconds(200), PeriodPerSet = TimeSpan.FromMilliseconds(0.25);
    private readonly ConcurrentQueue<string> _marked = new();
    private bool _isAllMarked;
    private long _roundAt;
    private TimeSpan _period;

    public TimeSpan UntilRound => TimeSpan.FromTicks(Math.Max(0, (_period - time.GetElapsedTime(_roundAt)).Ticks));

    public void Mark(string set) => _marked.Enqueue(set);

    public void MarkAll() => Volatile.Write(ref _isAllMarked, true);

    /// <summary>Begins a pass.</summary>
    /// <returns>The sets with news; null: it is a round.</returns>
    public HashSet<string>? Take()
    {
        HashSet<string> marked = [];
        while (_marked.TryDequeue(out var set))
            marked.Add(set);
        return Interlocked.Exchange(ref _isAllMarked, false) || UntilRound == TimeSpan.Zero ? null : marked;
    }

    /// <param name="sets">How many the node runs.</param>
    public void EndRound(int sets) =>
        (_roundAt, _period) = (time.GetTimestamp(), TimeSpan.FromTicks(Math.Max(MinPeriod.Ticks, PeriodPerSet.Ticks * sets)));
}
