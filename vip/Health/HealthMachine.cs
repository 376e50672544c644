namespace OverlayNet.Vip.Health;

/// <summary>The states of a backend that health checks set.</summary>
public enum HealthPhase
{
    Starting,
    Healthy,
    Recovering,
    Unhealthy,
    Unreachable,
}

/// <summary>A backend's phase, its start time, and the share of its weight that it has while recovering.</summary>
/// <param name="Eighths">2-7 while recovering, otherwise 0.</param>
public readonly record struct HealthStatus(HealthPhase Phase, long SinceUnixMs, int Eighths)
{
    /// <summary>Takes new connections.</summary>
    public bool Serves => Phase is HealthPhase.Healthy or HealthPhase.Recovering;
}

/// <summary>The minimum time between two changes of a backend, and the duration of its slow start.</summary>
public readonly record struct HealthTimes(long HoldMs, long RampMs);

/// <summary>
/// A backend's state machine. It leaves service by a decision to withdraw it, and returns by passing checks, at a quarter of its weight
/// at first. Two changes are at least the hold time apart, which damps flapping. Pure.
/// </summary>
public static class HealthMachine
{
    private const int First = 2, Full = 8;

    /// <param name="passing">It passes its own node's check or, while that node is silent, another node's.</param>
    /// <param name="nodeSilent">Its node sends no heartbeats, so it becomes unreachable rather than unhealthy.</param>
    /// <param name="certain">The listening process has ended: the hold time does not apply.</param>
    /// <param name="nowUnixMs">A clock that stepped back changes nothing.</param>
    public static HealthStatus Next(
        HealthStatus status, HealthDecision decision, bool passing, bool nodeSilent, bool certain, HealthTimes times, long nowUnixMs)
    {
        var elapsed = Math.Max(0, nowUnixMs - status.SinceUnixMs);
        switch (status.Phase)
        {
            case HealthPhase.Starting:
                return passing && !nodeSilent ? new HealthStatus(HealthPhase.Healthy, nowUnixMs, 0) : status;
            case HealthPhase.Healthy or HealthPhase.Recovering when decision == HealthDecision.Withdraw:
                return elapsed >= times.HoldMs || certain || nodeSilent
                    ? new HealthStatus(nodeSilent ? HealthPhase.Unreachable : HealthPhase.Unhealthy, nowUnixMs, 0)
                    : status;
            case HealthPhase.Recovering when passing:
                var eighths = Math.Max(status.Eighths, Ramp(elapsed, times.RampMs));
                // The start time stays that of the ramp, or the balancers would begin another slow start.
                return eighths >= Full
                    ? status with { Phase = HealthPhase.Healthy, Eighths = 0 }
                    : status with { Eighths = eighths };
            case HealthPhase.Unhealthy or HealthPhase.Unreachable when passing && !nodeSilent:
                return elapsed >= times.HoldMs
                    ? new HealthStatus(HealthPhase.Recovering, nowUnixMs, First)
                    : status;
            default:
                return status;
        }
    }

    /// <summary>Eighths of the weight during a slow start: two at first, rising to eight at the end of the window.</summary>
    public static int Ramp(long elapsedMs, long windowMs) => windowMs <= 0 || elapsedMs >= windowMs
        ? Full
        : First + (int)((Full - First) * Math.Max(0, elapsedMs) / windowMs);
}
