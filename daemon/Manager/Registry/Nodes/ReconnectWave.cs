namespace OverlayNet.Daemon.Registry;

/// <summary>
/// Detects that many nodes are returning after a long silence. When a manager restarts or fails, the TLS handshakes of thousands of nodes
/// take longer than the heartbeat timeout, and the nodes that still wait for theirs are not at fault. Safe for concurrent use.
/// </summary>
/// <param name="minSilence">A heartbeat after a shorter silence is an ordinary one.</param>
/// <param name="window">The time within which enough nodes must have returned.</param>
/// <param name="maxDuration">Nodes that keep dropping out must not hide a dead one for good.</param>
internal sealed class ReconnectWave(TimeProvider time, TimeSpan minSilence, TimeSpan window, TimeSpan maxDuration)
{
    private const int MinNodes = 16;
    private readonly Queue<long> _returns = new();
    private readonly Lock _lock = new();
    private long _beganAt;

    public bool IsUnderWay
    {
        get
        {
            lock (_lock)
                return HaveEnoughReturned && time.GetElapsedTime(_beganAt) < maxDuration;
        }
    }

    private bool HaveEnoughReturned => _returns.Count == MinNodes && time.GetElapsedTime(_returns.Peek()) < window;

    /// <param name="silence">How long the node was silent before this heartbeat.</param>
    public void Heard(TimeSpan silence)
    {
        if (silence < minSilence)
            return;
        lock (_lock)
        {
            if (!HaveEnoughReturned)
                _beganAt = time.GetTimestamp();
            _returns.Enqueue(time.GetTimestamp());
            if (_returns.Count > MinNodes)
                _returns.Dequeue();
        }
    }
}
