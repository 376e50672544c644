using OverlayNet.Dns;

namespace OverlayNet.Daemon.Machine;

/// <summary>The search domains of a container's resolv.conf, and the <c>ndots</c> options that go with them. Pure.</summary>
internal sealed record SearchList(IReadOnlyList<string> Domains, IReadOnlyList<string> Options)
{
    // musl ignores a longer line.
    private const int MaxLength = 254 - 7;

    /// <summary>The host's domains for which the line has no room.</summary>
    public IReadOnlyList<string> Omitted { get; init; } = [];

    /// <param name="networks">Names of the container's networks, in search order.</param>
    public static SearchList Of(IEnumerable<string> networks, string clusterDomain, HostSearch hostSearch)
    {
        var own = networks.Select(network => $"{network}.{clusterDomain}").ToList();
        var host = Outside(hostSearch, clusterDomain);
        // With ndots:0, as in Docker, 'web' is looked up as it is, before the search list.
        if (host.Count == 0)
            return new SearchList(Fitting(own), ["ndots:0"]);
        // musl then never uses the list, so it gets ndots:1: it reads the first value on the line, and other libraries the last. Where the
        // list comes before the name itself, its first domain keeps the cluster's names first.
        var domains = Fitting([$"{ClusterLabels.AllNetworks}.{clusterDomain}", .. own, .. host], keep: host);
        return new SearchList(domains, hostSearch.Ndots > 1 ? [$"ndots:{hostSearch.Ndots}"] : ["ndots:1", "ndots:0"])
        {
            Omitted = [.. host.Except(domains, StringComparer.OrdinalIgnoreCase)],
        };
    }

    /// <summary>
    /// For a runtime that joins the lists of all attachments in any order and appends the host's domains, without removing repetitions.
    /// Only the first attachment has the whole list.
    /// </summary>
    /// <param name="networks">The new attachment's network, and then the earlier ones.</param>
    public static SearchList ToBeJoined(IReadOnlyList<string> networks, string clusterDomain, HostSearch hostSearch)
    {
        var whole = Of(networks, clusterDomain, hostSearch);
        if (networks.Count == 1)
            return whole;
        var host = Outside(hostSearch, clusterDomain);
        var (all, own) = ($"{ClusterLabels.AllNetworks}.{clusterDomain}", $"{networks[0]}.{clusterDomain}");
        // With room for two more networks, which then get only the domain that stands for all of them.
        string[] joined =
            [.. Enumerable.Repeat(all, networks.Count + 2), .. networks.Select(name => $"{name}.{clusterDomain}"), .. host, .. host];
        return whole with { Domains = host.Count == 0 ? [own] : string.Join(' ', joined).Length <= MaxLength ? [all, own] : [all] };
    }

    private static List<string> Outside(HostSearch hostSearch, string clusterDomain) =>
        [.. hostSearch.Domains.Where(domain => !$".{domain}".EndsWith($".{clusterDomain}", StringComparison.OrdinalIgnoreCase))];

    /// <summary>Drops domains from the end until the line fits. Networks go first, because their names resolve without them.</summary>
    private static List<string> Fitting(List<string> domains, List<string>? keep = null)
    {
        domains = [.. domains.Distinct(StringComparer.OrdinalIgnoreCase)];
        while (domains.Count > 1 && string.Join(' ', domains).Length > MaxLength)
            domains.RemoveAt(domains.FindLastIndex(domain => keep?.Contains(domain) != true) is > 0 and var at ? at : domains.Count - 1);
        return domains;
    }
}
