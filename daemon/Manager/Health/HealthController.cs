using System.Collections.Concurrent;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Health;

/// <summary>
/// Takes the nodes' health reports, runs the policies on them, and writes the result to the registry. The policies read state, not
/// events, so a manager that starts late reaches the same result as soon as the nodes have reported.
/// </summary>
internal sealed class HealthController(ClusterRegistry registry, HostProber hosts, EventLog? events, TimeProvider time,
    ILoggerFactory loggers) : IHealthViews, IAsyncDisposable
{
    private const string LoopName = "health decisions";
    private const int LargeCluster = 500, PausePerWork = 20;
    private static readonly TimeSpan Period = TimeSpan.FromMilliseconds(250), MaxPause = TimeSpan.FromSeconds(1),
        RetryDelay = TimeSpan.FromMilliseconds(200), QuietPeriod = TimeSpan.FromSeconds(1);

    // Guards the reports, and all that reads them.
    private readonly Lock _lock = new();
    private readonly ReportStore _reports = new(time);
    private readonly PeerConfirmations _confirmations = new(time);
    private readonly ExternalProberCache _externalProbers = new();
    private readonly HealthEvents _events = new(events, loggers);
    private readonly ConcurrentDictionary<string, ProbeTaskFeed> _feeds = new();
    private readonly LoopGroup _loops = new(time);
    private readonly ChangeSignal _wake = new();
    private volatile Dictionary<string, string> _held = [];

    // Rounds in a row after which nothing could become due within a quiet period, unless the registry changes or a node reports.
    private int _quietRounds;
    private Snapshot? _decidedOn;

    public void Start() => _loops.Start(new Loop(LoopName, TryUpdateAsync)
    {
        WakeOn = () => _quietRounds > 0 ? [_wake.Next, registry.Replica.NextChange] : [_wake.Next],
        FirstWait = Period,
        IsFixedRate = true,
    });

    /// <param name="isDirect">The node sent it to this manager; otherwise another manager has forwarded it.</param>
    /// <returns>The probes that the node should run now.</returns>
    public ProbeTasks Report(HealthReport report, bool isDirect = true)
    {
        lock (_lock)
            _reports.Add(report, isDirect);
        if (isDirect && report.MissingIpVersions is { } versions)
            Supervisor.Begin(LoopName, report.NodeId, () => StoreIpVersionsAsync(report.NodeId, versions));
        // Thousands of nodes send empty reports, which can wait for the next round.
        if (report.Standings.Count + report.Signs.Count > 0)
            _wake.Set();
        return FeedOf(report.NodeId).Current;
    }

    /// <summary>Waits until a node's probe tasks differ from version <paramref name="after"/>.</summary>
    public Task<ProbeTasks> TasksAsync(string nodeId, long after, TimeSpan timeout, CancellationToken cancellation) =>
        FeedOf(nodeId).AfterAsync(after, timeout, time, cancellation);

    public IReadOnlyList<ProberView> Probers(string endpointId)
    {
        var (snapshot, now) = (registry.Current, time.GetUtcNow());
        var owner = snapshot.FindBackend(endpointId)?.Endpoint.NodeId;
        lock (_lock)
        {
            return [.. _reports.ResultsFor(endpointId)
                .OrderByDescending(one => one.NodeId == owner).ThenBy(one => one.NodeId, StringComparer.Ordinal)
                .Select(one => HealthViews.Of(snapshot.Nodes.GetValueOrDefault(one.NodeId)?.Name ?? one.NodeId, one.Result, now))];
        }
    }

    public string? Held(string endpointId) => _held.GetValueOrDefault(endpointId);

    public DrainReport Drain(Endpoint endpoint)
    {
        var (snapshot, revision) = (registry.Current, registry.Health.RevisionOfEndpoint(endpoint.Id));
        var applied = registry.Heartbeats.NodeLags().ToDictionary(lag => lag.Name, lag => lag.AppliedRevision);
        lock (_lock)
            return DrainProgress.Of(ReadInput(snapshot), endpoint, revision, applied);
    }

    public ValueTask DisposeAsync() => _loops.DisposeAsync();

    /// <summary>One round of the loop.</summary>
    /// <returns>Whether it was a quiet one.</returns>
    internal async Task<bool> UpdateAsync()
    {
        var (suspects, changes) = Decide();
        foreach (var change in await registry.Health.ApplyAsync(changes, _loops.Stopping))
            _events.Changed(registry.Current, change);
        _events.UpdatePanics(registry.Current);
        await registry.Endpoints.RemoveLostAsync(_loops.Stopping);
        var input = ReadInput(registry.Current);
        // Without a quorum, the heartbeats that go to other managers are missing here.
        var unreachable = hosts.Update(registry.IsStale ? [] : NodeDownPolicy.HostsToProbe(input), _loops.Stopping);
        foreach (var (node, reason) in NodeDownPolicy.Find(input, suspects, unreachable))
            await registry.Heartbeats.MarkDownAsync(node.Id, HealthInput.WithdrawAfter, reason, _loops.Stopping);
        return suspects.Count == 0 && input.Snapshot.Nodes.Values
            .All(node => node.State == NodeState.Ready && input.Silence(node.Id) + QuietPeriod < HealthInput.ProbeAfter);
    }

    private async Task<TimeSpan> TryUpdateAsync(CancellationToken stop)
    {
        var (began, quietRounds, before) = (time.GetTimestamp(), _quietRounds, _decidedOn);
        (_quietRounds, _decidedOn) = (0, registry.Current);
        try
        {
            // A busy registry gets its rounds by the period, not one for each change.
            if (await UpdateAsync() && ReferenceEquals(before, _decidedOn))
                _quietRounds = Math.Min(quietRounds + 1, 2);
            // An overloaded manager gets heartbeats late, which makes those nodes' backends suspects and would overload it more.
            if (registry.Current.Nodes.Count > LargeCluster && time.GetElapsedTime(began) * PausePerWork is var pause)
                await Task.Delay(pause < MaxPause ? pause : MaxPause, time, stop);
        }
        catch (Exception e) when (e is RegistryException or RegistryStoreException
            || (e is OperationCanceledException && !stop.IsCancellationRequested))
        {
            _events.UpdateFailed(e);
            await Task.Delay(RetryDelay, time, stop);
        }
        // The first quiet round was begun without listening to the registry.
        return _quietRounds > 1 ? QuietPeriod : Period;
    }

    private (List<Suspect>, List<HealthChange>) Decide()
    {
        lock (_lock)
        {
            var input = ReadInput(registry.Current);
            // Results from before a node's silence must not readmit its backends when it returns. Nor may those that are no longer
            // renewed contradict the managers that still get the node's reports.
            foreach (var id in input.SilentNodes.Select(node => node.Id).Concat(_reports.NodeIds.Where(registry.Heartbeats.IsRelayed)))
                _reports.ForgetResults(id);
            var suspects = _confirmations.Update(input, SuspectPolicy.Find(input, _externalProbers.Of));
            var decisions = new List<BackendDecision>();
            foreach (var service in suspects.GroupBy(suspect => suspect.Backend.ServiceId ?? ""))
                Supervisor.Guard(LoopName, service.Key, () => decisions.AddRange(WithdrawalPolicy.Decide(input, [.. service])));
            PublishTasks(input.Snapshot);
            var held = HealthReasons.OfHeld(decisions);
            _events.UpdateHeld(input, _held, held);
            _held = held;
            return (suspects, [.. decisions.Where(decision => decision.Next != decision.Suspect.Status).Select(ToChange)]);
        }
    }

    private static HealthChange ToChange(BackendDecision decision) => new(decision.Suspect.Backend.Id, decision.Suspect.Backend.StoredState,
        HealthPhases.StateOf(decision.Next.Phase), decision.Next.Eighths, decision.Next.SinceUnixMs, HealthReasons.OfChange(decision),
        decision.IsEjected && !decision.Next.Serves);

    private HealthInput ReadInput(Snapshot snapshot) => new(snapshot, _reports, time.GetUtcNow(),
        registry.Heartbeats.SinceHeard, registry.Heartbeats.Silence, registry.Heartbeats.IsSilent);

    private void PublishTasks(Snapshot snapshot)
    {
        var tasks = _confirmations.TasksByNode();
        foreach (var nodeId in snapshot.Nodes.Keys.Where(id => tasks.Contains(id) || _feeds.ContainsKey(id)))
            FeedOf(nodeId).Publish([.. tasks[nodeId].OrderBy(task => task.EndpointId, StringComparer.Ordinal)]);
        foreach (var removed in _reports.NodeIds.Where(id => !snapshot.Nodes.ContainsKey(id)).ToList())
        {
            _reports.Remove(removed);
            _feeds.TryRemove(removed, out _);
        }
    }

    private ProbeTaskFeed FeedOf(string nodeId) => _feeds.GetOrAdd(nodeId, _ => new ProbeTaskFeed());

    private async Task StoreIpVersionsAsync(string nodeId, IReadOnlyDictionary<string, int> versions)
    {
        try
        {
            await registry.Health.SetMissingIpVersionsAsync(nodeId, versions, _loops.Stopping);
        }
        catch (Exception e) when (e is RegistryException or OperationCanceledException)
        {
            // The node reports them again for as long as they differ.
        }
    }
}
