using OverlayNet.Contracts;
using OverlayNet.Vip.Health;

namespace OverlayNet.Daemon.Health;

/// <param name="ShrinkingSubset">What would lose too many backends at once with this one, "" for the service; null: nothing.</param>
internal sealed record BackendDecision(
    Suspect Suspect, HealthDecision Decision, bool IsEjected, string? ShrinkingSubset, HealthStatus Next);

/// <summary>Decides on the suspects of one service: by their votes, then by ejection, then by the shrink guard. Pure.</summary>
internal static class WithdrawalPolicy
{
    // Backends that failed within this time count as leaving together with those that fail now.
    private const int ShrinkWindowMs = 20_000;

    // The labels that clients select backends by.
    private static readonly string[] SubsetLabels = ["zone", "tag"];

    public static List<BackendDecision> Decide(HealthInput input, List<Suspect> suspects)
    {
        var service = input.Snapshot.Services.GetValueOrDefault(suspects[0].Backend.ServiceId ?? "");
        var failed = suspects.Where(one => one.Status.Serves && Vote(one, needsConfirmation: false) == HealthDecision.Withdraw)
            .Select(one => one.Backend.Id).ToHashSet();
        var ejected = EjectionPolicy.Select(input.Snapshot, service, suspects, failed);
        var shrinking = service is not null && failed.Count + ejected.Count > 0 ? Shrinking(input, service, [.. failed, .. ejected]) : null;
        return suspects.ConvertAll(suspect =>
        {
            var (isEjected, subset) = (ejected.Contains(suspect.Backend.Id), shrinking?.GetValueOrDefault(suspect.Backend.Id));
            // An ejection is confirmed already, and takes a tenth of the service at most.
            var decision = isEjected ? HealthDecision.Withdraw : Vote(suspect, needsConfirmation: false);
            if (decision == HealthDecision.Withdraw && subset is not null && !isEjected)
                decision = Confirm(suspect);
            var isPassing = suspect.IsNodeSilent ? suspect.Peers.Passing > 0 : suspect.Own?.Passing == true;
            var next = HealthMachine.Next(suspect.Status, decision, isPassing, suspect.IsNodeSilent,
                certain: suspect.Own?.Outcome == CheckOutcome.Gone && subset is null, TimesOf(suspect.Check, service), input.NowUnixMs);
            return new BackendDecision(suspect, decision, isEjected, subset, next);
        });
    }

    private static HealthDecision Vote(Suspect suspect, bool needsConfirmation) => suspect switch
    {
        { Silence.IsBrief: true } => HealthDecision.Wait,
        // Where no other node can probe, the node timeout decides.
        { Silence.HasTimedOut: true, Peers.Asked: 0 } when !needsConfirmation => HealthDecision.Withdraw,
        { IsOwnResultFinal: true } => suspect.Own?.Passing == false ? HealthDecision.Withdraw : HealthDecision.Keep,
        _ => QuorumPolicy.Decide(new Votes(
            suspect.Own?.Passing switch { true => Verdict.Passing, false => Verdict.Failing, _ => Verdict.Unknown },
            (ProbeOutcome)(suspect.Own?.Outcome ?? CheckOutcome.NoAnswer), suspect.IsOwnTrusted, suspect.Peers), needsConfirmation),
    };

    /// <summary>If no other node can confirm a failure, the check must fail once more. An application need not repeat its report.</summary>
    private static HealthDecision Confirm(Suspect suspect)
    {
        var decision = Vote(suspect, needsConfirmation: true);
        var needsRepeat = (suspect.Peers.Asked == 0 || suspect.IsOwnResultFinal) && !suspect.IsNodeSilent
            && suspect.Check.Kind != CheckKind.Ttl && (suspect.Own?.InARow ?? 0) <= suspect.Check.Failures;
        return decision == HealthDecision.Withdraw && needsRepeat ? HealthDecision.Wait : decision;
    }

    private static IReadOnlyDictionary<string, string> Shrinking(HealthInput input, Service service, HashSet<string> leaving)
    {
        var members = new List<GuardedMember>();
        foreach (var backend in input.Snapshot.BackendsOf(service).Own.All)
        {
            var hasJustFailed = backend.IsFailing && input.NowUnixMs - backend.StateSinceUnixMs < ShrinkWindowMs;
            if (hasJustFailed)
                leaving.Add(backend.Id);
            members.Add(new GuardedMember(backend.Id, hasJustFailed || backend.IsPassing,
                [.. SubsetLabels.Where(backend.Labels.ContainsKey).Select(label => $"{label}={backend.Labels[label]}")]));
        }
        return ShrinkGuard.Questioned(members, leaving, service.Health?.ShrinkPercent ?? 50);
    }

    private static HealthTimes TimesOf(HealthCheck check, Service? service) => new(
        check.HoldMs > 0 ? check.HoldMs : (check.Failures - 1L) * check.IntervalMs,
        service is { SlowStartSeconds: > 0 } ? service.SlowStartSeconds * 1000L : check.RampMs);
}
