using OverlayNet.Contracts;
using OverlayNet.Vip.Health;

namespace OverlayNet.Daemon.Registry;

/// <summary>Who checks an external backend, which has no node of its own, and what their words come to. Pure.</summary>
internal static class ExternalProbers
{
    /// <summary>With three, one node that cannot reach it is outvoted.</summary>
    public const int Count = 3;

    /// <summary>The same nodes as long as they are ready, and others for each backend, so that the work is spread.</summary>
    /// <remarks>
    /// Nodes on the service's network, if there are any: the server may admit only its clients. Each node makes this choice for itself,
    /// and earlier releases choose among all nodes.
    /// </remarks>
    public static IEnumerable<Node> Of(Snapshot snapshot, Backend server)
    {
        var ready = snapshot.DataNodes.Where(node => node.State == NodeState.Ready
            && (server.Address4 is not null || !node.LacksIPv6())).ToList();
        var isPublished = snapshot.Services.TryGetValue(server.ServiceId ?? "", out var service)
            && LocalNetworks.IsPublished(snapshot, service);
        var clients = ready.FindAll(node => isPublished || snapshot.NodeEndpoint(node.Id, server.Endpoint.NetworkId) is not null);
        var isUpgraded = NewCapabilities.OlderNode(snapshot, HealthSummary.Feature) is null;
        // All clients of a floating VIP depend on its holder's path, so its likely holders come first.
        var vips = snapshot.Vips.Values.Where(vip => isUpgraded && vip.ServiceIds().Contains(server.ServiceId)).ToList();
        return (clients.Count > 0 && isUpgraded ? clients : ready)
            .OrderByDescending(node => vips.Max(vip => (int?)vip.PriorityOf(node)))
            .ThenBy(node => CheckSchedule.First($"{server.Id}/{node.Id}", TimeSpan.FromDays(1)))
            .ThenBy(node => node.Id, StringComparer.Ordinal).Take(Count);
    }

    /// <summary>One standing in the place of an own node's.</summary>
    /// <param name="words">What each node that is heard and trusted found; null: nothing yet.</param>
    /// <returns>Null: too little is known.</returns>
    public static CheckStanding? Agree(IReadOnlyCollection<CheckStanding?> words)
    {
        var failing = words.OfType<CheckStanding>().Where(word => word.Passing == false).ToList();
        var passing = words.OfType<CheckStanding>().Where(word => word.Passing == true).ToList();
        if (failing.Count * 2 > words.Count)
            return failing[0] with
            {
                InARow = failing.Min(word => word.InARow),
                Reason = words.Count == 1 ? failing[0].Reason : $"{failing[0].Reason}, reported by {failing.Count} of {words.Count} nodes",
            };
        return passing.Count > 0 && passing.Count * 2 >= words.Count ? passing[0] : null;
    }
}
