using OverlayNet.Contracts;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Commands;

/// <summary>The beginning of <c>status</c>: whether anything needs attention, and what. Pure.</summary>
internal static class StatusVerdict
{
    private const int MaxProblemsShown = 5;

    public static IEnumerable<string> Lines(StatusReport status)
    {
        var problems = Problems(status).ToList();
        yield return problems.Count switch
        {
            0 => "ok, nothing needs attention",
            1 => "1 problem needs attention",
            _ => $"{Text.Number(problems.Count)} problems need attention",
        };
        foreach (var problem in problems.Take(MaxProblemsShown))
            yield return $"- {Printable.Line(problem)}";
        if (problems.Count > MaxProblemsShown)
            yield return $"- and {Text.Number(problems.Count - MaxProblemsShown)} more in the tables below";
        if (problems.Count > 0 && status is not { Daemon: "running", NodeId: null })
            yield return "Run 'overlaynet doctor' for causes and remedies.";
    }

    /// <summary>Causes before their effects: this node, then the managers, then the cluster.</summary>
    private static IEnumerable<string> Problems(StatusReport status)
    {
        if (status.Daemon != "running")
            yield return $"the daemon is {status.Daemon}";
        else if (status.NodeId is null)
            yield return "this host has not joined a cluster";
        else if (!status.ManagersReachable)
            yield return "no manager is reachable, so changes are refused";
        else if (status.Health?.StaleReason is { } reason)
            yield return $"the cluster's health may be out of date, because {reason}";
        foreach (var part in status.Parts.Where(part => !part.Ok && status.Daemon == "running").OrderBy(part => !part.HasFailed()))
            yield return $"{part.Name} {(part.HasFailed() ? "has failed" : "is degraded")} on this node: {part.LastError ?? part.Detail}";
        // A current summary names the node that the broken paths share.
        if (status is { BrokenPaths: { } paths, Health: null or { Stale: true } })
            yield return $"the overlay does not work between this node and {string.Join(", ", paths.Select(path => path.Node).Distinct())}";

        var known = status.Health is { Stale: true } ? " (last known)" : "";
        foreach (var entry in (status.Health?.Entries ?? []).Where(entry => entry.State != HealthState.Ok))
        {
            var kind = entry.Kind == HealthEntry.Vip ? "floating VIP" : entry.Kind;
            var state = entry.State == HealthState.Unknown ? "in an unknown state" : Text.Word(entry.State);
            yield return $"{kind} {(entry.Network is null ? "" : $"{entry.Network}/")}{entry.Name} is {state}{known}: {entry.Reason}";
        }
    }
}
