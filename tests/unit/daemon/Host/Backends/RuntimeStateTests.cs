using OverlayNet.Contracts;
using OverlayNet.Daemon.Health;
using OverlayNet.Tools.Diagnosis.Checks;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Backends;

/// <summary>How a runtime's report combines with the stored state of a backend.</summary>
public class RuntimeStateTests
{
    public static TheoryData<EndpointState> StoredStates => [.. Enum.GetValues<EndpointState>()];

    [Theory]
    [MemberData(nameof(StoredStates))]
    public void Panic_mode_never_uses_a_starting_stopping_or_paused_container(EndpointState stored)
    {
        var backends = Backends(
            Container(20, stored, RuntimeState.Starting), Container(21, stored, RuntimeState.Stopping),
            Container(22, stored, RuntimeState.Paused), Container(23, EndpointState.Healthy, RuntimeState.Unhealthy));
        Assert.True(backends.InPanic);
        Assert.Equal("c23", Assert.Single(backends.Eligible).Name);
    }

    [Theory]
    [InlineData(RuntimeState.Unhealthy)]
    [InlineData(RuntimeState.Stopping)]
    [InlineData(RuntimeState.Paused)]
    public void A_container_that_leaves_keeps_its_connections(RuntimeState runtime)
    {
        var backends = Backends(Container(20, EndpointState.Healthy, runtime), Container(21, EndpointState.Healthy, RuntimeState.Running));
        Assert.Equal("c21", Assert.Single(backends.Eligible).Name);
        Assert.All(backends.All, backend => Assert.True(backends.IsListed(backend)));
    }

    [Theory]
    [InlineData(EndpointState.Starting)]
    [InlineData(EndpointState.Draining)]
    [InlineData(EndpointState.Maintenance)]
    public void No_report_overrides_an_operator_or_a_check_that_has_not_passed(EndpointState stored) =>
        Assert.All(Enum.GetValues<RuntimeState>(), runtime => Assert.Equal(stored, new Backend(Container(20, stored, runtime)).State));

    [Fact]
    public void The_report_of_a_downgraded_node_does_not_count()
    {
        var paused = Container(20, EndpointState.Healthy, RuntimeState.Paused);
        var older = TestRegistry.Node(TestRegistry.NodeA, "a", "192.0.2.1") with { Version = "0.1.0" };
        Assert.True(new Backend(paused, older).IsHealthy);
        Assert.False(new Backend(paused, older with { Features = [RuntimeStates.Feature] }).IsHealthy);
    }

    [Fact]
    public void A_paused_container_is_not_checked()
    {
        var snapshot = TestRegistry.With(
            [
                Container(20, EndpointState.Healthy, RuntimeState.Paused), Container(21, EndpointState.Starting, RuntimeState.Starting),
                TestRegistry.Own(TestRegistry.NodeA, 2),
            ],
            services: [TestRegistry.Service() with { Health = new() }]);
        Assert.Equal(["c21"], CheckPlan.Of(snapshot, TestRegistry.NodeA, []).Keys);
    }

    [Fact]
    public void Doctor_reports_a_pause_at_once_and_a_start_only_when_it_takes_long()
    {
        var backends = Backends(
            Container(20, EndpointState.Healthy, RuntimeState.Paused), Container(21, EndpointState.Healthy, RuntimeState.Starting));
        Assert.Single(RuntimeStateChecks.Run(backends, DateTimeOffset.UnixEpoch));
        Assert.Equal(2, RuntimeStateChecks.Run(backends, DateTimeOffset.UnixEpoch.AddMinutes(1)).Count());
    }

    [Fact]
    public async Task Replacing_labels_keeps_the_report_and_slow_start_counts_from_the_containers_return()
    {
        await using var fixture = await RegistryFixture.StartAsync();
        await fixture.NetworkAsync();
        var id = (await fixture.EndpointAsync("a")).Id;
        await Update(fixture, id, new() { State = EndpointState.Healthy, Labels = RuntimeStates.With(null, RuntimeState.Paused) });

        var relabelled = await Update(fixture, id, new() { Labels = new() { ["zone"] = "a" } });
        Assert.Equal((RuntimeState.Paused, "a"), (RuntimeStates.Of(relabelled), relabelled.Labels["zone"]));

        fixture.Time.Advance(TimeSpan.FromMinutes(1));
        var back = await Update(fixture, id, new() { Labels = RuntimeStates.With(null, RuntimeState.Running) });
        Assert.Equal(fixture.Time.GetUtcNow().ToUnixTimeMilliseconds(), back.StateSinceUnixMs);
    }

    [Theory]
    [InlineData(EndpointState.Healthy, EndpointState.Starting, EndpointState.Healthy)]
    [InlineData(EndpointState.Draining, EndpointState.Draining, EndpointState.Draining)]
    [InlineData(EndpointState.Maintenance, EndpointState.Maintenance, EndpointState.Maintenance)]
    public async Task An_attached_endpoint_that_joins_a_service_waits_for_its_check(EndpointState before, EndpointState joined,
        EndpointState left)
    {
        await using var fixture = await RegistryFixture.StartAsync();
        await fixture.NetworkAsync();
        await fixture.ServiceAsync("plain");
        await fixture.Registry.Services.CreateAsync(new ServiceCreateRequest { Name = "api", Network = "net", Health = ["tcp:80"] });
        var id = (await fixture.EndpointAsync("a", service: "plain")).Id;
        await Update(fixture, id, new() { State = before });

        Assert.Equal(joined, (await Update(fixture, id, new() { Service = "api" })).State);
        Assert.Equal(left, (await Update(fixture, id, new() { Service = "plain" })).State);
    }

    private static async Task<Endpoint> Update(RegistryFixture fixture, string id, EndpointUpdateRequest request) =>
        (await fixture.Registry.Endpoints.UpdateAsync(id, null, request)).Value;

    private static Endpoint Container(int host, EndpointState stored, RuntimeState runtime) =>
        TestRegistry.Endpoint($"c{host}", TestRegistry.NodeA, host, stored) with { Labels = RuntimeStates.With(null, runtime) };

    private static ServiceBackends Backends(params Endpoint[] endpoints) => TestRegistry.With(endpoints).BackendsOf(TestRegistry.Service());
}
