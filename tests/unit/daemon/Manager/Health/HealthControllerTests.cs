using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Health;

/// <summary>What a manager makes of the nodes' reports.</summary>
public sealed class HealthControllerTests : HealthControllerBed
{
    [Fact]
    public async Task A_round_is_quiet_only_while_nothing_can_become_due_within_a_second()
    {
        Fixture.Time.Advance(TimeSpan.FromSeconds(1));
        Assert.True(await Controller.UpdateAsync());
        Fixture.Time.Advance(TimeSpan.FromSeconds(0.5));
        Assert.False(await Controller.UpdateAsync());

        SetResult("web2", 2, false, CheckOutcome.Refused);
        await Round();

        Assert.False(await Controller.UpdateAsync());
    }

    [Fact]
    public async Task An_endpoint_begins_with_its_first_successes()
    {
        await AddAsync("late", 1, passing: null);
        await Round();
        Assert.Equal(EndpointState.Starting, State("late"));
        SetResult("late", 1, true, CheckOutcome.Pass);
        await Round();
        Assert.Equal(EndpointState.Healthy, State("late"));
    }

    [Fact]
    public async Task Results_are_stored_whatever_the_runtime_reports_except_during_a_pause()
    {
        await AddAsync("late", 1);
        foreach (var (name, runtime) in new[] { ("late", RuntimeState.Starting), ("web1", RuntimeState.Unhealthy),
            ("web2", RuntimeState.Paused) })
            await Fixture.Registry.Endpoints.UpdateAsync(Of(name).Id, null, new() { Labels = RuntimeStates.With(null, runtime) });
        SetResult("web2", 2, false, CheckOutcome.Refused);
        await Pass(TimeSpan.FromSeconds(20));
        Assert.All(["late", "web1", "web2"], name => Assert.Equal(EndpointState.Healthy, State(name)));
    }

    [Fact]
    public async Task A_pass_for_another_service_does_not_admit_an_endpoint()
    {
        await AddAsync("moved", 1);
        Standings["1/moved"] = Standings["1/moved"] with { Service = "other" };
        await Round();
        Assert.Equal(EndpointState.Starting, State("moved"));
        Standings["1/moved"] = Standings["1/moved"] with { Service = "web" };
        await Round();
        Assert.Equal(EndpointState.Healthy, State("moved"));
    }

    [Fact]
    public async Task A_refusal_takes_one_of_three_out_by_itself()
    {
        await Pass(TimeSpan.FromSeconds(20));
        SetResult("web2", 2, false, CheckOutcome.Refused);
        await Round();
        Assert.Equal(EndpointState.Unhealthy, State("web2"));
    }

    [Fact]
    public async Task Silence_is_believed_when_peers_hear_it_too()
    {
        await Pass(TimeSpan.FromSeconds(20));
        SetResult("web2", 2, null, CheckOutcome.NoAnswer);
        await Round();
        Assert.Contains("web2-net", Asked(1));
        SetResult("web2", 2, false, CheckOutcome.NoAnswer);
        await Round();
        Assert.Equal(EndpointState.Healthy, State("web2"));
        SetResult("web2", 1, false, CheckOutcome.NoAnswer);
        SetResult("web2", 3, false, CheckOutcome.NoAnswer);
        await Round();
        Assert.Equal(EndpointState.Unhealthy, State("web2"));
        Assert.DoesNotContain("web2-net", Asked(1));
    }

    [Fact]
    public async Task Replies_of_two_of_three_lost_on_the_way_to_their_own_nodes_change_nothing_and_raise_an_alarm()
    {
        await Pass(TimeSpan.FromSeconds(20));
        foreach (var (name, node) in new[] { ("web1", 1), ("web2", 2) })
        {
            SetResult(name, node, null, CheckOutcome.NoAnswer);
            await Round();
            for (var peer = 1; peer <= 3; peer++)
            {
                if (peer != node && Asked(peer).Contains($"{name}-net"))
                    SetResult(name, peer, null, CheckOutcome.Pass);
            }
            SetResult(name, node, false, CheckOutcome.NoAnswer);
        }
        await Round();
        Assert.All(["web1", "web2", "web3"], name => Assert.Equal(EndpointState.Healthy, State(name)));
        Assert.Contains("one-sided", Controller.Held("id-web1-net"), StringComparison.Ordinal);
        Assert.Equal(2, Fixture.Events.Since(0).Count(e => e is { Kind: "endpoint", Action: "held" }));
    }

    [Fact]
    public async Task A_prober_most_of_whose_targets_are_silent_is_not_believed()
    {
        await AddAsync("web4", 1);
        await AddAsync("web5", 1);
        await Pass(TimeSpan.FromSeconds(20));
        foreach (var name in new[] { "web1", "web4", "web5" })
            SetResult(name, 1, false, CheckOutcome.NoAnswer);
        await Round(distrusted: 1);
        for (var i = 0; i < 10; i++)
            await Pass(TimeSpan.FromSeconds(1), distrusted: 1);
        Assert.All(["web1", "web4", "web5"], name => Assert.Equal(EndpointState.Healthy, State(name)));
        Assert.Contains("is ignored", Controller.Held("id-web4-net"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Most_of_a_service_failing_at_once_is_confirmed_by_others_first()
    {
        await Pass(TimeSpan.FromSeconds(20));
        SetResult("web1", 1, false, CheckOutcome.BadAnswer);
        SetResult("web2", 2, false, CheckOutcome.BadAnswer);
        await Round();
        Assert.All(["web1", "web2"], name => Assert.Equal(EndpointState.Healthy, State(name)));
        Assert.Contains("would be removed at once", Controller.Held("id-web1-net"), StringComparison.Ordinal);
        SetResult("web1", 2, false, CheckOutcome.BadAnswer);
        SetResult("web1", 3, false, CheckOutcome.BadAnswer);
        SetResult("web2", 1, true, CheckOutcome.Pass);
        SetResult("web2", 3, true, CheckOutcome.Pass);
        await Round();
        Assert.Equal((EndpointState.Unhealthy, EndpointState.Healthy), (State("web1"), State("web2")));
    }

    [Fact]
    public async Task When_all_fail_all_are_used_and_people_are_told()
    {
        await Pass(TimeSpan.FromSeconds(20));
        for (var node = 1; node <= 3; node++)
            SetResult($"web{node}", node, false, CheckOutcome.BadAnswer);
        await Round();
        for (var node = 1; node <= 3; node++)
        {
            foreach (var peer in Enumerable.Range(1, 3).Where(peer => peer != node))
                SetResult($"web{node}", peer, false, CheckOutcome.BadAnswer);
        }
        await Round();
        Assert.All(["web1", "web2", "web3"], name => Assert.Equal(EndpointState.Unhealthy, State(name)));
        Assert.True(Fixture.Registry.Current.BackendsOf(Web).InPanic);
        var plan = VipPlanner.Plan(TestRegistry.InputOf(Fixture.Registry.Current, RegistryFixture.Node(1).Id, Fixture.Time.GetUtcNow()));
        Assert.All(plan.Networks.Single().Services.Single().RealServers, server => Assert.Equal(8, server.Weight));
        Assert.Contains(Fixture.Events.Since(0), e => e is { Kind: "service", Action: "panic" });
    }

    [Fact]
    public async Task Whom_clients_fare_badly_with_goes_when_a_check_confirms_it_and_a_tenth_of_the_service_at_most()
    {
        await Fixture.Registry.Services.UpdateAsync("web", null, new ServiceUpdateRequest { Health = ["eject=10"] });
        for (var i = 4; i <= 10; i++)
            await AddAsync($"web{i}", 1);
        await Pass(TimeSpan.FromSeconds(20));
        Signs = [.. Enumerable.Range(1, 10).Select(
            i => new PassiveSign { EndpointId = $"id-web{i}-net", Flows = 20, Troubled = i switch { 4 => 15, 5 => 12, _ => 0 } })];
        await Round();
        Assert.Equal(EndpointState.Healthy, State("web4"));
        Assert.Contains("15 of 20 client connections", Controller.Held("id-web4-net"), StringComparison.Ordinal);
        Assert.Contains("web4-net", Asked(2));

        // One failure each, which alone would be the first of three.
        SetResult("web4", 1, null, CheckOutcome.NoAnswer);
        SetResult("web5", 1, null, CheckOutcome.NoAnswer);
        await Round();
        Assert.Equal((EndpointState.Unhealthy, EndpointState.Healthy), (State("web4"), State("web5")));
        Assert.Contains("eject limit is reached", Controller.Held("id-web5-net"), StringComparison.Ordinal);
        Assert.Contains(Fixture.Events.Since(0), e => e is { Action: "health", Message: { } message } && message.Contains("ejected: " +
            "15 of 20 client connections", StringComparison.Ordinal));

        // It is over after the hold time, by passing.
        Signs = [];
        SetResult("web4", 1, true, CheckOutcome.Pass);
        SetResult("web5", 1, true, CheckOutcome.Pass);
        await Pass(TimeSpan.FromSeconds(9));
        Assert.Equal(EndpointState.Unhealthy, State("web4"));
        await Pass(TimeSpan.FromSeconds(2));
        Assert.Equal(EndpointState.Recovering, State("web4"));
    }

    [Fact]
    public async Task What_an_operator_decided_stays()
    {
        await Pass(TimeSpan.FromSeconds(20));
        await Fixture.Registry.Endpoints.UpdateAsync("web1", null, new EndpointUpdateRequest { State = EndpointState.Draining });
        SetResult("web1", 1, false, CheckOutcome.Refused);
        await Round();
        Assert.Equal(EndpointState.Draining, State("web1"));
        await Fixture.Registry.Endpoints.RemoveAsync("web1", null);
        await Fixture.Registry.Endpoints.RemoveAsync("web2", null);
        Assert.Single(Fixture.Registry.Current.EndpointsOf(Web));
    }

    [Fact]
    public async Task A_drain_is_done_when_every_node_has_it_and_no_flow_is_left()
    {
        await Fixture.Registry.Endpoints.UpdateAsync("web1", null, new EndpointUpdateRequest { State = EndpointState.Draining });
        Assert.Equal(["n1", "n2", "n3"], Controller.Drain(Of("web1")).Waiting);
        await Round(flows: 2);
        var report = Controller.Drain(Of("web1"));
        Assert.Equal((false, 0, 2L), (report.Done, report.Waiting.Count, report.Flows["n2"]));
        await Round();
        Assert.True(Controller.Drain(Of("web1")).Done);

        await Round(flows: 2);
        await Pass(TimeSpan.FromSeconds(31), flows: 2);
        report = Controller.Drain(Of("web1"));
        Assert.Equal((true, true), (report.Done, report.DeadlinePassed));
    }

    [Fact]
    public async Task A_drain_past_its_timeout_waits_a_little_for_the_nodes_counts_of_connections()
    {
        await Fixture.Registry.Endpoints.UpdateAsync("web1", null, new EndpointUpdateRequest { State = EndpointState.Draining });
        await Round(except: 2);
        await Fixture.Registry.Heartbeats.ReceiveAsync(
            new HeartbeatRequest { NodeId = RegistryFixture.Node(2).Id, AppliedRevision = Fixture.Registry.Current.Revision });
        DrainReport After(int seconds) =>
            Controller.Drain(Of("web1") with { StateSinceUnixMs = Of("web1").StateSinceUnixMs - seconds * 1000 });

        Assert.Equal((false, true), (After(31).Done, After(31).DeadlinePassed));
        Assert.Equal((true, "n2"), (After(36).Done, Assert.Single(After(36).Waiting)));
        await Round(flows: 2);
        Assert.Equal((true, 2L), (After(31).Done, After(31).Flows["n2"]));
    }

    [Fact]
    public async Task Six_hundred_at_once_are_few_revisions()
    {
        for (var i = 0; i < 600; i++)
            await AddAsync($"many{i}", 1 + i % 3, passing: null);
        for (var i = 0; i < 600; i++)
            SetResult($"many{i}", 1 + i % 3, true, CheckOutcome.Pass);
        var before = Fixture.Registry.Current.Revision;
        await Round();
        Assert.All(Enumerable.Range(0, 600), i => Assert.Equal(EndpointState.Healthy, State($"many{i}")));
        Assert.InRange(Fixture.Registry.Current.Revision - before, 1, 8);
    }

    [Theory]
    [InlineData("ttl:60s", 1)]
    [InlineData("exec:true", 4)]
    public async Task What_an_only_instance_finds_about_itself_is_no_question_of_who_reaches_it(string check, int inARow)
    {
        await Fixture.Registry.Services.CreateAsync(
            new ServiceCreateRequest { Name = "beat", Network = "net", Ports = ["80"], Health = [check] });
        await Fixture.EndpointAsync("beat1", node: 1, service: "beat");
        SetResult("beat1", 1, true, CheckOutcome.Pass);
        await Pass(TimeSpan.FromSeconds(20));
        Assert.Equal(EndpointState.Healthy, State("beat1"));

        SetResult("beat1", 1, false, CheckOutcome.BadAnswer);
        Standings["1/beat1"] = Standings["1/beat1"] with { InARow = inARow };
        await Round();

        Assert.Equal(EndpointState.Unhealthy, State("beat1"));
        Assert.DoesNotContain("beat1-net", Asked(2));
    }
}
