using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Health;

/// <summary>All that the health policies read in one round.</summary>
/// <param name="SinceHeartbeat">By node id. Null: this manager has had none since its start.</param>
/// <param name="Silence">The same, but the time since this manager's start for a node without one.</param>
/// <param name="IsOverdue">By node id: this manager has waited for a heartbeat for the whole node timeout.</param>
internal sealed record HealthInput(Snapshot Snapshot, ReportStore Reports, DateTimeOffset Now,
    Func<string, TimeSpan?> SinceHeartbeat, Func<string, TimeSpan> Silence, Func<string, bool> IsOverdue)
{
    /// <summary>After this time without a heartbeat, other nodes probe a node's backends.</summary>
    public static readonly TimeSpan ProbeAfter = TimeSpan.FromSeconds(2.5);

    /// <summary>After this time their failed probes count, so that a dead host's backends are withdrawn within six seconds.</summary>
    public static readonly TimeSpan WithdrawAfter = TimeSpan.FromSeconds(4);

    private int? _liveNodeCount;

    public long NowUnixMs => Now.ToUnixTimeMilliseconds();

    public IReadOnlyList<Node> SilentNodes => field ??= [.. Snapshot.Nodes.Values.Where(IsSilent)];

    /// <summary>If this is less than half of the nodes, the fault is more likely this manager's.</summary>
    public int LiveNodeCount => _liveNodeCount ??= Snapshot.Nodes.Keys.Count(id => SinceHeartbeat(id) < ProbeAfter);

    public bool IsSilent(Node node) => node.State != NodeState.Ready || SinceHeartbeat(node.Id) >= ProbeAfter;

    /// <summary>
    /// A manager that has just started has no reports from the nodes that could probe yet, so it waits for the timeout itself. An
    /// unadmitted node's heartbeats are refused, so their absence proves nothing.
    /// </summary>
    public bool HasTimedOut(Node node) => node is { State: NodeState.Unmanaged or NodeState.Down, Unadmitted: false }
        && (SinceHeartbeat(node.Id) is not null || IsOverdue(node.Id));
}
