using OverlayNet.Contracts;
using static OverlayNet.Daemon.Registry.Assessment;

namespace OverlayNet.Daemon.Registry;

/// <summary>The health of a node, and of its role as a manager. Pure.</summary>
internal static class NodeHealth
{
    private static readonly Assessment JustJoined = Unknown("it has joined, but has not sent a heartbeat yet");

    public static Assessment Of(Snapshot snapshot, Node node, LiveNodes live)
    {
        var isDrained = node.Availability == NodeAvailability.Drain;
        if (!live.Has(node))
        {
            return isDrained ? Idle("drained, and sends no heartbeats")
                : HasJustJoined(node) ? JustJoined
                : node.State == NodeState.Down ? Down("it sends no heartbeats, and other nodes cannot reach it", DoctorChecks.NodeSilent)
                : Unknown("it sends no heartbeats; its containers may still be serving", DoctorChecks.NodeSilent);
        }
        return live.ObservedBy(node) switch
        {
            { Starting: true } when snapshot.HealthOf(HealthEntry.Node, node.Id) is { State: HealthState.Degraded } before =>
                Unchanged(before),
            _ when live.PathFaults.BlamedOn(node.Id) is [_, ..] paths => OfPaths(snapshot, paths),
            { FailedParts: [_, ..] parts } =>
                Degraded($"its status has failed parts: {Limits.Shown(List(parts))}", DoctorChecks.NodeDegraded),
            _ => isDrained ? Idle("drained") : Ok("it sends heartbeats"),
        };
    }

    public static Assessment OfManager(Node node, LiveNodes live) =>
        !live.Has(node) ? HasJustJoined(node) ? JustJoined : Down("it sends no heartbeats", DoctorChecks.ManagerDown)
        : node.Store == ManagerStores.Closed ? Down("its cluster database is not working, so it does not vote", DoctorChecks.ManagerDown)
        : Ok("it serves the cluster database");

    private static Assessment OfPaths(Snapshot snapshot, List<(string Other, PathFault Fault)> paths)
    {
        var fault = paths.Max(path => path.Fault) switch
        {
            PathFault.Lossy => "loses many packets",
            PathFault.SmallPackets => "loses full-size packets",
            _ => "does not work",
        };
        return Degraded($"the overlay {fault} between it and {List(paths.Select(path => snapshot.Nodes[path.Other].Name))}",
            DoctorChecks.VxlanPath);
    }

    private static bool HasJustJoined(Node node) => node is { State: NodeState.Ready, Features: [] };
}
