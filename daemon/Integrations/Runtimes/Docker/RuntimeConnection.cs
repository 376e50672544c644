using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>Keeps a runtime's event stream open, and knows whether the runtime's API is reachable.</summary>
/// <param name="name">The runtime's name in logs.</param>
/// <param name="replay">How far back to ask for missed events at each connection; null: not at all.</param>
internal sealed partial class RuntimeConnection(string name, DockerApi api, TimeSpan? replay, TimeProvider time, ILogger logger)
{
    private static readonly Backoff Reconnect = new(TimeSpan.FromMilliseconds(100), TimeSpan.FromSeconds(5));
    private readonly ChangeSignal _retryNow = new();
    private TimeSpan _pause;
    private volatile bool _connected;
    private volatile string? _error;
    private long _lastEvent, _failedAt, _disconnectedAt = time.GetTimestamp();

    public DockerApi Api => api;

    public bool IsConnected => _connected;

    /// <summary>Why the socket exists but is not followed; null: it is followed, or has not been tried.</summary>
    public string? Error => api.Exists ? _error : null;

    /// <summary>Timestamp of the last attempt to connect that failed for another reason than a timeout; 0: none.</summary>
    public long FailedAt => Volatile.Read(ref _failedAt);

    public TimeSpan DisconnectedFor => _connected ? TimeSpan.Zero : time.GetElapsedTime(Volatile.Read(ref _disconnectedAt));

    /// <summary>For <c>status</c>.</summary>
    public string LastEvent =>
        $"last event {(Volatile.Read(ref _lastEvent) is not 0 and var at ? $"{time.GetElapsedTime(at).TotalSeconds:0} s ago" : "none yet")}";

    /// <summary>Cuts the pause before the next attempt to connect short.</summary>
    public void RetryNow() => _retryNow.Set();

    /// <param name="isNeeded">Whether to connect; a connection starts a socket-activated runtime service.</param>
    /// <param name="connected">Called at each connection, before the first event.</param>
    public Loop Watch(Func<bool> isNeeded, Action connected, Action<DockerEvent> handle) =>
        new($"{name} events", stop => ReadEventsAsync(isNeeded, connected, handle, stop)) { WakeOn = () => [_retryNow.Next] };

    private async Task<TimeSpan> ReadEventsAsync(Func<bool> isNeeded, Action connected, Action<DockerEvent> handle, CancellationToken stop)
    {
        try
        {
            if (api.Exists && isNeeded())
            {
                await foreach (var entry in api.EventsAsync(time.GetUtcNow() - replay, OnConnected, stop))
                {
                    _pause = TimeSpan.Zero;
                    Volatile.Write(ref _lastEvent, time.GetTimestamp());
                    handle(entry);
                }
                OnLost($"{api.Product} closed the event stream");
            }
        }
        catch (DockerException e)
        {
            if (!e.TimedOut)
                Volatile.Write(ref _failedAt, time.GetTimestamp());
            OnLost(e.Message);
        }
        return _pause = Reconnect.After(_pause);

        void OnConnected()
        {
            (_connected, _error) = (true, null);
            connected();
        }
    }

    private void OnLost(string reason)
    {
        if (_connected)
            Volatile.Write(ref _disconnectedAt, time.GetTimestamp());
        if (_connected || _error is null)
            Log.Lost(logger, name, api.Product, reason);
        (_connected, _error) = (false, reason);
    }

    private static partial class Log
    {
        [LoggerMessage(11, LogLevel.Warning, "{Runtime}: lost the connection to {Product}'s event stream: {Reason}")]
        public static partial void Lost(ILogger logger, string runtime, string product, string reason);
    }
}
