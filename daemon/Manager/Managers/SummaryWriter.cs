using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Managers;

/// <summary>Keeps the health summary in the registry up to date. One manager does this at a time, and any can take over.</summary>
internal sealed class SummaryWriter(ClusterRegistry registry, string nodeId, TimeSpan heartbeatInterval, TimeProvider time)
{
    private const int MissedHeartbeats = 5;
    private static readonly TimeSpan Period = TimeSpan.FromMilliseconds(500);

    // A service also changes its state without changing itself, for example when a backend takes too long to start.
    private static readonly TimeSpan FullPeriod = TimeSpan.FromSeconds(5);
    private readonly TimeSpan _timeout = TimeoutOf(heartbeatInterval);
    private readonly SummaryEvents _events = new();
    private SummaryInput? _stored;
    private Snapshot? _last;
    private long _fullAt;

    public Loop Loop => Loop.Every("health summary", Period, TryUpdateAsync);

    /// <summary>How long a node's last heartbeat counts.</summary>
    public static TimeSpan TimeoutOf(TimeSpan interval) => TimeSpan.FromSeconds(Math.Max(1, interval.TotalSeconds) * MissedHeartbeats);

    private async Task TryUpdateAsync(CancellationToken stop)
    {
        try
        {
            await UpdateAsync(stop);
        }
        catch (RegistryException)
        {
            // The store has no majority or no space, or is being replaced. The next round finds the same differences.
        }
    }

    internal async Task UpdateAsync(CancellationToken cancel)
    {
        var (snapshot, earlier, lag) = (registry.Current, _stored, registry.SummaryLag);
        if (registry.IsStale || snapshot.Health != _last?.Health)
            lag.End();
        (_stored, _last) = (null, snapshot);
        if (registry.IsRolledBack || registry.Heartbeats.AreManyReconnecting(_timeout))
            lag.Begin();
        if (registry.IsStale || registry.IsRolledBack || registry.Heartbeats.Live(snapshot, _timeout) is not { } live)
            return;
        var input = new SummaryInput(snapshot, live);
        var isOnDuty = IsOnDuty(snapshot, live);
        if (isOnDuty && time.GetElapsedTime(_fullAt) >= FullPeriod)
            (earlier, _fullAt) = (null, time.GetTimestamp());
        // Every manager plans, so that each can tell its nodes when the one on duty does not write.
        if (SummaryPlan.Of(input, earlier, time.GetUtcNow().ToUnixTimeMilliseconds()) is [_, ..] changes)
        {
            lag.Begin();
            if (!isOnDuty)
                return;
            await registry.Health.StoreSummaryAsync(changes, _events, cancel);
        }
        lag.End();
        _stored = input;
    }

    private bool IsOnDuty(Snapshot snapshot, LiveNodes live) => snapshot.Managers
        .Where(node => live.Has(node) && node.Features.Contains(HealthSummary.Feature))
        .OrderBy(node => node.Store == ManagerStores.Closed).ThenBy(node => node, WitnessRules.DutyOrder).FirstOrDefault()?.Id == nodeId;
}
