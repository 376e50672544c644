using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Registry;

/// <summary>Machines outside the cluster as a service's backends.</summary>
public sealed class ExternalBackendTests : IAsyncLifetime
{
    private RegistryFixture _fixture = null!;

    private Snapshot Current => _fixture.Registry.Current;

    public async ValueTask InitializeAsync()
    {
        _fixture = await RegistryFixture.StartAsync();
        await _fixture.NetworkAsync(subnet: "10.1.0.0/16", subnet6: "fd00:1::/64");
        await _fixture.EndpointAsync("client");
    }

    public async ValueTask DisposeAsync() => await _fixture.DisposeAsync();

    [Fact]
    public async Task They_are_real_servers_like_containers()
    {
        var service = await Create("db", ["192.0.2.31:5432", "[2001:db8::31]:5432,weight=5"]);

        Assert.Equal([5432], service.Ports.Select(port => port.Port));
        var planned = Planned(service);
        Assert.Equal([("192.0.2.31", 8), ("2001:db8::31", 40)],
            planned.Select(server => ((server.Address4 ?? server.Address6)!.ToString(), server.Weight)).OrderBy(server => server.Item2));
        Assert.All(planned, server => Assert.True(server is { External: true, Local: false, Port: 0 }));
        Assert.Equal(["192.0.2.31:5432", "[2001:db8::31]:5432,weight=5"], service.Backends.Select(backend => backend.Spec()));
    }

    [Fact]
    public async Task One_may_listen_at_a_port_of_its_own()
    {
        var service = await Create("db", ["192.0.2.31:5432", "192.0.2.31:5433", "192.0.2.32"], "5432");
        Assert.Equal([0, 0, 5433], Planned(service).Select(server => (int)server.Port).Order());
    }

    [Theory]
    [InlineData("127.0.0.1:5432", "loopback")]
    [InlineData("[::1]:5432", "loopback")]
    [InlineData("169.254.1.1:5432", "link-local")]
    [InlineData("[fe80::1]:5432", "link-local")]
    [InlineData("239.1.1.1:5432", "multicast")]
    [InlineData("10.1.0.9:5432", "network 'net'")]
    [InlineData("[fd00:1::9]:5432", "network 'net'")]
    [InlineData("192.0.2.31:0", "port number")]
    [InlineData("192.0.2.31:70000", "port number")]
    [InlineData("192.0.2.300:5432", "neither an address")]
    [InlineData("localhost:5432", "short host name")]
    [InlineData("192.0.2.31:5432,weight=many", "weight")]
    [InlineData("", "neither an address")]
    public async Task What_is_no_machine_outside_is_refused(string spec, string why)
    {
        var refusal = await Assert.ThrowsAsync<RegistryException>(() => Create("db", [spec], "5432"));
        Assert.Equal((400, "backends"), (refusal.Status, refusal.Error.Field));
        Assert.Contains(why, refusal.Message, StringComparison.Ordinal);
        Assert.NotEmpty(refusal.Error.Remedy!);
        Assert.Empty(Current.Services);
    }

    [Fact]
    public async Task What_the_service_cannot_do_with_them_is_refused()
    {
        await _fixture.Registry.Networks.CreateAsync(new NetworkCreateRequest { Name = "closed", Internal = true });
        await Refused("internal", new ServiceCreateRequest { Name = "db", Network = "closed", Backends = ["192.0.2.31:5432"] });
        await Refused("several ports",
            new ServiceCreateRequest { Name = "db", Network = "net", Ports = ["80", "443"], Backends = ["192.0.2.31:5432"] });
        await Refused("defines no port",
            new ServiceCreateRequest { Name = "db", Network = "net", Backends = ["192.0.2.31:5432", "192.0.2.32:5433"] });
        await Refused("needs a container",
            new ServiceCreateRequest { Name = "db", Network = "net", Backends = ["192.0.2.31:5432"], Health = ["ttl:30s"] });
        await Refused("not on any node", new ServiceCreateRequest
        {
            Name = "db",
            Network = "net",
            Ports = ["80:80"],
            PublishMode = PublishMode.Host,
            Backends = ["192.0.2.31"],
        });
        await Refused("already",
            new ServiceCreateRequest { Name = "db", Network = "net", Backends = ["192.0.2.31:5432", "192.0.2.31:5432,weight=3"] });
        Assert.Empty(Current.Services);

        async Task Refused(string why, ServiceCreateRequest request) =>
            Assert.Contains(why, (await Assert.ThrowsAsync<RegistryException>(() => _fixture.Registry.Services.CreateAsync(request)))
                .Message,
                StringComparison.Ordinal);
    }

    [Fact]
    public async Task They_come_go_and_are_replaced_and_those_that_stay_keep_their_state()
    {
        var service = await Create("db", ["192.0.2.31:5432", "192.0.2.32:5432"], health: "tcp");
        Assert.Equal([EndpointState.Starting, EndpointState.Starting], Current.BackendsOf(service).All.Select(server => server.State));
        await _fixture.Registry.Health.ApplyAsync([Change("192.0.2.31", EndpointState.Starting, EndpointState.Healthy)]);

        await Update(new ServiceUpdateRequest { AddBackends = ["192.0.2.33:5432"], RemoveBackends = ["192.0.2.32:5432"] });
        Assert.Equal([("192.0.2.31:5432", EndpointState.Healthy), ("192.0.2.33:5432", EndpointState.Starting)], States());
        await Update(new ServiceUpdateRequest { Backends = ["192.0.2.31:5432,weight=3"] });
        Assert.Equal([("192.0.2.31:5432", EndpointState.Healthy)], States());
        Assert.Equal(3, Current.BackendsOf(service).All.Single().Weight);
        await Assert.ThrowsAsync<RegistryException>(() => Update(new ServiceUpdateRequest { RemoveBackends = ["192.0.2.99:5432"] }));
        await Update(new ServiceUpdateRequest { Backends = [] });
        Assert.Empty(States());
    }

    [Fact]
    public async Task Without_a_check_they_are_always_in()
    {
        await Create("db", ["192.0.2.31:5432"], health: "tcp");
        await Update(new ServiceUpdateRequest { Health = ["none"] });
        Assert.Equal([("192.0.2.31:5432", EndpointState.Healthy)], States());
    }

    [Fact]
    public async Task One_is_drained_and_comes_back_as_it_was()
    {
        var service = await Create("db", ["192.0.2.31:5432", "192.0.2.32:5432"]);
        await _fixture.Registry.ExternalBackends.UpdateAsync("192.0.2.31:5432", "net",
            new EndpointUpdateRequest { State = EndpointState.Draining });
        Assert.Equal([0, 8], Planned(service).Select(server => server.Weight).Order());
        await _fixture.Registry.ExternalBackends.UpdateAsync(
            "192.0.2.31:5432", null, new EndpointUpdateRequest { State = EndpointState.Healthy, Weight = 2 });
        Assert.Equal([8, 16], Planned(service).Select(server => server.Weight).Order());
        await Assert.ThrowsAsync<RegistryException>(
            () => _fixture.Registry.ExternalBackends.UpdateAsync("192.0.2.31:5432", null, new EndpointUpdateRequest { Name = "other" }));
    }

    [Fact]
    public async Task A_name_is_as_many_servers_as_it_has_addresses()
    {
        var service = await Create("db", ["db.example.com:5432"]);
        Assert.Empty(Current.BackendsOf(service).All);
        await Follow("192.0.2.31", "192.0.2.32", "2001:db8::31");
        Assert.Equal(3, Current.BackendsOf(service).All.Count);
        await _fixture.Registry.ExternalBackends.UpdateAsync(
            "db.example.com:5432", null, new EndpointUpdateRequest { State = EndpointState.Draining });
        await Follow("192.0.2.32", "192.0.2.33");
        Assert.Equal([("192.0.2.32:5432 (db.example.com)", EndpointState.Draining),
            ("192.0.2.33:5432 (db.example.com)", EndpointState.Draining)], States());
        Assert.Empty(await Follow("192.0.2.33", "192.0.2.32"));

        Task<IReadOnlyList<string>> Follow(params string[] addresses) =>
            _fixture.Registry.ExternalBackends.SetAddressesAsync("db.example.com", [.. addresses.Select(IPAddress.Parse)]);
    }

    [Fact]
    public async Task No_network_takes_their_place()
    {
        await Create("db", ["203.0.113.7:5432"]);
        var refusal = await Assert.ThrowsAsync<RegistryException>(() => _fixture.NetworkAsync("late", "203.0.113.0/24"));
        Assert.Contains("203.0.113.7:5432", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_earlier_release_would_do_without_them_and_is_named()
    {
        await _fixture.Registry.Nodes.RegisterAsync(RegistryFixture.Node(2) with { Version = "1.0" });
        var refusal = await Assert.ThrowsAsync<RegistryException>(() => Create("db", ["192.0.2.31:5432"]));
        Assert.Contains("'n2' runs an earlier release", refusal.Message, StringComparison.Ordinal);
    }

    private async Task<Service> Create(string name, List<string> backends, string? port = null, string? health = null) =>
        (await _fixture.Registry.Services.CreateAsync(
            new ServiceCreateRequest
            {
                Name = name,
                Network = "net",
                Ports = port is null ? null : [port],
                Backends = backends,
                Health = health is null ? null : [health]
            })).Value;

    private Task Update(ServiceUpdateRequest request) => _fixture.Registry.Services.UpdateAsync("db", null, request);

    private HealthChange Change(string address, EndpointState from, EndpointState to) =>
        new(Current.Externals.Single(server => server.Address4?.ToString() == address).Id, from, to, 0, 0, "");

    private IEnumerable<(string, EndpointState)> States() =>
        Current.BackendsOf(Current.Find(Kinds.Service, "db").Value!).All.Select(server => (server.Name, server.State))
            .OrderBy(server => server.Name,
            StringComparer.Ordinal);

    private IReadOnlyList<OverlayNet.Vip.RealServer> Planned(Service service) =>
        VipPlanner.Plan(TestRegistry.InputOf(Current, RegistryFixture.Node(1).Id, _fixture.Time.GetUtcNow())).Networks.Single()
            .Services.Single(
            planned => planned.Id == service.Id).RealServers;
}
