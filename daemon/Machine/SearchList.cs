using OverlayNet.Dns;

namespace OverlayNet.Daemon.Machine;

/// <summary>The search domains of a container's resolv.conf, and the <c>ndots</c> options that go with them. Pure.</summary>
internal sealed record SearchList(IReadOnlyList<string> Domains, IReadOnlyList<string> Options)
{
    // musl ignores a longer line.
    private const int MaxLength = 254 - 7;

    /// <param name="networks">Names of the container's networks, in search order.</param>
    public static SearchList Of(IEnumerable<string> networks, string clusterDomain, HostSearch hostSearch)
    {
        var own = networks.Select(network => $"{network}.{clusterDomain}").ToList();
        var host = hostSearch.Domains.Where(domain => !$".{domain}".EndsWith($".{clusterDomain}", StringComparison.OrdinalIgnoreCase))
            .ToList();
        // With ndots:0, as in Docker, 'web' is looked up as it is, before the search list.
        if (host.Count == 0)
            return new SearchList(Fitting(own), ["ndots:0"]);
        // musl then never uses the list, so it gets ndots:1: it reads the first value on the line, and other libraries the last. Where the
        // list comes before the name itself, its first domain keeps the cluster's names first.
        return new SearchList(Fitting([$"{ClusterLabels.AllNetworks}.{clusterDomain}", .. own, .. host], keep: host),
            hostSearch.Ndots > 1 ? [$"ndots:{hostSearch.Ndots}"] : ["ndots:1", "ndots:0"]);
    }

    /// <summary>Drops domains from the end until the line fits. Networks go first, because their names resolve without them.</summary>
    private static List<string> Fitting(List<string> domains, List<string>? keep = null)
    {
        domains = [.. domains.Distinct(StringComparer.OrdinalIgnoreCase)];
        while (domains.Count > 1 && string.Join(' ', domains).Length > MaxLength)
            domains.RemoveAt(domains.FindLastIndex(domain => keep?.Contains(domain) != true) is > 0 and var at ? at : domains.Count - 1);
        return domains;
    }
}
