using System.Diagnostics;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Telemetry;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Sync;

/// <summary>
/// Tells the managers that this node's daemon lives and which revision its kernel reflects: on a thread of its own, so
/// that a busy thread pool is not taken for a dead node; at once when the applied revision moved. Its own lateness is measured.
/// </summary>
public sealed partial class Heartbeat(
    RegistryClient client, TimeSpan interval, Func<HeartbeatRequest> compose, TimeProvider time, ILogger<Heartbeat> logger) : IDisposable
{
    private const string Name = "heartbeat";
    private static readonly TimeSpan CallTimeout = TimeSpan.FromSeconds(3);

    // Each heartbeat repeats all floating VIP reports. Without a gap, a series of changes would send and store them once for each change.
    private static readonly TimeSpan GapPerReport = TimeSpan.FromMilliseconds(0.25);
    private readonly LoopThread _thread = new(Name, ThreadPriority.Highest);
    private volatile string? _trouble;
    private volatile bool _skipsPause;
    private readonly TaskCompletionSource _firstAnswer = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private long _acknowledged;
    private int _reports;

    /// <summary>How late the thread woke up last, in milliseconds.</summary>
    public double LatenessMs { get; private set; }

    /// <summary>The latest it ever was, in milliseconds.</summary>
    public double WorstLatenessMs { get; private set; }

    /// <summary>A manager has answered. The next heartbeat waits for the listeners: hand over and return.</summary>
    public event Action<HeartbeatResponse>? Answered;

    /// <summary>Timestamp of the newest beat that a manager with a majority has answered, taken before it was sent; 0: none yet.</summary>
    public long Acknowledged => Volatile.Read(ref _acknowledged);

    /// <inheritdoc cref="RegistryClient.Pause"/>
    public TimeSpan Pause => client.Pause;

    /// <summary>How far this node's clock is ahead of the manager's that answered last, in milliseconds; null: none has.</summary>
    public double? ClockSkewMs { get; private set; }

    /// <inheritdoc cref="HeartbeatResponse.SeenAddress"/>
    public System.Net.IPAddress? SeenAddress { get; private set; }

    /// <summary>Completes when a manager has answered for the first time.</summary>
    public Task FirstAnswer => _firstAnswer.Task;

    /// <summary>Why the last beat was not heard; null: it was.</summary>
    public string? Trouble => _trouble;

    /// <summary>The managers answered the last heartbeat by saying that this node is not a member.</summary>
    public bool IsNodeRemoved => Rejection is not null;

    /// <summary>What they said; null: the node is a member, as far as is known.</summary>
    public ErrorBody? Rejection { get; private set; }

    public void Start()
    {
        _thread.Start(Run);
    }

    /// <summary>Beats now: something worth telling has happened.</summary>
    public void Wake() => _thread.Wake();

    /// <summary>Sends the next heartbeat after the usual interval, even if the manager has granted a pause.</summary>
    public void SkipPause() => _skipsPause = true;

    public void Dispose() => _thread.Stop();

    private void Run()
    {
        while (!_thread.IsStopping)
        {
            _skipsPause = false;
            // The next heartbeat is due all the same: managers take a node without heartbeats for dead.
            Supervisor.Guard(Name, "", () => BeatAsync().GetAwaiter().GetResult());
            var before = Stopwatch.GetTimestamp();
            var gap = GapPerReport * _reports < interval ? GapPerReport * _reports : interval;
            if (gap.TotalMilliseconds >= 1)
                Thread.Sleep(gap);
            var early = _thread.Wait(interval - gap);
            LatenessMs = early ? 0 : Math.Max(0, (Stopwatch.GetElapsedTime(before) - interval).TotalMilliseconds);
            if (!early)
                DaemonInstruments.HeartbeatLateness.Record(LatenessMs / 1000);
            WorstLatenessMs = Math.Max(WorstLatenessMs, LatenessMs);
            for (var left = client.Pause; !early && !_skipsPause && left > TimeSpan.Zero; left -= interval)
                early = _thread.Wait(left < interval ? left : interval);
        }
    }

    /// <summary>Sends one heartbeat.</summary>
    internal async Task BeatAsync()
    {
        try
        {
            using var timeout = new CancellationTokenSource(CallTimeout, time);
            var sent = time.GetTimestamp();
            var request = compose() with { CanPause = true, LatenessMs = LatenessMs, UnixMs = time.GetUtcNow().ToUnixTimeMilliseconds() };
            _reports = request.VipReports?.Count ?? 0;
            var answer = await client.HeartbeatAsync(request, timeout.Token);
            if (answer.Stale != true)
                Volatile.Write(ref _acknowledged, sent);
            // Half of the way there and back is the manager's moment.
            // A slow answer says too little about the clocks.
            if (time.GetUtcNow().ToUnixTimeMilliseconds() is var now && now - request.UnixMs < TimeSpan.MillisecondsPerSecond)
                ClockSkewMs = answer.UnixMs > 0 ? (request.UnixMs + now) / 2.0 - answer.UnixMs : null;
            SeenAddress = answer.SeenAddress;
            _firstAnswer.TrySetResult();
            Supervisor.Raise(Name, Answered, answer);
            if (_trouble is not null)
                Log.Restored(logger);
            (_trouble, Rejection) = (null, null);
        }
        catch (Exception e) when (e is RegistryException or HttpRequestException or IOException or OperationCanceledException)
        {
            DaemonInstruments.HeartbeatsLost.Add(1);
            // Once per change of reason: managers may be gone for hours.
            var reason = e.Reason();
            if (_trouble != reason)
                Log.Failed(logger, reason);
            (_trouble, Rejection) = (reason, e is RegistryException { Status: StatusCodes.Status410Gone } gone ? gone.Error : null);
        }
    }

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Warning, "heartbeat: no manager accepted this node's heartbeat: {Reason}")]
        public static partial void Failed(ILogger logger, string reason);

        [LoggerMessage(2, LogLevel.Information, "heartbeat: a manager is accepting this node's heartbeats again")]
        public static partial void Restored(ILogger logger);
    }
}
