using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Dns;
using OverlayNet.UnitTests.Dns;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Planners;

public class DnsPlannerTests
{
    private static readonly DateTimeOffset Now = DateTimeOffset.FromUnixTimeMilliseconds(1_750_000_000_000);

    [Fact]
    public void What_did_not_change_is_the_same_object_in_the_next_plan()
    {
        var planner = new DnsPlanner();
        var first = With([Own(NodeA, 2), Endpoint("e1", NodeA, 11), Endpoint("e2", NodeB, 12)]);
        var before = planner.Plan(InputOf(first, NodeA, Now));
        var changed = first.Apply(new WatchMessage
        {
            Revision = 8,
            Changes = [new RegistryChange { Endpoint = Endpoint("e2", NodeB, 12, EndpointState.Draining) }],
        });

        var after = planner.Plan(InputOf(changed, NodeA, Now));

        var (was, now) = (before.Networks[0].Services[0], after.Networks[0].Services[0]);
        Assert.NotSame(was, now);
        Assert.Same(was.Endpoints[0], now.Endpoints[0]);
        Assert.Equal(DnsEndpointState.Draining, now.Endpoints[1].State);
        Assert.Same(after.Networks[0], planner.Plan(InputOf(changed, NodeA, Now)).Networks[0]);
    }

    [Fact]
    public void A_container_on_two_networks_sees_the_names_of_both()
    {
        var planner = new DnsPlanner();
        var second = Network("othernetwork", "back", 4098);
        var snapshot = With(
            [Own(NodeA, 2), Own(NodeA, 3, second.Id), Endpoint("e1", NodeA, 11),
                Endpoint("e2", NodeA, 12, network: second.Id, service: null)],
            networks: [Network(), second]);

        var sources = planner.Plan(InputOf(snapshot, NodeA, Now)).Sources;

        Assert.Equal(4, sources.Count);
        Assert.All(sources, source => Assert.Equal(2, source.NetworkIds.Count));
    }

    [Fact]
    public void One_namespace_under_two_paths_is_one_container()
    {
        var planner = new DnsPlanner();
        var second = Network("othernetwork", "back", 4098);
        var snapshot = With(
            [Own(NodeA, 2), Own(NodeA, 3, second.Id), Endpoint("e1", NodeA, 11),
                Endpoint("e2", NodeA, 12, network: second.Id, service: null, netns: "/proc/42/ns/net")],
            networks: [Network(), second]);

        var keys = new Dictionary<string, string> { ["/run/netns/x"] = "the same", ["/proc/42/ns/net"] = "the same" };

        Assert.Equal(4, planner.Plan(InputOf(snapshot, NodeA, Now) with { NamespaceKeys = keys }).Sources.Count);
    }

    [Fact]
    public void A_starting_container_has_its_names_once_it_is_attached_but_gets_no_clients()
    {
        var snapshot = With(
            [Own(NodeA, 2), Endpoint("e1", NodeB, 11, EndpointState.Starting),
                Endpoint("e2", NodeB, 12, EndpointState.Starting, netns: "")]);

        var service = new DnsPlanner().Plan(InputOf(snapshot, NodeA, Now)).Networks[0].Services[0];

        Assert.Equal([("e1", DnsEndpointState.Starting, 0)], service.Endpoints.Select(one => (one.Name, one.State, one.Eighths)));
    }

    [Fact]
    public void The_last_backend_gets_clients_while_it_fails_but_its_TXT_record_says_unhealthy()
    {
        var snapshot = With([Own(NodeA, 2), Endpoint("e1", NodeA, 11, EndpointState.Unhealthy)]);
        using var server = Serve(snapshot);

        Assert.Equal([snapshot.Endpoints["e1"].Address4!.ToString()], server.Ask("tasks.web", RrType.A).Data);
        Assert.Contains("state=unhealthy", Assert.Single(server.Ask("e1", RrType.TXT).Data));
    }

    [Theory]
    [InlineData(1, 31, "2048 63488")]
    [InlineData(5, 95, "3435 65280")]
    [InlineData(1, 65535, "1 65280")]
    public void SRV_weights_keep_their_ratio(int first, int second, string expected)
    {
        using var server = Serve(Service(EndpointMode.Vip), first, second);

        Assert.Equal(expected.Split(' '), server.Ask("_http._tcp.web", RrType.SRV).Data.Select(data => data.Split(' ')[1])
            .OrderBy(weight => weight.Length));
    }

    [Fact]
    public void A_dnsrr_canary_gets_its_share_beside_a_large_weight()
    {
        using var server = Serve(Service(EndpointMode.Dnsrr), 50, 950);

        var answers = Enumerable.Range(0, 2000).Select(_ => server.Ask("web", RrType.A).Data.ToList())
            .Where(data => data.Count == 1).ToList();

        // 5 % is 100 answers, with a standard deviation of 10.
        Assert.InRange(answers.Count(data => data[0].EndsWith(".11", StringComparison.Ordinal)), 35, 170);
    }

    [Fact]
    public void Well_known_ports_get_their_srv_name()
    {
        var planner = new DnsPlanner();

        var service = planner.Plan(InputOf(With([Own(NodeA, 2), Endpoint("e1", NodeA, 11)]), NodeA, Now)).Networks[0].Services[0];

        Assert.Equal(new DnsPort("http", "tcp", 8080, 80), Assert.Single(service.Ports));
    }

    [Fact]
    public void An_endpoint_that_starts_slowly_has_the_share_in_srv_that_the_balancer_gives_it()
    {
        var planner = new DnsPlanner();
        var service = Service(EndpointMode.Vip) with { SlowStartSeconds = 60 };
        var fresh = Endpoint("e1", NodeA, 11) with { StateSinceUnixMs = Now.ToUnixTimeMilliseconds() };
        var snapshot = With([Own(NodeA, 2), fresh, Endpoint("e2", NodeA, 12)], services: [service]);

        DnsEndpoint At(double seconds) =>
            planner.Plan(InputOf(snapshot, NodeA, Now.AddSeconds(seconds))).Networks[0].Services[0].Endpoints.Single(e => e.Id == "e1");

        Assert.Equal([2, 5, 8], new[] { 0d, 30, 60 }.Select(seconds => At(seconds).Eighths));
        Assert.Same(At(61), At(3600));
        foreach (var seconds in Enumerable.Range(0, 70))
        {
            var balanced = VipPlanner.Plan(InputOf(snapshot, NodeA, Now.AddSeconds(seconds)))
                .Networks[0].Services[0].RealServers.Single(server => server.EndpointId == "e1").Weight;
            Assert.Equal(balanced, fresh.Weight * At(seconds).Eighths);
        }
    }

    private static DnsTestServer Serve(Service service, int firstWeight, int secondWeight) => Serve(With(
        [Own(NodeA, 2), Endpoint("e1", NodeA, 11) with { Weight = firstWeight }, Endpoint("e2", NodeA, 12) with { Weight = secondWeight }],
        services: [service]));

    private static DnsTestServer Serve(OverlayNet.Daemon.Registry.Snapshot snapshot)
    {
        var network = new DnsPlanner().Plan(InputOf(snapshot, NodeA, Now)).Networks[0];
        return new DnsTestServer(SampleConfig.Config with { Networks = [SampleConfig.Front with { Services = network.Services }] });
    }
}
