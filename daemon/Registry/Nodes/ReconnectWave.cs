namespace OverlayNet.Daemon.Registry;

/// <summary>
/// Detects that many nodes are returning after a long silence. When a manager restarts or fails, the TLS handshakes of thousands of nodes
/// take longer than the heartbeat timeout, and the nodes that still wait for theirs are not at fault. Safe for concurrent use.
/// </summary>
/// <param name="timeout">The heartbeat timeout.</param>
internal sealed class ReconnectWave(TimeProvider time, TimeSpan timeout)
{
    private const int MinNodes = 16;
    private readonly Queue<long> _returns = new();
    private readonly Lock _lock = new();

    public bool IsUnderWay
    {
        get
        {
            lock (_lock)
                return _returns.Count == MinNodes && time.GetElapsedTime(_returns.Peek()) < timeout / 3;
        }
    }

    /// <param name="silence">How long the node was silent before this heartbeat.</param>
    public void Heard(TimeSpan silence)
    {
        if (silence < timeout * 2 / 3)
            return;
        lock (_lock)
        {
            _returns.Enqueue(time.GetTimestamp());
            if (_returns.Count > MinNodes)
                _returns.Dequeue();
        }
    }
}
