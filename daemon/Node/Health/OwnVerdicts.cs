using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Health;

/// <summary>What one node's own checks say about a backend when no manager can decide. Pure.</summary>
internal static class OwnVerdicts
{
    /// <param name="passing">Null: the check has no verdict.</param>
    /// <returns>Null: the state stays. What an operator has decided always does.</returns>
    public static EndpointState? Next(EndpointState state, bool? passing) => (state, passing) switch
    {
        (EndpointState.Starting or EndpointState.Unhealthy or EndpointState.Unreachable, true) => EndpointState.Healthy,
        (EndpointState.Healthy or EndpointState.Recovering, false) => EndpointState.Unhealthy,
        _ => null,
    };

    /// <summary><see cref="Backend.State"/> by that rule, which includes what the container's runtime reports.</summary>
    public static EndpointState StateOf(Backend backend, bool? passing) =>
        Backend.Combine(Next(backend.StoredState, passing) ?? backend.StoredState, backend.Runtime);
}
