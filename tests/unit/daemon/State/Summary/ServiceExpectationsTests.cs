using OverlayNet.Contracts;
using OverlayNet.Daemon.Diagnosis;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using static OverlayNet.Contracts.HealthState;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Summary;

/// <summary>A service's replicas, nodes, restarting containers and jobs, in its health and in its traffic.</summary>
public sealed class ServiceExpectationsTests
{
    private static readonly Endpoint OnA = Endpoint("one", NodeA, 2), OnB = Endpoint("two", NodeB, 3);

    [Fact]
    public void Too_few_replicas_are_degraded_after_a_minute_without_a_break()
    {
        var service = Service() with { Replicas = 2 };
        var first = Assess(service, [OnA], now: 1000);

        Assert.Equal(Ok, Assess(service, [OnA], first, 61_000).State);
        var late = Assess(service, [OnA], first, 62_000);
        Assert.Equal((Degraded, "it has 1 of 2 replicas"), (late.State, late.Reason));
        var recovered = Assess(service, [OnA, OnB], late, 63_000);
        Assert.Equal((Ok, Ok), (recovered.State, Assess(service, [OnA], recovered, 200_000).State));
        Assert.Equal(Ok, Assess(service, [OnA, OnB with { State = EndpointState.Draining }], first, 62_000).State);
        Assert.Equal(Degraded, Assess(service, [], Assess(service, []), 62_000).State);
    }

    [Theory]
    [InlineData(EndpointState.Healthy, Degraded)]
    [InlineData(EndpointState.Unhealthy, Down)]
    [InlineData(null, Down)]
    public void A_container_on_another_node_gets_no_traffic_and_is_an_error(EndpointState? right, HealthState expected)
    {
        var service = Service() with { Nodes = ["a"], ServeStarting = true };
        Endpoint[] endpoints = right is { } state ? [OnA with { State = state }, OnB] : [OnB];

        Assert.DoesNotContain("two", Used(service, endpoints));
        var record = Assess(service, endpoints);
        Assert.Equal(expected, record.State);
        var summary = SummaryView.Of(Snapshot.From(With([]).ToContract() with { Health = [record], History = "h" }), true, true);
        var finding = Assert.Single(SummaryFindings.Of(summary, DateTimeOffset.UnixEpoch));
        Assert.Equal(("error", "service.placement"), (finding.Severity, finding.Check));
        Assert.Contains("two on b", finding.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_container_that_keeps_restarting_is_named_without_stated_replicas()
    {
        var record = Assess(Service(), [OnA], observed: new() { RestartingContainers = [$"{Web} shop-app-2", "other unrelated"] });

        Assert.Equal((Degraded, "containers keep restarting: shop-app-2 on b"), (record.State, record.Reason));
    }

    [Theory]
    [InlineData(true, 0, false, Ok)]
    [InlineData(false, 0, false, Down)]
    [InlineData(true, 1, false, Down)]
    [InlineData(true, 0, true, Down)]
    public void A_job_that_has_finished_is_no_outage(bool hasFinished, int replicas, bool hasPorts, HealthState expected)
    {
        var service = Service() with { Replicas = replicas, Ports = hasPorts ? Service().Ports : [] };

        var ended = Assess(service, [], Assess(service, [OnB]), observed: new() { FinishedJobs = hasFinished ? [Web] : null });

        Assert.Equal((expected, expected), (ended.State, Assess(service, [], ended).State));
    }

    [Theory]
    [InlineData(true, null, "two")]
    [InlineData(false, null, "")]
    [InlineData(true, EndpointState.Healthy, "one")]
    [InlineData(true, EndpointState.Unhealthy, "one")]
    [InlineData(true, EndpointState.Draining, "two")]
    public void A_starting_container_serves_if_asked_to_and_nothing_else_can(bool serveStarting, EndpointState? other, string used)
    {
        var starting = OnB with { Labels = RuntimeStates.With(null, RuntimeState.Starting) };

        Assert.Equal(used, string.Join(' ',
            Used(Service() with { ServeStarting = serveStarting }, other is { } state ? [OnA with { State = state }, starting]
                : [starting])));
    }

    [Theory]
    [InlineData(EndpointState.Healthy, false, RuntimeState.Stopping, false)]
    [InlineData(EndpointState.Draining, true, RuntimeState.Running, false)]
    [InlineData(EndpointState.Draining, true, RuntimeState.Stopping, false)]
    [InlineData(EndpointState.Draining, false, RuntimeState.Running, true)]
    [InlineData(EndpointState.Draining, false, RuntimeState.Stopping, true)]
    [InlineData(EndpointState.Healthy, false, RuntimeState.Paused, true)]
    public void Only_an_operators_drain_and_a_pause_have_a_deadline(EndpointState state, bool isRollout, RuntimeState runtime,
        bool deadline)
    {
        var leaving = OnB with { State = state, KeepsConnections = isRollout, Labels = RuntimeStates.With(null, runtime) };

        var server = Servers(Service(), [OnA, leaving]).Single(one => one.EndpointId == "two");

        Assert.Equal((0, true, deadline), (server.Weight, server.IsLeaving, server.Drains));
    }

    private static IReadOnlyList<OverlayNet.Vip.RealServer> Servers(Service service, Endpoint[] endpoints) => VipPlanner
        .Plan(InputOf(
            With([.. endpoints, Own(NodeA, 100), Own(NodeB, 101), Endpoint("client", NodeA, 9, service: null)], services: [service])))
        .Networks[0].Services[0].RealServers;

    private static IEnumerable<string> Used(Service service, Endpoint[] endpoints) =>
        Servers(service, endpoints).Where(server => server.Weight > 0).Select(server => server.EndpointId);

    private static HealthRecord Assess(Service service, Endpoint[] endpoints, HealthRecord? before = null, long now = 0,
        NodeObservations? observed = null)
    {
        var snapshot = Snapshot.From(With(endpoints, services: [service]).ToContract() with { Health = before is null ? [] : [before] });
        var live = new LiveNodes(new Dictionary<string, NodeObservations?> { [NodeA] = new(), [NodeB] = observed ?? new() });
        return ServiceHealth.Of(snapshot, service, live, now).ToRecord($"service/{Web}", before, now);
    }
}
