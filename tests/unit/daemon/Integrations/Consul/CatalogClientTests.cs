using System.Net;
using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Consul;
using OverlayNet.Daemon.Registry;
using OverlayNet.Dns;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;
using AddressRecord = OverlayNet.Dns.AddressRecord;

namespace OverlayNet.UnitTests.Daemon.Consul;

/// <summary>What hosts, containers and tokens see of a container that serves 'web' on the networks 'back' (internal) and 'front'.</summary>
public sealed class CatalogClientTests
{
    private const string Back = "10.1.0.20", Front = "10.2.0.20";

    private static readonly Network[] Networks =
    [
        Network("back", "back", 1) with { Subnet4 = IPNetwork.Parse("10.1.0.0/24"), Subnet6 = null, Internal = true },
        Network("front", "front", 2) with { Subnet4 = IPNetwork.Parse("10.2.0.0/24"), Subnet6 = null },
        Network("other", "other", 3) with { Subnet4 = IPNetwork.Parse("10.3.0.0/24"), Subnet6 = null },
    ];

    private static readonly Service[] Services =
        [Service() with { Id = "web-back", NetworkId = "back" }, Service() with { Id = "web-front", NetworkId = "front" }];

    private static readonly Endpoint[] Endpoints = [On("back", Back, "web1", "web-back"), On("front", Front, "web1", "web-front")];

    private static readonly Registration HostService =
        new() { Id = Registration.IdOf(NodeA, "db"), NodeId = NodeA, ServiceId = "db", Name = "db" };

    private readonly Snapshot _cluster = With(Endpoints, Networks, Services).WithRegistrations(NodeA, [HostService]);

    [Theory]
    [InlineData(null, Front)]
    [InlineData("back", Back)]
    [InlineData("back front", Back)]
    [InlineData("front back", Front)]
    [InlineData("other", "")]
    public void The_API_and_DNS_list_a_container_once_at_an_address_that_the_client_reaches(string? networks, string expected)
    {
        var names = networks?.Split(' ');

        var records = new ConsulDns(_cluster).Answer(new(["web", "service"], RrType.A, names)).Records;

        Assert.Equal(expected, Addresses(new(_cluster) { Client = new(NodeA) { Networks = names } }));
        Assert.Equal(expected, string.Join(' ', records.Cast<AddressRecord>().Select(record => record.Address)));
    }

    [Fact]
    public void A_host_gets_an_internal_network_only_if_it_asks_for_it_or_reaches_it()
    {
        var cluster = With(Endpoints[..1], Networks, Services);
        var node = cluster.Nodes[NodeA] with { Features = [HostAccess.Feature], HostNetworks = ["back"] };

        Assert.Equal("", Addresses(new(cluster) { Client = new(NodeA) }));
        Assert.Equal(Back, Addresses(new(cluster, network: "back") { Client = new(NodeA) }));
        Assert.Equal(Back, Addresses(new(Snapshot.From(cluster.ToContract() with { Nodes = [node] })) { Client = new(NodeA) }));
    }

    [Fact]
    public void A_registration_stands_for_its_container_on_all_networks()
    {
        var registered = HostService with { ServiceId = "w", Name = "web", Address = Front, EndpointId = Endpoints[1].Id };
        var cluster = _cluster.WithRegistrations(NodeA, [registered]);

        Assert.Equal(Front, Addresses(new(cluster) { Client = new(NodeA) { Networks = ["back", "front"] } }));
        Assert.Equal(Back, Addresses(new(cluster) { Client = new(NodeA) { Networks = ["back"] } }));
    }

    [Fact]
    public void A_token_for_one_network_shows_nothing_else_by_any_query()
    {
        var client = new CatalogClient(NodeA) { Allowed = ["other"] };
        var catalog = new ConsulCatalog(_cluster) { Client = client };

        Assert.Equal(["consul"], catalog.Services().Keys);
        Assert.Empty(catalog.ServicesOn(_cluster.Nodes[NodeA]));
        Assert.All(catalog.ChecksIn("any"), check => Assert.Equal("", check.ServiceID));
        Assert.Equal("", Addresses(new(_cluster, network: "front") { Client = client }));
        Assert.Equal(Front, Addresses(new(_cluster) { Client = client with { Allowed = ["front"] } }));
    }

    [Fact]
    public void A_caller_is_known_by_its_address_and_an_unknown_one_has_only_the_network_that_it_asks_in()
    {
        Endpoint[] starting =
            [On("other", "10.3.0.7", "a", null) with { Netns = "" }, On("back", "10.1.0.7", "b", null) with { Netns = "" }];
        var cluster = With([.. Endpoints, .. starting], Networks, Services);
        string Of(string address) => CatalogClient.ContainerAt(cluster, NodeA, "back", IPAddress.Parse(address)) is var client
            ? $"{string.Join(' ', client.Networks!)} {client.IsInternal}" : "";

        Assert.Equal(("front back False", "back True", "back True"), (Of(Back), Of("10.1.0.7"), Of("10.1.0.99")));
    }

    [Fact]
    public void A_service_can_be_left_out_or_have_another_name()
    {
        Service[] services = [Services[0] with { Unlisted = true }, Services[1] with { CatalogName = "shop" }];
        var catalog = new ConsulCatalog(With(Endpoints, Networks, services)) { Client = new(NodeA) { Networks = ["back", "front"] } };

        Assert.Equal(["consul", "shop"], catalog.Services().Keys);
        Assert.Equal(("", Front), (Addresses(catalog), Addresses(catalog, "shop")));
        Assert.Single(catalog.EntriesOn(_cluster.Nodes[NodeA]));
    }

    [Theory]
    [InlineData("3f2a9c", "127.0.0.1", Front)]
    [InlineData("WEB1.", "127.0.0.1", Front)]
    [InlineData("twin", "10.3.0.8", "10.3.0.8")]
    [InlineData("twin", "127.0.0.1", null)]
    [InlineData("db.example.com", "127.0.0.1", "db.example.com")]
    [InlineData("a", "127.0.0.1", "a")]
    public void A_registration_with_a_containers_host_name_is_that_containers(string address, string caller, string? expected)
    {
        var twins = new[] { On("other", "10.3.0.7", "a", null), On("other", "10.3.0.8", "b", null) }
            .Select(one => one with { Aliases = ["twin"] });
        var cluster = With([.. Endpoints.Select(one => one with { Aliases = ["3f2a9c"] }), .. twins], Networks, Services);
        Registration Read() =>
            ServiceRequest.Read(new JsonObject { ["Name"] = "web", ["Address"] = address }, cluster, NodeA, IPAddress.Parse(caller));

        if (expected is null)
            Assert.Contains("several containers", Assert.Throws<ConsulException>(Read).Message, StringComparison.Ordinal);
        else
            Assert.Equal((expected, expected != address), (Read().Address, Read().EndpointId is not null));
    }

    private static Endpoint On(string network, string address, string name, string? service) =>
        Endpoint($"{name}-{network}", NodeA, 20, service: service, network: network, netns: $"/run/netns/{name}") with
        {
            Name = name,
            Address4 = IPAddress.Parse(address),
            Address6 = null,
        };

    private static string Addresses(ConsulCatalog catalog, string name = "web") =>
        string.Join(' ', catalog.Instances(name, [], onlyPassing: false).Select(entry => entry.Service.Address));
}
