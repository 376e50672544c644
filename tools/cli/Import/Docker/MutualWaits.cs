namespace OverlayNet.Tools.Import.Docker;

/// <summary>
/// Finds services that have health checks and use each other as hosts, as the members of an etcd or MinIO cluster do. A service VIP leads
/// only to healthy containers, so behind service VIPs none of them would ever become healthy. Pure.
/// </summary>
internal static class MutualWaits
{
    /// <summary>The services that must not get a service VIP. Adds a note for each, and for each that only may have the problem.</summary>
    public static HashSet<SourceService> Find(IReadOnlyList<SourceService> services, Imported into)
    {
        var checkedServices = services.Where(service => service is { HostUse.CheckedNames: not null, MemberOf.Count: 0 }).ToList();
        var byName = (from service in checkedServices
                      from name in NamesOf(service)
                      select (name, service)).ToLookup(one => one.name, one => one.service, StringComparer.OrdinalIgnoreCase);
        var uses = (from service in checkedServices
                    from name in service.HostUse.Names
                    from peer in byName[name]
                    where !ReferenceEquals(peer, service)
                    select new Use(service, peer, service.HostUse.CheckedNames!.Contains(name, StringComparer.OrdinalIgnoreCase)
                        || IsFellowMember(service, peer, name))).ToList();
        var certain = InCycles(uses.FindAll(use => use.IsWait));
        var possible = InCycles(uses.FindAll(use => !certain.Contains(use.From) && !certain.Contains(use.To)));
        foreach (var service in services.Where(certain.Contains))
            into.Note(service.Place, $"service '{service.Name}' gets no service VIP, because it and its peers need each other to be healthy",
                "its name resolves to its containers on every node, whatever their health, and its ports stay with Docker; to get a " +
                    $"service VIP all the same, give it the label {OverrideFile.ServiceLabel}={service.Name}");
        foreach (var service in services.Where(possible.Contains))
            into.Note(service.Place, $"service '{service.Name}' and another that has a health check use each other as hosts",
                "if its check needs the other, and the other's check needs it, remove one of the two checks: a service VIP leads only " +
                    "to healthy containers");
        foreach (var (job, server) in (from job in services
                                       from name in job.HostUse.JobNames
                                       from server in byName[name]
                                       where !certain.Contains(server)
                                       select (job, server)).Distinct())
            into.Note(job.Place, $"service '{job.Name}' cannot reach '{server.Name}' until the health check of '{server.Name}' has passed",
                $"if that check needs the work of '{job.Name}', give '{server.Name}' a 'hostname' that differs from its name, and let " +
                    $"'{job.Name}' connect to that: a service VIP leads only to healthy containers");
        return certain;
    }

    /// <summary>Both run the same image, and one setting lists the peer beside the service itself.</summary>
    private static bool IsFellowMember(SourceService service, SourceService peer, string peerName) =>
        service.HostUse.Image is { } image && image == peer.HostUse.Image && service.HostUse.Lists.Any(hosts =>
            hosts.Contains(peerName, StringComparer.OrdinalIgnoreCase)
            && hosts.Intersect(NamesOf(service), StringComparer.OrdinalIgnoreCase).Any());

    private static IEnumerable<string> NamesOf(SourceService service) =>
        service.Attachments.SelectMany(attachment => attachment.Aliases).Prepend(service.Name).Distinct();

    /// <summary>Drops the uses that begin or end a chain, until only cycles and what connects them remain.</summary>
    private static HashSet<SourceService> InCycles(List<Use> uses)
    {
        while (true)
        {
            var (users, used) = (uses.Select(use => use.From).ToHashSet(), uses.Select(use => use.To).ToHashSet());
            if (uses.RemoveAll(use => !used.Contains(use.From) || !users.Contains(use.To)) == 0)
                return users;
        }
    }

    /// <param name="IsWait">The health check itself uses the other, or both are members of one cluster.</param>
    private sealed record Use(SourceService From, SourceService To, bool IsWait);
}
