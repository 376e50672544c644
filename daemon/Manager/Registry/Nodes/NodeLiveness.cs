using System.Collections.Concurrent;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>What a node's last heartbeat said about its progress.</summary>
/// <param name="Age">Time since that heartbeat.</param>
/// <param name="Direct">The node sends its heartbeats to this manager, not to another.</param>
/// <param name="Next">Completes when the node's next heartbeat is known.</param>
internal sealed record NodeProgress(Node Node, long AppliedRevision, TimeSpan Age, bool Direct, Task Next);

/// <summary>What heartbeats tell; kept in memory only.</summary>
/// <remarks>
/// Nobody is silent before this manager itself has listened for a whole period without a break: after its start, after
/// a stall of its own, and after it was without a majority (and so cut off from what others hear), every node has its whole time again.
/// </remarks>
public sealed class NodeLiveness(TimeProvider time, TimeSpan timeout)
{
    // While many nodes reconnect, the others get up to this many timeouts.
    private const int MaxTimeoutsInWave = 10;

    // A manager that accepts thousands of connections at once needs several seconds for the first heartbeat on any of them.
    private const int SmallCluster = 100;
    private static readonly TimeSpan ConnectTimePerNode = TimeSpan.FromMilliseconds(5);
    private readonly ConcurrentDictionary<string, LastHeartbeat> _heartbeats = new();
    private readonly ConcurrentDictionary<TimeSpan, ReconnectWave> _waves = new(concurrencyLevel: 1, capacity: 2);
    private readonly ConcurrentDictionary<string, TaskCompletionSource> _nextHeartbeats = new();
    private long _listeningSince = time.GetTimestamp();
    private long _lastLook = time.GetTimestamp();

    /// <param name="At">When it came, plus its <see cref="HeartbeatPause"/>. Counting silence from there extends every timeout.</param>
    /// <param name="Direct">Sent to this manager, not told by another.</param>
    /// <param name="SkewMs">How far the node's clock is ahead of this manager's; null: not known.</param>
    internal sealed record LastHeartbeat(long At, long AppliedRevision, double LatenessMs, string Trust, string Issuer, bool Direct = true,
        double? SkewMs = null, IReadOnlyList<string>? FailingNetworks = null, NodeObservations? Observations = null,
            bool IsRelayed = false);

    /// <summary>Who else says that they are a node.</summary>
    internal SessionClaims Claims { get; } = new(time);

    /// <summary>How often <see cref="Silent"/> has to be asked.</summary>
    public TimeSpan LookEvery => timeout / 30;

    private TimeSpan CurrentTimeout => AreManyReconnecting(timeout) ? timeout * MaxTimeoutsInWave : timeout;

    public void Heard(HeartbeatRequest heartbeat, TimeSpan pause = default)
    {
        CountReturn(Silence(heartbeat.NodeId));
        var at = time.GetTimestamp() + (long)(pause.TotalSeconds * time.TimestampFrequency);
        _heartbeats[heartbeat.NodeId] =
            new LastHeartbeat(at, heartbeat.AppliedRevision, heartbeat.LatenessMs, heartbeat.Trust, heartbeat.Issuer,
            SkewMs: heartbeat.UnixMs > 0 ? SkewOf(heartbeat) : null,
            FailingNetworks: heartbeat.FailingNetworks, Observations: heartbeat.Observations);
        WakeWaiters(heartbeat.NodeId);
    }

    /// <summary>A delayed heartbeat looks like a clock that is behind, so a small step back is believed only if it lasts.</summary>
    private double SkewOf(HeartbeatRequest heartbeat)
    {
        const int maxDelayMs = 10_000, stepMs = 100;
        var sample = heartbeat.UnixMs - time.GetUtcNow().ToUnixTimeMilliseconds();
        return _heartbeats.GetValueOrDefault(heartbeat.NodeId)?.SkewMs is { } before && before - sample < maxDelayMs
            ? Math.Max(sample, Math.Min(before, 0) - stepMs)
            : sample;
    }

    /// <summary>Takes what another manager has heard, unless something newer is known.</summary>
    public void HeardElsewhere(NodeBeat heartbeat, bool isRelayed = false)
    {
        var at = time.GetTimestamp() - (long)(heartbeat.AgeMs / 1000 * time.TimestampFrequency);
        var told = new LastHeartbeat(at, heartbeat.AppliedRevision, heartbeat.LatenessMs, heartbeat.Trust, heartbeat.Issuer, Direct: false,
            FailingNetworks: heartbeat.FailingNetworks, Observations: heartbeat.Observations, IsRelayed: isRelayed);
        CountReturn(Silence(heartbeat.NodeId) - Since(at));
        var applied = Last(heartbeat.NodeId)?.AppliedRevision;
        // Waiters ask the other managers again when they wake up, so an answer without progress must not wake them.
        if (_heartbeats.AddOrUpdate(heartbeat.NodeId, told, (_, known) => known.At >= at ? known : told).AppliedRevision != applied)
            WakeWaiters(heartbeat.NodeId);
    }

    /// <summary>What other managers have to know: the heartbeats that come here.</summary>
    public List<NodeBeat> Own()
    {
        var heartbeats = new List<NodeBeat>();
        foreach (var (id, heartbeat) in _heartbeats)
        {
            // Negative during a pause, which the other managers then observe too.
            var age = time.GetElapsedTime(heartbeat.At);
            if (heartbeat.Direct && age < timeout * 2)
                heartbeats.Add(new NodeBeat
                {
                    NodeId = id,
                    AgeMs = age.TotalMilliseconds,
                    AppliedRevision = heartbeat.AppliedRevision,
                    LatenessMs = heartbeat.LatenessMs,
                    Trust = heartbeat.Trust,
                    Issuer = heartbeat.Issuer,
                    FailingNetworks = heartbeat.FailingNetworks,
                    Observations = heartbeat.Observations,
                });
        }
        return heartbeats;
    }

    internal LastHeartbeat? Last(string nodeId) => _heartbeats.GetValueOrDefault(nodeId);

    /// <summary>A node that this manager has not heard since its own start counts as heard then, unless it is known to be down.</summary>
    internal NodeProgress Progress(Node node)
    {
        // Before the heartbeat is read, so that one arriving in between is not missed.
        var next = _nextHeartbeats.GetOrAdd(node.Id, _ => new(TaskCreationOptions.RunContinuationsAsynchronously)).Task;
        return Last(node.Id) is { } heartbeat
            ? new NodeProgress(node, heartbeat.AppliedRevision, Since(heartbeat.At), heartbeat.Direct, next)
            : new NodeProgress(node, 0, node.State == NodeState.Ready ? Silence(node.Id) : TimeSpan.MaxValue, Direct: false, next);
    }

    public TimeSpan? SinceHeard(string nodeId) => Last(nodeId) is { } heartbeat ? Since(heartbeat.At) : null;

    /// <summary>How long a node has been silent while this manager listened.</summary>
    public TimeSpan Silence(string nodeId) => Since(Math.Max(Last(nodeId)?.At ?? 0, Volatile.Read(ref _listeningSince)));

    /// <summary>Whether all nodes of a cluster could have connected since this manager listens, and then have used up a timeout.</summary>
    public bool HasListenedFor(TimeSpan period, int nodeCount) =>
        Since(Volatile.Read(ref _listeningSince)) >= period + (ConnectTimePerNode * Math.Max(0, nodeCount - SmallCluster));

    public void Forget(string nodeId)
    {
        _heartbeats.TryRemove(nodeId, out _);
        WakeWaiters(nodeId);
    }

    /// <summary>What comes from now on counts: this manager could not know before, for want of a majority.</summary>
    public void ListenAgain() => _listeningSince = _lastLook = time.GetTimestamp();

    /// <summary>Whether a node has been silent for so long, or for the whole time-out where that is shorter, since this manager
    /// listens.</summary>
    public bool IsSilent(string nodeId, int seconds) =>
        Silence(nodeId) >= (seconds < timeout.TotalSeconds ? TimeSpan.FromSeconds(seconds) : CurrentTimeout);

    /// <summary>The nodes whose time is over, with their silence.</summary>
    public List<(Node Node, TimeSpan Silence)> Silent(IEnumerable<Node> nodes)
    {
        var now = time.GetTimestamp();
        if (time.GetElapsedTime(_lastLook, now) > timeout / 5)
            _listeningSince = now;
        _lastLook = now;
        var silent = new List<(Node, TimeSpan)>();
        var limit = CurrentTimeout;
        foreach (var node in nodes)
        {
            var silence = Silence(node.Id);
            // A node that has just joined has its whole time for the first heartbeat.
            var isNew = Last(node.Id) is null
                && Math.Abs(time.GetUtcNow().ToUnixTimeMilliseconds() - node.RoleSinceUnixMs) < timeout.TotalMilliseconds;
            if (silence >= limit && !isNew)
                silent.Add((node, silence));
        }
        return silent;
    }

    /// <summary>Whether many nodes are returning that had nearly or fully used up a timeout. Counts from the first call with it.</summary>
    internal bool AreManyReconnecting(TimeSpan period) =>
        _waves.GetOrAdd(period, _ => new ReconnectWave(time, period * 2 / 3, timeout / 3, timeout * MaxTimeoutsInWave)).IsUnderWay;

    private TimeSpan Since(long timestamp) => TimeSpan.FromTicks(Math.Max(0, time.GetElapsedTime(timestamp).Ticks));

    private void CountReturn(TimeSpan silence)
    {
        foreach (var (_, wave) in _waves)
            wave.Heard(silence);
    }

    private void WakeWaiters(string nodeId)
    {
        if (_nextHeartbeats.TryRemove(nodeId, out var next))
            next.SetResult();
    }
}
