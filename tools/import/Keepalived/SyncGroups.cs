namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>A sync group's name is local to its host, so the groups of several hosts are one only if they share a virtual router.</summary>
internal static class SyncGroups
{
    /// <returns>For each router in a group: the group's name in the cluster, and its first member.</returns>
    public static Dictionary<VirtualRouter, (string Name, VirtualRouter Leader)> Of(List<VirtualRouter> routers, Imported into)
    {
        var (groups, names) = (new Dictionary<VirtualRouter, (string, VirtualRouter)>(), new ImportedNames("group", into));
        var members = (
            from router in routers
            from host in router.Hosts
            where host.Group is not null
            group router by (host.Node, host.Group)).ToDictionary(same => same.Key);
        names.Reserved.UnionWith(members.Keys.Select(key => key.Group!));
        foreach (var leader in routers.Where(router => router.Group is not null && !groups.ContainsKey(router)))
        {
            var (name, pending) = (names.Add(leader.First.Place, leader.Group!), new Queue<HostInstance>(leader.Hosts));
            while (pending.TryDequeue(out var host))
            {
                if (!members.Remove((host.Node, host.Group), out var found))
                    continue;
                if (host.Group != leader.Group)
                    into.Rename(host.Place, $"'{host.Group}'", name, $"it shares an instance with sync group '{leader.Group}'");
                foreach (var other in found.Where(router => groups.TryAdd(router, (name, leader))).SelectMany(router => router.Hosts))
                    pending.Enqueue(other);
            }
        }
        return groups;
    }
}
