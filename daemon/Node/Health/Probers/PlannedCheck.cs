using System.Net;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Health.Probers;

/// <summary>One check of one endpoint, with all that a prober needs.</summary>
/// <param name="Netns">Name of the network's own namespace on this node, where traffic to the endpoint begins; empty: the host's, for an
/// external backend on a node without containers in the network.</param>
/// <param name="Source">The node's own address there: what probes come from; null: whatever the host uses.</param>
/// <param name="TaskNetns">The endpoint's namespace when it is on this node, otherwise empty.</param>
/// <param name="Name">The service's name: HTTP's Host, when the check names none.</param>
/// <param name="Own">The endpoint is on this node; otherwise a manager asks for a second opinion.</param>
/// <param name="InUse">It takes traffic at present.</param>
/// <param name="Eager">Nothing is known of it yet, or somebody waits for the answer: checked soon, and each second at least.</param>
/// <param name="Reach">A refusal counts as alive.</param>
public sealed record PlannedCheck(
    string EndpointId, HealthCheck Check, IPAddress Address, int Port, string Netns, IPAddress? Source, string TaskNetns, string Name,
    bool Own, bool InUse, bool Eager, bool Reach)
{
    /// <summary>A further check of the same backend, which runs at the same time and must pass too.</summary>
    public PlannedCheck? Next { get; init; }

    /// <summary>Whether it passes only while something listens on its TCP port.</summary>
    public bool NeedsListener => this is { Reach: false, Check.Kind: CheckKind.Http or CheckKind.Https or CheckKind.Tcp or CheckKind.Grpc };
}
