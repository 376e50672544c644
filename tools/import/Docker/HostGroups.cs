namespace OverlayNet.Tools.Import.Docker;

/// <summary>Finds the services that must run on one host, and those that must share it. Pure.</summary>
internal static class HostGroups
{
    public static List<List<Workload>> Of(IReadOnlyList<Workload> workloads)
    {
        var parents = workloads.ToDictionary(one => one, one => one);
        var byKey = workloads.ToLookup(one => one.Key);
        var tied = workloads.Where(one => one.HasStaticAddress).ToHashSet();
        foreach (var one in workloads)
        {
            foreach (var other in one.SharesWith.SelectMany(key => byKey[key]))
                Join(one, other);
        }
        var mounts = (from one in workloads where !one.Spreads from mount in one.Mounts select (User: one, Mount: mount)).ToList();
        tied.UnionWith(mounts.Where(use => use.Mount.IsWritable).Select(use => use.User));
        // Each user of a source is joined with one of its writers, and with one user of each folder above what it writes to.
        var bySource = mounts.Where(use => use.Mount.Source.Length > 0).ToLookup(use => use.Mount.Source);
        var writers = bySource.ToDictionary(same => same.Key, same => same.FirstOrDefault(use => use.Mount.IsWritable).User);
        var written = new HashSet<string>();
        foreach (var (user, mount) in bySource.SelectMany(same => same))
        {
            foreach (var source in WithParents(mount.Source).Where(writers.ContainsKey))
            {
                if (writers[source] is { } writer)
                    Join(user, writer);
                else if (mount.IsWritable)
                    (written.Add(source) ? bySource[source] : bySource[source].Take(1)).ToList().ForEach(use => Join(user, use.User));
            }
        }
        return [.. workloads.Where(tied.Contains).GroupBy(Root).Select(group => group.ToList())];

        Workload Root(Workload one)
        {
            while (parents[one] != one)
                one = parents[one] = parents[parents[one]];
            return one;
        }

        void Join(Workload one, Workload other)
        {
            tied.UnionWith([one, other]);
            parents[Root(one)] = Root(other);
        }
    }

    /// <summary>Without the root folder: a monitor that mounts it does not depend on any service's data.</summary>
    private static IEnumerable<string> WithParents(string source)
    {
        for (var end = source.Length; end > 0; end = source.LastIndexOf('/', end - 1))
            yield return source[..end];
    }
}
