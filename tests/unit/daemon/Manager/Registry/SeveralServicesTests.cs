using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Registry;

/// <summary>One container behind two services: an application and its metrics.</summary>
public sealed class SeveralServicesTests : IAsyncLifetime
{
    private RegistryFixture _fixture = null!;
    private Service _shop = null!, _metrics = null!;
    private Endpoint _endpoint = null!;

    private Snapshot Current => _fixture.Registry.Current;

    public async ValueTask InitializeAsync()
    {
        _fixture = await RegistryFixture.StartAsync();
        await _fixture.NetworkAsync(subnet: "10.1.0.0/16");
        _shop = await _fixture.ServiceAsync("shop", ports: "80");
        _metrics = (await _fixture.Registry.Services.CreateAsync(
            new ServiceCreateRequest { Name = "metrics", Network = "net", Ports = ["9100"], Health = ["tcp"] })).Value;
        _endpoint = await _fixture.EndpointAsync("shop1", service: "shop,metrics");
    }

    public async ValueTask DisposeAsync() => await _fixture.DisposeAsync();

    [Fact]
    public async Task Each_service_has_a_state_of_its_own()
    {
        Assert.Equal((_shop.Id, EndpointState.Starting), (_endpoint.ServiceId, _endpoint.State));
        // Its path is there: the service without a check begins, the other one waits for its check.
        await Change(new EndpointUpdateRequest { State = EndpointState.Healthy });
        Assert.Equal([EndpointState.Healthy], States(_shop));
        Assert.Equal([EndpointState.Starting], States(_metrics));

        await _fixture.Registry.Health.ApplyAsync([Found(_metrics, EndpointState.Starting, EndpointState.Healthy)]);
        Assert.Equal([EndpointState.Healthy], States(_metrics));
        await _fixture.Registry.Health.ApplyAsync(
            [Found(_metrics, EndpointState.Healthy, EndpointState.Unhealthy),
                Found(_shop, EndpointState.Healthy, EndpointState.Unreachable)]);
        Assert.Equal([EndpointState.Unhealthy], States(_metrics));
        Assert.Equal([EndpointState.Unreachable], States(_shop));
    }

    [Fact]
    public async Task Both_VIPs_lead_to_it_until_it_is_drained()
    {
        await Change(new EndpointUpdateRequest { State = EndpointState.Healthy });
        await _fixture.Registry.Health.ApplyAsync([Found(_metrics, EndpointState.Starting, EndpointState.Healthy)]);
        Assert.Equal([(_shop.Id, 8), (_metrics.Id, 8)], Planned());

        await Change(new EndpointUpdateRequest { State = EndpointState.Draining });
        Assert.Equal([(_shop.Id, 0), (_metrics.Id, 0)], Planned());

        List<(string, int)> Planned() =>
            [.. VipPlanner.Plan(TestRegistry.InputOf(Current, _endpoint.NodeId, _fixture.Time.GetUtcNow())).Networks.Single().Services
                .OrderByDescending(service => service.Name).Select(
                    service => (service.Id, Assert.Single(service.RealServers, server => server.EndpointId == _endpoint.Id).Weight))];
    }

    [Fact]
    public async Task It_leaves_one_and_stays_behind_the_other()
    {
        await Change(
            new EndpointUpdateRequest
            {
                Further = new FurtherServiceRequest
                {
                    Service = "metrics",
                    Weight = 7,
                    Health = ["tcp:9999"],
                    Labels = new Dictionary<string, string> { ["of"] = "metrics" }
                }
            });
        await Change(new EndpointUpdateRequest { Further = new FurtherServiceRequest { Service = "shop", Leave = true } });

        var left = Current.Endpoints[_endpoint.Id];
        Assert.Equal((_metrics.Id, 7, 9999, "metrics"), (left.ServiceId, left.Weight, left.Health!.Port, left.Labels["of"]));
        Assert.Empty(left.FurtherServices);
        Assert.Empty(Current.BackendsOf(_shop).All);
    }

    [Fact]
    public async Task How_one_service_was_registered_is_no_other_ones_label()
    {
        await Change(new EndpointUpdateRequest { Labels = new Dictionary<string, string> { ["zone"] = "a", ["consul.id"] = "shop-1" } });
        Assert.Equal(["zone"], Current.BackendsOf(_metrics).All.Single().Labels.Keys);

        await Change(new EndpointUpdateRequest { Service = "metrics,shop" });
        Assert.Equal(["zone"], Current.BackendsOf(_metrics).All.Single().Labels.Keys);
        Assert.Equal("shop-1", Current.BackendsOf(_shop).All.Single().Labels["consul.id"]);
    }

    [Fact]
    public async Task A_service_that_is_removed_takes_only_itself()
    {
        await Assert.ThrowsAsync<RegistryException>(() => _fixture.Registry.Services.RemoveAsync("metrics", null, force: false));
        await _fixture.Registry.Services.RemoveAsync("metrics", null, force: true);

        Assert.Equal([_shop.Id], Current.Endpoints[_endpoint.Id].Served());
        await _fixture.Registry.Services.RemoveAsync("shop", null, force: true);
        Assert.Empty(Current.Endpoints[_endpoint.Id].Served());
    }

    [Fact]
    public async Task One_name_in_their_place_is_one_service_as_ever()
    {
        await Change(new EndpointUpdateRequest { Service = "metrics" });

        Assert.Equal([_metrics.Id], Current.Endpoints[_endpoint.Id].Served());
    }

    [Fact]
    public async Task A_check_of_its_own_needs_one_service()
    {
        var refused = await Assert.ThrowsAsync<RegistryException>(
            () => _fixture.Registry.Endpoints.CreateAsync(
                RegistryFixture.Endpoint("shop2", service: "shop,metrics") with { Health = ["tcp"] }));

        Assert.Equal("health", refused.Error.Field);
    }

    private async Task Change(EndpointUpdateRequest request) => await _fixture.Registry.Endpoints.UpdateAsync(_endpoint.Id, null, request);

    private IEnumerable<EndpointState> States(Service service) => Current.BackendsOf(service).All.Select(server => server.State);

    private HealthChange Found(Service service, EndpointState from, EndpointState to) =>
        new(Current.BackendsOf(service).All.Single().Id, from, to, 0, 1, "");
}
