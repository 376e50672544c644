using System.Numerics;

namespace OverlayNet.Dns.Forward;

/// <summary>Which of a server's recent queries were lost.</summary>
internal sealed class LossHistory(TimeProvider time)
{
    // Lossy: five of the last 16, of which one is among the last six. The newest result is the lowest bit.
    private const int MinLosses = 5;
    private const uint All = 0xFFFF, Recent = 0x3F, Newest = 0x1F;
    private static readonly TimeSpan Memory = TimeSpan.FromSeconds(30);

    private readonly Lock _lock = new();
    private uint _losses;
    private long _lostAt;

    public bool IsLossy => Current is var losses && BitOperations.PopCount(losses & All) >= MinLosses && (losses & Recent) != 0;

    /// <summary>Nothing has got through lately, so waiting long for the server is unlikely to help.</summary>
    public bool IsLosingAll => (Current & Newest) == Newest;

    public UpstreamQuery? LastLost { get; private set; }

    private uint Current
    {
        get
        {
            lock (_lock)
                return _losses != 0 && time.GetElapsedTime(_lostAt) >= Memory ? _losses = 0 : _losses;
        }
    }

    public void Answered()
    {
        lock (_lock)
            _losses <<= 1;
    }

    /// <param name="query">Losses of one name count once: the fault may be that name's.</param>
    public void Lost(UpstreamQuery query)
    {
        lock (_lock)
        {
            var losses = Current;
            if ((losses & 1) == 0 || !query.Name.AsSpan().SequenceEqual(LastLost!.Name))
                _losses = losses << 1 | 1;
            (_lostAt, LastLost) = (time.GetTimestamp(), query);
        }
    }

    public void Clear()
    {
        lock (_lock)
            _losses = 0;
    }
}
