using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Decides which changes of the health summary are events. An object's way from new to ok is none. Not thread-safe.</summary>
internal sealed class SummaryEvents
{
    // The start time of each "unknown" that got no event. A manager that takes over lacks it, and records one event more.
    private readonly Dictionary<string, long> _starting = [];

    /// <returns>Null: the change is no event.</returns>
    public string? MessageOf(SummaryChange change)
    {
        var (id, before, after) = change;
        if (before?.Reason == Assessment.Pending.Reason)
            before = null;
        if (before?.State == after?.State)
            return null;
        var isNew = (_starting.Remove(id, out var since) && since == before?.SinceUnixMs) || before is null;
        if (after is { State: HealthState.Unknown, Check: null } && (isNew || before is { Idle: true }))
        {
            _starting[id] = after.SinceUnixMs;
            return null;
        }
        return after is null || (isNew && after.State == HealthState.Ok)
            ? null
            : $"{before?.State ?? HealthState.Unknown} to {after.State}".ToLowerInvariant() + $": {after.Reason}";
    }
}
