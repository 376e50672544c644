namespace OverlayNet.Vip.Health;

/// <summary>The results of the other nodes that were asked to probe a backend.</summary>
/// <param name="Overdue">The time for the missing results is over.</param>
public readonly record struct PeerVotes(int Asked, int Passing, int Failing, bool Overdue);

/// <summary>All probers' results for one backend.</summary>
/// <param name="Owner">The verdict of the backend's own node; Unknown if that node sends no heartbeats.</param>
/// <param name="OwnerOutcome">That node's last result.</param>
/// <param name="OwnerTrusted">False: most of that node's checks time out, or it sends no heartbeats.</param>
public readonly record struct Votes(Verdict Owner, ProbeOutcome OwnerOutcome, bool OwnerTrusted, PeerVotes Peers);

public enum HealthDecision
{
    /// <summary>No trusted prober finds the backend failing.</summary>
    Keep,

    /// <summary>Other nodes' results are still to come.</summary>
    Wait,

    /// <summary>Some nodes reach it and some do not: it stays in use, and operators are told.</summary>
    OneSided,
    Withdraw,
}

/// <summary>A refusal or a wrong answer proves a failure by itself. A timeout needs a majority of the probers. Pure.</summary>
public static class QuorumPolicy
{
    /// <param name="needsConfirmation">Too many backends would be withdrawn at once, so every failure needs that majority.</param>
    public static HealthDecision Decide(Votes votes, bool needsConfirmation)
    {
        var (owner, outcome, isTrusted, peers) = votes;
        // The verdict stays Failing until several checks have passed. If other nodes kept the backend in service during the timeouts,
        // the first of those passes is no reason to withdraw it.
        if (isTrusted && (owner != Verdict.Failing || RiseFall.IsSuccess(outcome)))
            return HealthDecision.Keep;
        if (isTrusted && outcome != ProbeOutcome.NoAnswer && !needsConfirmation)
            return HealthDecision.Withdraw;
        if (peers.Asked > peers.Passing + peers.Failing && !peers.Overdue)
            return HealthDecision.Wait;
        // A distrusted owner's failure does not count, but its success does.
        var (fails, passes) = (peers.Failing + (isTrusted ? 1 : 0), peers.Passing + (owner == Verdict.Passing ? 1 : 0));
        if (fails > passes)
            return HealthDecision.Withdraw;
        return fails > 0 || (owner == Verdict.Failing && passes > 0) ? HealthDecision.OneSided : HealthDecision.Keep;
    }
}
