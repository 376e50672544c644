using System.Globalization;
using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Other nodes, as the daemon's status has them: silent, behind, with another clock.</summary>
internal static class NodeChecks
{
    /// <summary>Five heartbeats.</summary>
    private const double SilentSeconds = 5;

    /// <summary>A drained node that misses one heartbeat is being switched off.</summary>
    private const double MissedSeconds = 1.5;

    /// <summary>Leases and certificates bear less than this; logs are hard to read above it.</summary>
    private const double SkewMilliseconds = 1000;

    public static IEnumerable<Diagnosed> Run(CheckupInput input)
    {
        if (input.Node.Status is not { } status)
            return [];
        var drained = input.Node.Snapshot.Nodes.Where(node => node.Availability == NodeAvailability.Drain).Select(node => node.Name)
            .ToHashSet();
        var found = Judge(status, drained).ToList();
        return found.Count == 0 || input.LaterStatus() is not { } later
            ? found
            : Judge(Since(status, later), drained).IntersectBy(found.Select(Name), Name);
    }

    /// <summary>How it is later, where only what a node lacked before counts as its lag: while much changes every node is a little
    /// behind.</summary>
    public static StatusReport Since(StatusReport before, StatusReport later)
    {
        var known = before.Nodes.ToDictionary(node => node.Name, node => node.AppliedRevision + node.Lag);
        return later with
        {
            Nodes = [.. later.Nodes.Select(
                node => node with { Lag = Math.Max(0, known.GetValueOrDefault(node.Name) - node.AppliedRevision) })]
        };
    }

    /// <param name="drained">Names of drained nodes: one that is switched off then was meant to be.</param>
    public static IEnumerable<Diagnosed> Judge(StatusReport status, IReadOnlySet<string> drained)
    {
        foreach (var node in status.Nodes.Where(node => node.Name != status.NodeName))
        {
            var silence = node.SecondsSinceHeartbeat;
            if (drained.Contains(node.Name) && (node.State != NodeState.Ready || silence is null or > MissedSeconds))
                continue;
            if (node.State != NodeState.Ready || silence > SilentSeconds)
            {
                yield return DoctorChecks.NodeSilent.Diagnose(node.Name,
                    $"no heartbeat from {node.Name}" +
                        $"{(silence is { } s ? string.Create(CultureInfo.InvariantCulture, $" for {s:0} s") : "")}: " +
                        "the node or its daemon is down, frozen or unreachable; its containers may still be serving traffic",
                    $"the node's last recorded state is {Output.Text.Word(node.State)}",
                    $"run 'overlaynet doctor' on {node.Name}; the command works even if the daemon is down")
                    .Concerning(Subjects.Node(node.Name));
            }
            if (node.Lag > 0 && silence is not null)
            {
                yield return DoctorChecks.NodeLag.Diagnose(node.Name,
                    string.Create(CultureInfo.InvariantCulture,
                        $"the node is {node.Lag} revisions behind the managers' cluster state, at revision {node.AppliedRevision}"), null,
                    $"run 'overlaynet status' on {node.Name} to see whether it reaches the managers and can apply changes")
                    .Concerning(Subjects.Node(node.Name));
            }
            if (node.ClockSkewMs is { } skew && Math.Abs(skew) > SkewMilliseconds)
                yield return Skewed(node.Name, skew);
        }
        if (status.ClockSkewMs is { } own && Math.Abs(own) > SkewMilliseconds)
            yield return Skewed(status.NodeName ?? "this node", own);
    }

    private static (string, string) Name(Diagnosed diagnosed) => (diagnosed.Finding.Check, diagnosed.Finding.Object);

    private static Diagnosed Skewed(string node, double milliseconds) =>
        DoctorChecks.ClockSkew.Diagnose(node, string.Create(CultureInfo.InvariantCulture,
            $"the node's clock is {Math.Abs(milliseconds) / 1000:0.0} s {(milliseconds > 0 ? "ahead of" : "behind")} the manager's"),
        null, $"start time synchronisation on {node} (chrony, systemd-timesyncd); certificates and event times need an accurate clock");
}
