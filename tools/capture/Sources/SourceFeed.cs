using OverlayNet.Contracts;
using OverlayNet.Tools.Capture.Files;

namespace OverlayNet.Tools.Capture.Sources;

/// <summary>A file, a stream, this node or another node. Each runs on a thread of its own.</summary>
internal interface ICaptureSource
{
    string Name { get; }

    /// <summary>It may have nothing to say for a long time, and then must not hold up the other sources.</summary>
    bool MayFallSilent { get; }

    /// <summary>Feeds packets in time order until its input ends, or until it has passed the capture's end.</summary>
    /// <exception cref="OperationCanceledException">The feed has been closed.</exception>
    /// <exception cref="Output.CommandFailure">Its input is invalid; the capture ends.</exception>
    void Run(SourceFeed feed, CaptureEnd end);
}

/// <summary>What sources report besides packets. It is called on the thread that takes the packets.</summary>
internal interface ICaptureListener
{
    void Described(CaptureInterface point);

    void Counted(CaptureCounts counts);

    /// <summary>A line for standard error.</summary>
    void Say(string line);

    /// <summary>See <see cref="CaptureNotice"/>.</summary>
    void Notice(Finding notice);
}

/// <summary>One source's queue in a <see cref="SourceMerge"/>. Its public methods are for the source's thread.</summary>
internal sealed class SourceFeed(SourceMerge merge, ICaptureSource source)
{
    // What an item costs besides its frame: mostly the decoded headers.
    private const int ItemBytes = 1024;

    // Fewer items are left to the merge's next poll: waking its thread for each packet would cost more than the packet.
    private const int BatchBytes = 256 * ItemBytes;

    private readonly object _gate = new();
    private Queue<Item> _incoming = [], _taken = [];
    private long _bytes, _incomingReachedNs = long.MinValue, _heardAt = merge.Time.GetTimestamp();
    private bool _isClosed;

    internal ICaptureSource Source => source;

    /// <summary>No packet from before this time will come after those that have been taken.</summary>
    internal long ReachedNs { get; private set; } = long.MinValue;

    internal bool HasEnded => ReachedNs == long.MaxValue && _taken.Count == 0;

    /// <summary>It has described its first points, or has failed.</summary>
    internal bool HasStarted => ReachedNs != long.MinValue;

    internal TimeSpan Silence => merge.Time.GetElapsedTime(Volatile.Read(ref _heardAt));

    /// <summary>It is not waited for. A source whose packets are waiting to be taken is not silent, but held up.</summary>
    internal bool IsSilent => source.MayFallSilent && !HasEnded && _taken.Count == 0 && Volatile.Read(ref _bytes) == 0
        && Silence > SourceMerge.MaxSilence;

    /// <summary>Waits while the queue is full.</summary>
    public void Add(in CapturedPacket captured) => Enqueue(new Item(captured, null), captured.Record.Data.Length, captured.TimeNs);

    public void Tell(Action<ICaptureListener> news) => Enqueue(new Item(default, news), 0, long.MinValue);

    /// <summary>Says that every packet from before this time has been added.</summary>
    public void Reach(long timeNs)
    {
        lock (_gate)
            Heard(timeNs);
    }

    /// <summary>The next packet, which stays in the queue. The news before it goes to the listener.</summary>
    internal bool TryPeek(ICaptureListener listener, out long timeNs)
    {
        for (var mayRefill = true; ;)
        {
            if (!_taken.TryPeek(out var item))
            {
                if (mayRefill && Refill())
                {
                    mayRefill = false;
                    continue;
                }
                timeNs = 0;
                return false;
            }
            if (item.News is null)
            {
                timeNs = item.Packet.TimeNs;
                return true;
            }
            _taken.Dequeue().News!(listener);
        }
    }

    internal CapturedPacket Take() => _taken.Dequeue().Packet;

    internal void Close()
    {
        lock (_gate)
        {
            _isClosed = true;
            Monitor.PulseAll(_gate);
        }
    }

    private void Heard(long timeNs)
    {
        if (_isClosed)
            throw new OperationCanceledException();
        _incomingReachedNs = Math.Max(_incomingReachedNs, timeNs);
        if (source.MayFallSilent)
            _heardAt = merge.Time.GetTimestamp();
    }

    private void Enqueue(in Item item, int frameBytes, long timeNs)
    {
        lock (_gate)
        {
            while (_bytes > merge.BytesOf(this) && !_isClosed)
            {
                merge.Wake();
                Monitor.Wait(_gate);
            }
            // The largest time means that the source has ended, whatever a file says.
            Heard(Math.Min(timeNs, long.MaxValue - 1));
            _incoming.Enqueue(item);
            if (_bytes < BatchBytes && _bytes + frameBytes + ItemBytes >= BatchBytes)
                merge.Wake();
            _bytes += frameBytes + ItemBytes;
        }
    }

    private bool Refill()
    {
        lock (_gate)
        {
            (_incoming, _taken, _bytes, ReachedNs) = (_taken, _incoming, 0, _incomingReachedNs);
            if (_taken.Count == 0)
                return false;
            // It may have been waiting for room all this time.
            _heardAt = merge.Time.GetTimestamp();
            Monitor.Pulse(_gate);
            return true;
        }
    }

    private readonly record struct Item(CapturedPacket Packet, Action<ICaptureListener>? News);
}
