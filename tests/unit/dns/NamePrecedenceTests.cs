using System.Net;
using OverlayNet.Dns;
using static OverlayNet.UnitTests.Dns.SampleConfig;

namespace OverlayNet.UnitTests.Dns;

/// <summary>Which of the objects with the same name an answer lists.</summary>
public sealed class NamePrecedenceTests
{
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_service_hides_backends_that_have_its_name_or_alias(bool byUpdate)
    {
        var web = Web with { Endpoints = [Web1 with { Name = "web" }, Web2 with { Aliases = ["web", "www"] }] };
        var db = Db with { Endpoints = [Db.Endpoints[0], Db.Endpoints[1] with { Aliases = ["db"], State = DnsEndpointState.Unhealthy }] };
        var config = Config with { Networks = [Front with { Services = [web, db] }] };
        using var server = new DnsTestServer(byUpdate ? Config : config);
        server.Server.Apply(config);

        Assert.Equal(["10.1.0.2"], All(server, "web"));
        Assert.Equal(["10.1.0.2"], All(server, "www.front"));
        Assert.Equal(["10.1.0.21"], All(server, "db"));
        Assert.Equal(["10.1.0.11"], All(server, "web.web"));

        server.Server.Apply(Config with { Networks = [Front with { Services = [], Endpoints = web.Endpoints }] });
        Assert.Equal(["10.1.0.11", "10.1.0.12"], All(server, "web"));
    }

    [Fact]
    public void Dockers_spelling_of_a_network_stands_for_its_name()
    {
        using var server = new DnsTestServer(Config);
        server.Server.Apply(Config with { Networks = [Front with { Alias = "shop_front" }] });

        Assert.All(["web.front", "web.shop_front", "web.shop_front.overlay.internal"], name =>
            Assert.Equal(["10.1.0.2"], All(server, name)));
    }

    [Fact]
    public void A_service_on_another_network_of_the_client_hides_a_container()
    {
        var config = Config with { Networks = [Front with { Endpoints = [Endpoint("s", "store", "10.1.0.60")] }, Back] };
        using var server = new DnsTestServer(config);
        Assert.Equal(["10.1.0.60"], All(server, "store"));

        server.Server.Apply(config with { Sources = [new DnsSource("n1", IPAddress.Loopback, ["n1", "n2"])] });

        Assert.Equal(["10.2.0.3"], All(server, "store"));
        Assert.Equal(["10.1.0.60"], All(server, "store.front"));
        Assert.Equal(["10.1.0.2"], All(server, "web"));
    }

    [Theory]
    [InlineData(DnsEndpointState.Healthy, DnsEndpointState.Recovering, "10.1.0.1 10.1.0.2")]
    [InlineData(DnsEndpointState.Starting, DnsEndpointState.Healthy, "10.1.0.2")]
    [InlineData(DnsEndpointState.Healthy, DnsEndpointState.Unhealthy, "10.1.0.1")]
    [InlineData(DnsEndpointState.Unhealthy, DnsEndpointState.Draining, "10.1.0.1")]
    [InlineData(DnsEndpointState.Starting, DnsEndpointState.Draining, "10.1.0.1 10.1.0.2")]
    public void A_shared_alias_prefers_ready_containers_and_own_names_always_resolve(DnsEndpointState first, DnsEndpointState second,
        string expected)
    {
        static DnsConfig With(DnsEndpointState one, DnsEndpointState two) => Config with
        {
            Networks = [Front with { Endpoints = [Replica(1, one), Replica(2, two)] }],
        };
        using var server = new DnsTestServer(With(DnsEndpointState.Healthy, DnsEndpointState.Healthy));

        server.Server.Apply(With(first, second));

        Assert.Equal(expected.Split(' '), All(server, "app"));
        Assert.Equal(["10.1.0.1"], All(server, "app-1"));
        Assert.Equal(["10.1.0.2"], All(server, "host-2"));
    }

    private static DnsEndpoint Replica(int number, DnsEndpointState state) =>
        Endpoint($"a{number}", $"app-{number}", $"10.1.0.{number}") with { Aliases = ["app", $"host-{number}"], State = state };

    private static IEnumerable<string> All(DnsTestServer server, string name) =>
        server.Ask(name, RrType.A, options => options.Edns = true).Data.Order(StringComparer.Ordinal);
}
