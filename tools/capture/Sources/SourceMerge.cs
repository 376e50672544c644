using System.Runtime.ExceptionServices;
using OverlayNet.Tools.Capture.Files;

namespace OverlayNet.Tools.Capture.Sources;

/// <summary>
/// Merges the packets of several sources by time while they arrive. A packet is taken once every other source has passed its time, has
/// ended, or has been silent for too long. The queues are bounded, so a source that is ahead waits.
/// </summary>
/// <param name="maxBytes">Of all queues together. As much again may have been taken and not yet processed.</param>
internal sealed class SourceMerge(ICaptureListener listener, TimeProvider time, long maxBytes) : IDisposable
{
    public static readonly TimeSpan MaxSilence = TimeSpan.FromSeconds(2);
    private readonly List<SourceFeed> _feeds = [];
    private readonly ManualResetEventSlim _woken = new(false, spinCount: 0);
    private long _takenNs = long.MinValue;

    // The source of the last packet. No other has a packet from before that time, so none has to be asked until then.
    private volatile SourceFeed? _leader;
    private long _leadsUntilNs;
    private volatile ExceptionDispatchInfo? _failure;

    public TimeProvider Time => time;

    public IReadOnlyList<SourceFeed> Feeds => _feeds;

    /// <summary>The files of a ring have their turns one after another, so the source whose turn it is gets more.</summary>
    public long BytesOf(SourceFeed feed) => maxBytes / (feed == _leader ? Math.Min(_feeds.Count, 2) : _feeds.Count);

    /// <summary>Packets that came after later ones of another source had been taken.</summary>
    public long Late { get; private set; }

    /// <summary>After <see cref="TryTake"/> has failed: every packet from before this time has been taken.</summary>
    public long ReachedNs { get; private set; } = long.MinValue;

    public bool HasEnded => _feeds.TrueForAll(feed => feed.HasEnded);

    /// <summary>Why a source has failed; null if none has.</summary>
    public ExceptionDispatchInfo? Failure => _failure;

    public SourceFeed Add(ICaptureSource source)
    {
        _leader = null;
        _feeds.Add(new SourceFeed(this, source));
        return _feeds[^1];
    }

    public void Start(ICaptureSource source, CaptureEnd end)
    {
        var feed = Add(source);
        new Thread(() => Run(feed, end)) { IsBackground = true, Name = $"capture of {source.Name}" }.Start();
    }

    /// <summary>Passes on what the sources have reported before their next packets.</summary>
    public void DeliverNews() => _feeds.ForEach(feed => feed.TryPeek(listener, out _));

    public bool TryTake(out CapturedPacket captured)
    {
        if (_leader is { } leader && leader.TryPeek(listener, out var nextNs) && nextNs < _leadsUntilNs && nextNs >= _takenNs)
        {
            (captured, _takenNs) = (leader.Take(), nextNs);
            return true;
        }
        SourceFeed? earliest = null;
        long earliestNs = long.MaxValue, secondNs = long.MaxValue, passedNs = long.MaxValue;
        foreach (var feed in _feeds)
        {
            if (!feed.TryPeek(listener, out var timeNs))
                (passedNs, secondNs) = (feed.IsSilent ? passedNs : Math.Min(passedNs, feed.ReachedNs), Math.Min(secondNs, feed.ReachedNs));
            else if (earliest is null || timeNs < earliestNs)
                (earliest, earliestNs, secondNs) = (feed, timeNs, Math.Min(secondNs, earliestNs));
            else
                secondNs = Math.Min(secondNs, timeNs);
        }
        if (earliest is null || earliestNs > passedNs)
        {
            // Without a source to wait for, nothing is known beyond the last packet.
            (captured, ReachedNs) = (default, passedNs == long.MaxValue ? _takenNs : passedNs);
            return false;
        }
        Late += earliestNs < _takenNs && earliest.Source.MayFallSilent && _feeds.Count > 1 ? 1 : 0;
        (_leader, _leadsUntilNs) = (earliest, secondNs);
        (captured, _takenNs) = (earliest.Take(), Math.Max(_takenNs, earliestNs));
        return true;
    }

    public void Wake() => _woken.Set();

    /// <summary>Returns early when a source has a batch ready or has ended.</summary>
    public void Wait(TimeSpan timeout)
    {
        _woken.Wait(timeout);
        _woken.Reset();
    }

    /// <summary>A source that is blocked in a read is left behind.</summary>
    public void Dispose() => _feeds.ForEach(feed => feed.Close());

    private void Run(SourceFeed feed, CaptureEnd end)
    {
        try
        {
            try
            {
                feed.Source.Run(feed, end);
            }
            catch (Exception e) when (e is not OperationCanceledException)
            {
                _failure ??= ExceptionDispatchInfo.Capture(e);
            }
            feed.Reach(long.MaxValue);
            Wake();
        }
        catch (OperationCanceledException)
        {
            // The capture has ended.
        }
    }
}
