using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Vip.Health;

namespace OverlayNet.Daemon.Health;

/// <summary>A backend whose state may change in this round, with the evidence about it.</summary>
/// <param name="ConfiguredCheck">Null: it has none, and only the loss of its node matters.</param>
internal sealed record Suspect(Backend Backend, HealthCheck? ConfiguredCheck, HealthPhase Phase)
{
    public HealthCheck Check { get; } = ConfiguredCheck ?? HealthTargets.Reach(null);
    public HealthStatus Status => new(Phase, Backend.StateSinceUnixMs, Backend.RampEighths);

    /// <summary>The result from its own node, or the one that an external backend's probers agree on; null: no current one.</summary>
    public CheckStanding? Own { get; init; }
    public bool IsOwnTrusted { get; init; }

    /// <summary>Null: its node sends heartbeats.</summary>
    public NodeSilence? Silence { get; init; }

    /// <summary>Null: clients' connections to it do not fail.</summary>
    public Outlier? Outlier { get; init; }
    public PeerVotes Peers { get; init; }

    public bool IsNodeSilent => Silence is not null;
    public bool LastCheckFailed => Own is { } own && !RiseFall.IsSuccess((ProbeOutcome)own.Outcome);

    /// <summary>The check runs inside the container, or on several nodes already, so the result does not depend on one path.</summary>
    public bool IsOwnResultFinal => ConfiguredCheck is not null && !IsNodeSilent
        && (Backend.Origin == BackendOrigin.External || !HealthTargets.NeedsPort(Check.Kind));

    public bool NeedsPeers => Status.Serves && (IsNodeSilent || Outlier is not null || (LastCheckFailed && !IsOwnResultFinal));
}

/// <summary>What follows for a node's backends from its missing heartbeats.</summary>
/// <param name="LastUpdateUnixMs">The node cannot answer nodes that joined a network later, so their probes would prove nothing.</param>
/// <param name="IsBrief">It is too early to withdraw anything.</param>
/// <param name="HasTimedOut">The node timeout is over, and this manager gets the heartbeats of at least half of all nodes.</param>
internal sealed record NodeSilence(TimeSpan Duration, long LastUpdateUnixMs, bool IsBrief, bool HasTimedOut);

/// <summary>The stored states that health checks may change.</summary>
internal static class HealthPhases
{
    // In the order of HealthPhase.
    private static readonly EndpointState[] States =
        [EndpointState.Starting, EndpointState.Healthy, EndpointState.Recovering, EndpointState.Unhealthy, EndpointState.Unreachable];

    /// <returns>Null: an operator has set the state.</returns>
    public static HealthPhase? Of(EndpointState state) => Array.IndexOf(States, state) is >= 0 and var index ? (HealthPhase)index : null;

    public static EndpointState StateOf(HealthPhase phase) => States[(int)phase];
}
