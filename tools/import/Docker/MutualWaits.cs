namespace OverlayNet.Tools.Import.Docker;

/// <summary>
/// Finds services that have health checks and use each other as hosts, as the members of an etcd or MinIO cluster do. A service VIP leads
/// only to healthy containers, so behind service VIPs none of them would ever become healthy. Pure.
/// </summary>
internal static class MutualWaits
{
    /// <summary>The services that must not get a service VIP. Adds a note for each, and for each that only may have the problem.</summary>
    /// <param name="servesStarting">The services will send traffic to a starting container if they have no other.</param>
    public static HashSet<SourceService> Find(IReadOnlyList<SourceService> services, bool servesStarting, Imported into)
    {
        var checkedServices = services.Where(service => service is { HostUse.CheckedNames: not null, MemberOf.Count: 0 }).ToList();
        var byName = (from service in checkedServices
                      from name in NamesOf(service)
                      select (name, service)).ToLookup(one => one.name, one => one.service, StringComparer.OrdinalIgnoreCase);
        foreach (var service in services)
            into.Input.Budget.Repeat(service.Place, service.HostUse.Names.Sum(name => Math.Max(0L, byName[name].Count() - 1)));
        var uses = (from service in checkedServices
                    let inCheck = service.HostUse.CheckedNames!.ToHashSet(StringComparer.OrdinalIgnoreCase)
                    let members = ListedBeside(service)
                    from name in service.HostUse.Names
                    from peer in byName[name]
                    where !ReferenceEquals(peer, service)
                    select new Use(service, peer, inCheck.Contains(name)
                        || (members.Contains(name) && service.HostUse.Image is { } image && image == peer.HostUse.Image))).ToList();
        var certain = InCycles(uses.FindAll(use => use.IsWait));
        var possible = InCycles(uses.FindAll(use => !certain.Contains(use.From) && !certain.Contains(use.To)));
        foreach (var service in services.Where(certain.Contains))
            into.Note(service.Place,
                $"service '{service.Name}' gets no service VIP, because it and its peers need each other to be healthy",
                "its name resolves to its containers on every node, whatever their health, and its ports stay with Docker; to get a " +
                    $"service VIP all the same, give it the label {OverrideFile.ServiceLabel}={service.Name}");
        foreach (var service in services.Where(service => !servesStarting && possible.Contains(service)))
            into.Note(service.Place, $"service '{service.Name}' and another that has a health check use each other as hosts",
                "if its check needs the other, and the other's check needs it, remove one of the two checks: a service VIP leads only " +
                    "to healthy containers");
        foreach (var (job, server) in (from job in services
                                       from name in job.HostUse.JobNames
                                       from server in byName[name]
                                       where !certain.Contains(server) && !servesStarting
                                       select (job, server)).Distinct())
            into.Note(job.Place, $"service '{job.Name}' cannot reach '{server.Name}' until the health check of '{server.Name}' has passed",
                $"if that check needs the work of '{job.Name}', give '{server.Name}' a 'hostname' that differs from its name, and let " +
                    $"'{job.Name}' connect to that: a service VIP leads only to healthy containers");
        return certain;
    }

    /// <summary>The hosts that a setting lists together with the service itself. With the same image, they form a cluster.</summary>
    private static HashSet<string> ListedBeside(SourceService service)
    {
        var own = NamesOf(service).ToHashSet(StringComparer.OrdinalIgnoreCase);
        return service.HostUse.Lists.Where(own.Overlaps).SelectMany(hosts => hosts).ToHashSet(StringComparer.OrdinalIgnoreCase);
    }

    private static IEnumerable<string> NamesOf(SourceService service) =>
        service.Attachments.SelectMany(attachment => attachment.Aliases).Prepend(service.Name).Distinct();

    /// <summary>Drops the uses that begin or end a chain, until only cycles and what connects them remain.</summary>
    private static HashSet<SourceService> InCycles(List<Use> uses) =>
        [.. Trim(Trim(uses, use => use.From, use => use.To), use => use.To, use => use.From).Select(use => use.From)];

    /// <summary>Drops the uses that start where none ends, until there are no more (Kahn's algorithm).</summary>
    private static List<Use> Trim(List<Use> uses, Func<Use, SourceService> start, Func<Use, SourceService> end)
    {
        var (starting, ending) = (uses.ToLookup(start), uses.CountBy(end).ToDictionary());
        var loose = new Queue<SourceService>(starting.Select(group => group.Key).Where(service => !ending.ContainsKey(service)));
        while (loose.TryDequeue(out var service))
        {
            foreach (var next in starting[service].Select(end))
            {
                if (--ending[next] == 0)
                    loose.Enqueue(next);
            }
        }
        return uses.FindAll(use => ending.GetValueOrDefault(start(use)) > 0);
    }

    /// <param name="IsWait">The health check itself uses the other, or both are members of one cluster.</param>
    private sealed record Use(SourceService From, SourceService To, bool IsWait);
}
