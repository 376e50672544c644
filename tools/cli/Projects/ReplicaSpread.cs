using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Projects;

/// <summary>Decides how many containers each service has on each host. Containers stay where they are if they may. Pure.</summary>
internal static class ReplicaSpread
{
    /// <param name="usable">The nodes that can take containers.</param>
    /// <returns>By service, the number on each node that has any.</returns>
    /// <exception cref="CommandFailure">A service has too few hosts.</exception>
    public static Dictionary<string, Dictionary<string, int>> Of(IReadOnlyList<ProjectService> services, IReadOnlyList<string> usable,
        ILookup<string, Container> containers)
    {
        var spread = services.ToDictionary(service => service.Key, service => usable
            .Where(node => service.Placement.Nodes?.Contains(node) != false)
            .ToDictionary(node => node, node => Math.Min(Present(service, containers[service.Key], node), MaxPerNode(service))));
        // The services that have no choice come first, so that the others avoid their hosts.
        foreach (var service in services.OrderBy(service => spread[service.Key].Count > 1))
        {
            var counts = spread[service.Key];
            var wanted = service.Workload.IsGlobal ? Math.Max(counts.Count, 1) : service.Workload.Replicas ?? 1;
            if (wanted > (long)counts.Count * MaxPerNode(service))
                throw TooFewHosts(service, wanted, counts.Count);
            for (var missing = wanted - counts.Values.Sum(); missing != 0; missing -= Math.Sign(missing))
            {
                var emptiestFirst = counts.Keys.OrderBy(node => counts[node])
                    .ThenBy(node => spread.Values.Sum(all => all.GetValueOrDefault(node)))
                    .ThenBy(node => node, StringComparer.Ordinal);
                counts[missing > 0 ? emptiestFirst.First() : emptiestFirst.Last()] += Math.Sign(missing);
            }
        }
        return spread.ToDictionary(service => service.Key, service => service.Value.Where(node => node.Value > 0).ToDictionary());
    }

    private static int MaxPerNode(ProjectService service) =>
        service.Workload.IsGlobal || service.Config.IsOnePerHost ? 1 : service.Workload.MaxPerNode ?? int.MaxValue;

    /// <summary>An interrupted update leaves old containers beside the new ones that replace them.</summary>
    private static int Present(ProjectService service, IEnumerable<Container> all, string node)
    {
        var here = all.Where(container => container.Node == node).ToList();
        return service.StopsFirst(all) is not null ? here.Count
            : here.CountBy(container => (container.Hash, container.ImageId)).Select(version => version.Value).DefaultIfEmpty().Max();
    }

    private static CommandFailure TooFewHosts(ProjectService service, int wanted, int hosts) => hosts == 0
        ? new(ExitCodes.Failed, $"nothing was changed: service '{service.Key}' can run only on " +
            $"{string.Join(", ", service.Placement.Nodes ?? ["a node with Docker"])}, which is absent, drained or has no Docker",
            "check 'overlaynet node ls', and bring that node back or run 'overlaynet node activate NODE'")
        : new(ExitCodes.BadInput, $"{service.Workload.Place}: service '{service.Key}' needs {Text.Number(wanted)} replicas, but has " +
            $"{Text.Count(hosts, "host")} with room for {Text.Number(MaxPerNode(service))} each",
            "lower 'deploy.replicas'; a container_name, a port of the host and max_replicas_per_node limit the number on a host");
}
