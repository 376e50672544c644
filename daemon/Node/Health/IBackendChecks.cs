using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Health;

/// <summary>The checks of this node's backends, for code that gets results from elsewhere.</summary>
internal interface IBackendChecks
{
    /// <inheritdoc cref="HealthAgent.Reported"/>
    event Action<string, CheckWord>? Reported;

    /// <inheritdoc cref="HealthAgent.Say(string, CheckWord)"/>
    void Say(string reference, CheckWord word);

    /// <inheritdoc cref="HealthAgent.Relay"/>
    void Relay(string backendId, CheckOutcome outcome, string reason);

    /// <inheritdoc cref="HealthProber.Standing"/>
    CheckStanding? Standing(string backendId);
}
