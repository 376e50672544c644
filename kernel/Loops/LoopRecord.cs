using System.Diagnostics.Metrics;

namespace OverlayNet.Kernel.Loops;

/// <summary>How a loop has fared since the process began.</summary>
/// <param name="Running">How many of that name run.</param>
/// <param name="Failures">Exceptions of the loop and of single items.</param>
/// <param name="LastError">What the last one was about and said; null: none yet.</param>
public sealed record LoopStatus(string Name, int Running, long Failures, string? LastError, DateTimeOffset? LastFailureAt);

/// <summary>One exception in the background.</summary>
/// <param name="Item">What was being done; empty: the loop itself failed.</param>
/// <param name="Repeated">The failure before it said the same, a moment ago.</param>
public sealed record LoopFailure(string Loop, string Item, Exception Exception, bool Repeated);

/// <summary>What is known of the loops of one name. Safe for concurrent use.</summary>
internal sealed class LoopRecord
{
    private static readonly Counter<long> Counter = new Meter("OverlayNet").CreateCounter<long>(
        "overlaynet.loop.failures", "{failure}", "Unexpected errors in the daemon's background loops; a loop continues after an error");
    private static readonly TimeSpan SaidAgain = TimeSpan.FromMinutes(1);
    private readonly Lock _gate = new();
    private readonly string _name;
    private int _running;
    private long _failures;
    private string? _lastError;
    private DateTimeOffset? _lastFailureAt, _saidAt;

    public LoopRecord(string name)
    {
        _name = name;
        // An increase from nothing is not seen by rate().
        Count(0);
    }

    public LoopStatus Status
    {
        get
        {
            lock (_gate)
                return new LoopStatus(_name, _running, _failures, _lastError, _lastFailureAt);
        }
    }

    public void Begun()
    {
        lock (_gate)
            _running++;
    }

    public void Ended()
    {
        lock (_gate)
            _running--;
    }

    public LoopFailure Fail(string item, Exception exception)
    {
        Count(1);
        var now = DateTimeOffset.UtcNow;
        var error = item.Length == 0 ? exception.Reason() : $"{item}: {exception.Reason()}";
        lock (_gate)
        {
            // A loop that fails at once, again and again, must not fill the log.
            var repeated = error == _lastError && now - _saidAt < SaidAgain;
            _failures++;
            (_lastError, _lastFailureAt, _saidAt) = (error, now, repeated ? _saidAt : now);
            return new LoopFailure(_name, item, exception, repeated);
        }
    }

    private void Count(long failures) => Counter.Add(failures, new KeyValuePair<string, object?>("loop", _name));
}
