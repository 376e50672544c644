using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Managers;

/// <summary>What a manager really contributes to the store, whatever its recorded role says.</summary>
internal sealed record ManagerState(Node Node)
{
    /// <summary>It is a voting member of etcd, or has the SQLite store.</summary>
    public bool Votes { get; init; }

    /// <summary>Its member of the store answers, and knows a leader.</summary>
    public bool IsReachable { get; init; }

    /// <summary>Its daemon has opened the store, and answers requests from it.</summary>
    public bool IsServing { get; init; }

    /// <summary>Its daemon sends heartbeats, so it can be expected to join the store.</summary>
    public bool IsRunning { get; init; }
}

/// <summary>Managers may leave only if those that remain hold the registry, and have a quorum among themselves.</summary>
internal static class DepartureRule
{
    /// <returns>Null: they may leave. The code <see cref="ErrorCodes.ManagersNotReady"/> means that waiting should help.</returns>
    public static RegistryException? Refusal(IReadOnlyList<ManagerState> managers, IReadOnlyList<Node> leaving)
    {
        var names = string.Join(", ", leaving.Select(node => node.Name));
        var remaining = managers.ExceptBy(leaving.Select(node => node.Id), manager => manager.Node.Id).ToList();
        if (remaining.Count == 0)
            return Refuse.Conflict("last-manager", "node", names, "no manager would remain",
                "promote another node first: overlaynet node promote --wait NODE");
        if (CanServe(remaining))
            return null;
        var missing = string.Join(", ", remaining.Where(manager => manager is not { Votes: true, IsReachable: true, IsServing: true })
            .Select(manager => manager.Node.Name));
        var onceStarted = remaining.ConvertAll(
            manager => manager.IsRunning ? manager with { Votes = true, IsReachable = true, IsServing = true } : manager);
        return CanServe(onceStarted)
            ? Refuse.Conflict(ErrorCodes.ManagersNotReady, "node", names,
                $"the remaining managers have no quorum of their own until the cluster database runs on {missing}",
                "see the column TROUBLE of 'overlaynet node ls --managers', then try again")
            : Refuse.Conflict(ErrorCodes.NoQuorum, "node", names, $"the remaining managers would have no majority without {missing}",
                "bring the unreachable managers back first, or remove them; see 'overlaynet node ls --managers'");
    }

    /// <summary>An order in which every single departure is allowed, if that of all together is.</summary>
    /// <param name="selfId">The manager that carries the departures out, and so must leave last.</param>
    public static IEnumerable<Node> Order(IReadOnlyList<ManagerState> managers, IEnumerable<Node> leaving, string selfId) => leaving
        .OrderBy(node => node.Id == selfId)
        .ThenBy(node => managers.Any(manager => manager.Node.Id == node.Id && manager is { Votes: true, IsReachable: true }));

    private static bool CanServe(List<ManagerState> managers) =>
        managers.Count(manager => manager is { Votes: true, IsReachable: true }) * 2 > managers.Count(manager => manager.Votes)
        && managers.Exists(manager => manager is { Votes: true, IsReachable: true, IsServing: true });
}
