using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Health;

/// <summary>Tells a dead host from a stopped daemon, among the nodes that send no heartbeats. Pure.</summary>
internal static class NodeDownPolicy
{
    public static List<(Node Node, string Reason)> Find(HealthInput input) =>
    [
        .. from node in input.SilentNodes
           where node.State != NodeState.Down && input.SinceHeartbeat(node.Id) >= HealthInput.WithdrawAfter
               && input.Snapshot.EndpointsOf(node).Where(one => one.Kind == EndpointKind.Container).DefaultIfEmpty()
                   .All(one => one?.State == EndpointState.Unreachable)
           select (node, "the node sends no heartbeat, and no other node can reach any of its endpoints"),
    ];
}
