namespace OverlayNet.Kernel.Loops;

/// <summary>
/// For a loop that cannot be a <see cref="Loop"/>, because it blocks in the kernel, enters namespaces or must not wait for the thread pool.
/// </summary>
public sealed class LoopThread(string name, ThreadPriority priority = ThreadPriority.Normal)
{
    private readonly object _gate = new();
    private bool _set;
    private Thread? _thread;
    private volatile bool _stopping;

    public bool IsStopping => _stopping;

    /// <param name="body">Runs until <see cref="IsStopping"/>, under the <see cref="Supervisor"/>.</param>
    public void Start(Action body) => (_thread = Supervisor.Thread(name, body, () => _stopping, priority)).Start();

    /// <returns>False: the body still runs after the timeout.</returns>
    public bool Stop(TimeSpan? timeout = null)
    {
        _stopping = true;
        Wake();
        return _thread?.Join(timeout ?? Timeout.InfiniteTimeSpan) ?? true;
    }

    /// <summary>Ends the current or the next wait. Safe from any thread, also before the start and after the stop.</summary>
    public void Wake()
    {
        lock (_gate)
        {
            _set = true;
            Monitor.Pulse(_gate);
        }
    }

    /// <summary>For the body: waits for a wake-up.</summary>
    /// <param name="timeout">At least 0, or <see cref="Timeout.InfiniteTimeSpan"/>.</param>
    /// <returns>False: the time is over.</returns>
    public bool Wait(TimeSpan timeout)
    {
        lock (_gate)
        {
            var waited = TimeProvider.System.GetTimestamp();
            while (!_set)
            {
                var left = timeout == Timeout.InfiniteTimeSpan ? timeout : timeout - TimeProvider.System.GetElapsedTime(waited);
                if (timeout != Timeout.InfiniteTimeSpan && left <= TimeSpan.Zero)
                    return false;
                // Rounded up: it counts whole milliseconds.
                Monitor.Wait(_gate, left == Timeout.InfiniteTimeSpan
                    ? Timeout.Infinite
                    : (int)Math.Min(int.MaxValue, Math.Ceiling(left.TotalMilliseconds)));
            }
            _set = false;
            return true;
        }
    }
}
