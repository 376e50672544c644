using System.Collections.Immutable;
using System.Net;
using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Consul;
using OverlayNet.Daemon.Registry;
using OverlayNet.Dns;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;
using AddressRecord = OverlayNet.Dns.AddressRecord;

namespace OverlayNet.UnitTests.Daemon.Consul;

/// <summary>From the body of a registration to the catalog and DNS, without a daemon.</summary>
public sealed class RegistrationTests
{
    private readonly ManualTime _time = new();
    private readonly Snapshot _cluster = With([Endpoint("one", NodeA, 20)]);

    [Fact]
    public void Any_body_is_refused_with_a_reason_or_can_be_served()
    {
        string[] fields = ["ID", "Address", "Port", "Tags", "Meta", "Weights", "TaggedAddresses", "Connect", "Checks", "Check", "Check"],
            inner = ["TTL", "HTTP", "TCP", "GRPC", "Args", "Script", "Header", "Interval", "Status", "CheckID", "Passing", "a"],
            values = ["null", "0", "-1", "80", "1e99", "true", "''", "'0s'", "'1s'", "'9999999h'", "'a.b'", "'.'", "':1'", "'[::1]:1'",
                "'http://a/ü'", "'10.96.0.20'", "'::1'", "[]", "[null]", "['a']", "{}", "{'a':['b']}"];
        var (random, served) = (new Random(1), 0);
        string One(string[] some) => some[random.Next(some.Length)];
        string Fields(string[] names, Func<string> value) =>
            string.Join(',', random.GetItems(names, random.Next(1, 3)).Distinct().Select(name => $"'{name}':{value()}"));
        string Value() => random.Next(2) == 0 ? One(values) : $"{{{Fields(inner, () => One(values))}}}";
        for (var round = 0; round < 5000; round++)
        {
            var body = $"{{'Name':'api',{Fields(fields, Value)}}}";
            var error = Record.Exception(() => Assert.NotEqual(Rcode.ServFail, Ask(Register(body), "api.service", RrType.SRV).Rcode));

            Assert.True(error is null or ConsulException { Status: 400 }, $"{body}: {error}");
            served += error is null ? 1 : 0;
        }
        Assert.InRange(served, 300, 4000);
    }

    [Theory]
    [InlineData("critical", "90s", 89, false)]
    [InlineData("critical", "90s", 90, true)]
    [InlineData("critical", "1s", 59, false)]
    [InlineData("warning", "90s", 900, false)]
    [InlineData("critical", "0s", 900, false)]
    public void An_instance_is_deregistered_after_its_critical_time(string status, string after, int seconds, bool due)
    {
        var instance = Register($"{{'Name':'a','Check':{{'TTL':'1h','Status':'{status}','DeregisterCriticalServiceAfter':'{after}'}}}}");

        _time.Advance(TimeSpan.FromSeconds(seconds));

        Assert.Equal(due, ConsulExpiry.IsDue(instance, _time));
    }

    [Theory]
    [InlineData(true, "192.0.2.9", true)]
    [InlineData(true, "127.0.0.1", false)]
    [InlineData(false, "192.0.2.9", false)]
    public void Only_a_trusted_caller_aims_a_containers_check_elsewhere(bool trusted, string target, bool fromHost) =>
        Assert.Equal(fromHost,
        Register($"{{'Name':'a','Address':'10.96.0.20','Check':{{'TCP':'{target}:80'}}}}", trusted).Checks.Single().Definition!.FromHost);

    [Theory]
    [InlineData("'Interval':'20s'", "http:8080/ interval=20000ms timeout=10000ms status=200-399,429")]
    [InlineData("'Interval':'2s','Timeout':'1s'", "http:8080/ interval=2000ms timeout=1000ms status=200-399,429")]
    [InlineData("'Interval':'2s'", "ttl:30000ms")]
    public void A_backends_check_accepts_what_the_registered_check_accepts(string timing, string expected)
    {
        var instance = Register($"{{'Name':'web','Address':'10.96.0.20','Check':{{'HTTP':'http://127.0.0.1:8080',{timing}}}}}");

        Assert.Equal(expected, string.Join(' ', BackendPlan.Of(_cluster, NodeA, [instance]).Single().Update.Health!));
    }

    [Theory]
    [InlineData("'rw'", true)]
    [InlineData("'ro'", false)]
    [InlineData("", false)]
    public void A_container_joins_an_imported_service_only_with_its_tags(string tags, bool joins)
    {
        var labels = new Dictionary<string, string> { [ConsulLabels.Service] = "web", [ConsulLabels.Tags] = "rw" };
        var cluster = With([Endpoint("one", NodeA, 20) with { ServiceId = null }], services: [Service() with { Labels = labels }]);

        Assert.Equal(joins, BackendPlan.Of(cluster, NodeA, [Register($"{{'Name':'web','Address':'10.96.0.20','Tags':[{tags}]}}")]).Any());
    }

    [Theory]
    [InlineData("'primary','v2'", true)]
    [InlineData("'replica'", false)]
    public void A_container_joins_a_created_service_only_with_its_role(string tags, bool joins)
    {
        var labels = new Dictionary<string, string> { [ConsulLabels.Created] = ConsulLabels.RolesOf(["v1", "primary"]) };
        var cluster = With([Endpoint("one", NodeA, 20) with { ServiceId = null }], services: [Service() with { Labels = labels }]);

        Assert.Equal(joins, BackendPlan.Of(cluster, NodeA, [Register($"{{'Name':'web','Address':'10.96.0.20','Tags':[{tags}]}}")]).Any());
    }

    [Fact]
    public void Neither_maintenance_nor_deregistration_ends_a_drain()
    {
        var cluster = With([Endpoint("one", NodeA, 20, EndpointState.Draining)]);
        var instance = Register("{'Name':'web','Address':'10.96.0.20'}").With(new(new("m", "", "maintenance", "critical"), null));

        Assert.Null(BackendPlan.Of(cluster, NodeA, [instance]).Single().Update.State);
        Assert.Null(BackendUpdates.Leave(cluster.FindBackend("one")!).State);
    }

    [Fact]
    public void A_tagged_address_gives_the_other_family() => Assert.Equal([new AddressRecord(IPAddress.Parse("2001:db8::1"))],
        Ask(Register("{'Name':'db','TaggedAddresses':{'lan_ipv6':{'Address':'2001:db8::1'}}}"), "db.service", RrType.AAAA).Records);

    [Fact]
    public void An_unresolved_host_name_is_an_alias_and_internal_networks_get_no_hosts()
    {
        var instance = Register("{'Name':'db','Address':'db.example.com'}");

        Assert.Equal([new AliasRecord("db.example.com")], Ask(instance, "db.service", RrType.A).Records);
        Assert.Equal(Rcode.NxDomain, Ask(instance, "db.service", RrType.A, isInternal: true).Rcode);
        Assert.Equal(Rcode.NoError, Ask(instance, "service.dc1", RrType.A).Rcode);
    }

    [Fact]
    public void An_address_in_the_consul_domain_is_resolved_from_the_catalog()
    {
        var instance = Register("{'Name':'db','Address':'C0000207.addr.dc1.Consul.'}");

        Assert.Equal([new AddressRecord(IPAddress.Parse("192.0.2.7"))], Ask(instance, "db.service", RrType.A).Records);
        Assert.Empty(Ask(instance, "db.service", RrType.AAAA).Records);
    }

    [Fact]
    public void An_address_that_names_its_own_service_is_not_followed_forever() => Assert.Equal([new AliasRecord("db.service.consul")],
        Ask(Register("{'Name':'db','Address':'db.service.consul'}"), "db.service", RrType.A).Records);

    private ZoneAnswer Ask(LocalRegistration instance, string name, RrType type, bool isInternal = false) =>
        new ConsulDns(_cluster.WithRegistrations(NodeA, [instance.ToContract()])).Answer(new(name.Split('.'), type, null, isInternal));

    private LocalRegistration Register(string json, bool trusted = true)
    {
        var body = ConsulBody.WithPlainNames(JsonNode.Parse(json.Replace('\'', '"'))!.AsObject());
        var service = ServiceRequest.Read(body, _cluster, NodeA, IPAddress.Loopback);
        var checks = new CheckRequest(_cluster, scripts: true, trusted, _time);
        var edit = new RegistrationEdit(ImmutableDictionary<string, LocalRegistration>.Empty, NodeA, trusted);
        edit.Register(service, [.. ServiceRequest.Checks(body, service).Select(one => checks.Read(one.Body, service, one.Id, one.Name))],
            false);
        return edit.All[service.ServiceId];
    }
}
