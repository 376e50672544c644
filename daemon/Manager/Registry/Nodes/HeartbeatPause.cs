using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Spaces out the workers' heartbeats in a large cluster, so that the managers get about 1,000 a second. Pure.</summary>
internal static class HeartbeatPause
{
    private const int NodesWithoutPause = 1000, MaxMs = 4000;

    /// <returns>What is added to the node's interval. Managers get no pause, because duties pass on by their heartbeats.</returns>
    public static TimeSpan Of(Node node, HeartbeatRequest heartbeat, int nodeCount) => TimeSpan.FromMilliseconds(
        heartbeat.CanPause == true && node.Role == NodeRole.Worker ? Math.Clamp(nodeCount - NodesWithoutPause, 0, MaxMs) : 0);
}
