using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Agent;

/// <summary>Holds back a container's start until the other nodes of its network can send to it, so that its first packet is
/// answered.</summary>
internal sealed partial class RemoteReadiness(RegistryClient registry, SnapshotFollower follower, ManagerContact contact,
    TunnelReadiness tunnels, ILogger<RemoteReadiness> logger)
{
    // A manager gives up on slow nodes after 5 s. This bounds the wait for a manager that does not answer.
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(6);

    /// <summary>Never fails: a container that reaches only some nodes at first is better than one that does not start.</summary>
    /// <param name="revision">A revision that has the endpoint, and that this node has received.</param>
    public async Task WaitAsync(Endpoint endpoint, long revision)
    {
        var snapshot = follower.Current;
        if (contact.IsAway || !follower.Committed.Endpoints.ContainsKey(endpoint.Id)
            || !snapshot.Nodes.Keys.Any(id => id != endpoint.NodeId && snapshot.NodeEndpoint(id, endpoint.NetworkId) is not null))
            return;
        using var timeout = new CancellationTokenSource(Timeout);
        try
        {
            var report = await registry.GetAsync(
                NetworksApi.Propagation.For(endpoint.NetworkId).With(("revision", Names.Text(revision))), timeout.Token);
            if (report.Behind.Count > 0)
                Log.Behind(logger, endpoint.Name, string.Join(", ", report.Behind));
            if (await tunnels.WaitAsync(snapshot, endpoint, report.Behind) is [_, ..] silent)
                Log.NoTunnel(logger, endpoint.Name, string.Join(", ", silent));
        }
        catch (Exception e) when (e is RegistryException or OperationCanceledException or IOException)
        {
            // Includes a manager of an earlier release, which has no such route.
            Log.Unknown(logger, endpoint.Name, e is OperationCanceledException ? "no manager answered in time" : e.Reason());
        }
    }

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Warning,
            "endpoint {Name}: containers on {Nodes} cannot reach this endpoint yet, because those nodes have not " +
                "applied the new address; run 'overlaynet status' on those nodes")]
        public static partial void Behind(ILogger logger, string name, string nodes);

        [LoggerMessage(2, LogLevel.Information,
            "endpoint {Name}: starting without confirmation that other nodes can reach the endpoint: {Reason}")]
        public static partial void Unknown(ILogger logger, string name, string reason);

        [LoggerMessage(3, LogLevel.Warning,
            "endpoint {Name}: starting without a working WireGuard tunnel to {Nodes}; run 'overlaynet doctor'")]
        public static partial void NoTunnel(ILogger logger, string name, string nodes);
    }
}
