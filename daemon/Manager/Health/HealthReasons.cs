using OverlayNet.Vip.Health;

namespace OverlayNet.Daemon.Health;

/// <summary>Explains decisions to operators, in events, logs and <c>service backends</c>. Pure.</summary>
internal static class HealthReasons
{
    public static string OfChange(BackendDecision decision) => (decision.Next.Phase, decision.Suspect) switch
    {
        (HealthPhase.Unhealthy, var suspect) when decision.IsEjected => $"ejected: {Clients(suspect.Outlier!.Value)}, and "
            + (suspect.LastCheckFailed ? $"its health check fails: {suspect.Own!.Reason}" : $"{Failing(suspect)} cannot reach it"),
        (HealthPhase.Unhealthy, var suspect) => (suspect.Own?.Reason ?? "other nodes cannot reach the backend")
            + (suspect.Peers.Failing > 0 ? $", confirmed by {Failing(suspect)}" : ""),
        (HealthPhase.Unreachable, var suspect) =>
            $"no heartbeat from the backend's node for {suspect.Silence?.Duration.TotalSeconds:0.0} s, "
            + $"and {Failing(suspect)} cannot reach the backend",
        (HealthPhase.Recovering, _) => decision.Next.Eighths > 2
            ? $"slow start: the backend has {decision.Next.Eighths}/8 of its full weight"
            : "the backend passes its health check again",
        _ => "",
    };

    /// <summary>Why backends stay in use despite a suspected failure, by id.</summary>
    public static Dictionary<string, string> OfHeld(IEnumerable<BackendDecision> decisions) => decisions
        .Where(one => one.Suspect.Status.Serves && one.Decision != HealthDecision.Withdraw)
        .Select(one => (one.Suspect.Backend.Id, Reason: WhyHeld(one.Suspect, one.Decision, one.ShrinkingSubset)))
        .Where(held => held.Reason is not null).ToDictionary(held => held.Id, held => held.Reason!);

    private static string? WhyHeld(Suspect suspect, HealthDecision decision, string? subset) => (decision, suspect) switch
    {
        (_, { Outlier: { } outlier, Own: not { Passing: false } }) => $"{Clients(outlier)}, but " + (EjectionPolicy.IsConfirmed(suspect)
            ? "the service's eject limit is reached (--health-option eject)"
            : "no health check confirms the failure") + ", so the backend stays in use",
        (_, { Own: { Passing: false } own, IsOwnTrusted: false }) =>
            $"the health check from the backend's node fails ({own.Reason}), but is ignored because most checks from that node time out",
        (HealthDecision.OneSided, _) => "one-sided failure: the backend's node "
            + (suspect.IsNodeSilent ? "sends no heartbeat" : $"cannot reach the backend ({suspect.Own?.Reason})")
            + $", but {Reach(suspect)}",
        (HealthDecision.Wait, { Own.Passing: false }) when subset is not null =>
            $"too many backends of {(subset.Length == 0 ? "the service" : subset)} would be removed at once; "
            + "waiting for another node to confirm the failure",
        (HealthDecision.Keep, { IsNodeSilent: true, Peers.Passing: > 0 }) => $"the backend's node sends no heartbeat, but {Reach(suspect)}",
        _ => null,
    };

    private static string Failing(Suspect suspect) => $"{suspect.Peers.Failing} of {suspect.Peers.Asked} other nodes";

    private static string Reach(Suspect suspect) => $"{suspect.Peers.Passing} of {suspect.Peers.Asked} other nodes reach the backend";

    private static string Clients(Outlier outlier) =>
        $"{outlier.Troubled} of {outlier.Flows} client connections to the backend stalled or were reset";
}
