using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Checks;

namespace OverlayNet.UnitTests.Tools.Diagnosis;

/// <summary>Names that mean two things, on plain data.</summary>
public sealed class NameChecksTests
{
    private static readonly Network App = new() { Id = "w1", Name = "app", Vni = 4096, GatewayMac = "02:00:00:00:00:01" };

    [Theory]
    [InlineData("old", "web")]
    [InlineData("old", "www")]
    [InlineData("web", "other")]
    public void An_endpoint_with_a_service_s_name_that_is_no_member_is_named(string name, string alias)
    {
        var found = Assert.Single(NameChecks.Clashes(Cluster(Container(name, null, alias)), [App])).Finding;
        Assert.Equal(("dns.name-clash", name, "error"), (found.Check, found.Object, found.Severity));
        Assert.Contains(name == "web" ? "'web'" : $"'{alias}'", found.Message, StringComparison.Ordinal);
        Assert.StartsWith($"overlaynet detach {name}, then attach it again with ", found.Remedy, StringComparison.Ordinal);
        Assert.Contains("--service web", found.Remedy, StringComparison.Ordinal);
    }

    [Fact]
    public void Members_other_networks_and_names_of_their_own_are_fine()
    {
        Assert.Empty(NameChecks.Clashes(
            Cluster(Container("web-1", "s1", "web"), Container("other", null, "shared"), Container("third", null, "shared")), [App]));
        Assert.Empty(NameChecks.Clashes(Cluster(Container("old", null, "web") with { NetworkId = "w2" }), [App]));
        Assert.Empty(NameChecks.Clashes(Cluster(Container("web", null) with { Kind = EndpointKind.Node }), [App]));
    }

    [Fact]
    public void A_container_of_docker_is_created_anew()
    {
        var endpoint = Container("old", null, "web") with
        {
            Labels = new Dictionary<string, string> { ["overlaynet.docker.container"] = "0123456789abcdef" }
        };
        Assert.Equal(
            "re-create the container with another name, or with the label overlaynet.service=web to make it a backend",
            Assert.Single(NameChecks.Clashes(Cluster(endpoint), [App])).Finding.Remedy);
    }

    [Fact]
    public void A_dotted_name_is_named_where_there_is_a_host_of_that_name_outside()
    {
        var cluster = Cluster(
            Container("db-example-com", null, "db.example.com") with
            {
                Labels = new Dictionary<string, string> { ["overlaynet.docker.container"] = "0123456789abcdef" }
            },
            Container("cache", null, "cache.example.com"), Container("my-db", null, "my_db"));
        var asked = new List<string>();
        List<string> Outside(string name)
        {
            lock (asked)
                asked.Add(name);
            return name == "db.example.com" ? ["192.0.2.80"] : [];
        }

        var found = Assert.Single(NameChecks.Hidden(cluster, [App], Outside)).Finding;
        Assert.Equal(("dns.hidden-name", "db-example-com", "warning"), (found.Check, found.Object, found.Severity));
        Assert.Contains("'db.example.com', so containers in network app reach this endpoint instead of the external host",
            found.Message, StringComparison.Ordinal);
        Assert.Equal("in external DNS, db.example.com is 192.0.2.80", found.Evidence);
        Assert.StartsWith("on node node1: docker rename 0123456789ab db;", found.Remedy, StringComparison.Ordinal);
        Assert.Equal(["cache.example.com", "db.example.com"], asked.Order());
        Assert.Empty(NameChecks.Hidden(cluster, [App with { Internal = true }], Outside));
    }

    private static Endpoint Container(string name, string? service, params string[] aliases) =>
        new()
        {
            Id = "e-" + name,
            Name = name,
            NodeId = "n1",
            NetworkId = "w1",
            ServiceId = service,
            Mac = "02:00:00:00:00:01",
            Aliases = aliases,
        };

    private static RegistrySnapshot Cluster(params Endpoint[] endpoints) => new()
    {
        ClusterId = "c",
        ClusterDomain = "overlay.internal",
        Nodes = [new Node { Id = "n1", Name = "node1", Dc = "dc1", Address = IPAddress.Parse("192.0.2.1") }],
        Networks = [App],
        Services = [new Service { Id = "s1", Name = "web", Aliases = ["www"], NetworkId = "w1" }],
        Endpoints = endpoints,
    };
}
