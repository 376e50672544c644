using static OverlayNet.ClusterTests.Dns.OfficeCluster;

namespace OverlayNet.ClusterTests.Dns;

/// <summary>Every form of a cluster name that a container has used still resolves once the daemon has stopped.</summary>
public sealed class NamesWithoutDaemonTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(5)]
    public void Dotted_and_fully_qualified_names_resolve_although_the_hosts_domain_has_a_wildcard(int ndots)
    {
        using var office = new OfficeCluster(ndots);
        using var company = office.Serve(Company, question => question.Answer());
        using var backend = office.Cluster.Attach("web1", office.Node, "front", "web", "--alias", "shop.example.com");
        var wanted = new Dictionary<string, string>
        {
            ["web1.web"] = backend.Address!,
            ["shop.example.com"] = backend.Address!,
            ["web1.web.front.dc1.overlay.internal"] = backend.Address!,
            ["db.back"] = Db,
            ["db.back.overlay.internal"] = Db,
            ["web.front.dc1.overlay.internal"] = Web,
        };
        // One query for the name as it is, without the search list.
        Assert.Equal(wanted.Values, wanted.Keys.Select(name => office.Client.Exec("dig", "+short", "+noedns", name).Text));

        office.Node.Stop();

        Assert.All(["glibc", "musl"], library => Assert.Equal(wanted.Values, wanted.Keys.Select(name => office.Resolve(library, name))));
    }
}
