using System.Text.Json;
using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Health;

/// <summary>What a manager makes of reports, on a registry whose clock the test moves. Each endpoint is on its own node unless
/// said.</summary>
public sealed class HealthControllerTests : IAsyncLifetime
{
    private readonly Dictionary<string, CheckStanding> _standings = [];
    private IReadOnlyList<PassiveSign> _signs = [];
    private Func<Node, bool> _hostAnswers = _ => true;
    private RegistryFixture _fixture = null!;
    private HealthController _health = null!;
    private Service _service = null!;

    public async ValueTask InitializeAsync()
    {
        _fixture = await RegistryFixture.StartAsync(nodes: 3);
        await _fixture.NetworkAsync(subnet: "10.1.0.0/16");
        _service = (await _fixture.Registry.Services.CreateAsync(
            new ServiceCreateRequest { Name = "web", Network = "net", Ports = ["80"], Health = ["http:/"] })).Value;
        var hosts = new HostProber((node, _) => Task.FromResult(_hostAnswers(node)), _fixture.Time);
        _health = new HealthController(_fixture.Registry, hosts, _fixture.Events, _fixture.Time, NullLoggerFactory.Instance);
        for (var node = 1; node <= 3; node++)
            await AddAsync($"web{node}", node);
        await Round();
    }

    public async ValueTask DisposeAsync()
    {
        await _health.DisposeAsync();
        await _fixture.DisposeAsync();
    }

    [Fact]
    public async Task A_round_is_quiet_only_while_nothing_can_become_due_within_a_second()
    {
        _fixture.Time.Advance(TimeSpan.FromSeconds(1));
        Assert.True(await _health.UpdateAsync());
        _fixture.Time.Advance(TimeSpan.FromSeconds(0.5));
        Assert.False(await _health.UpdateAsync());

        SetResult("web2", 2, false, CheckOutcome.Refused);
        await Round();

        Assert.False(await _health.UpdateAsync());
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
            await _fixture.Registry.Endpoints.UpdateAsync(Of(name).Id, null, new() { Labels = RuntimeStates.With(null, runtime) });
        SetResult("web2", 2, false, CheckOutcome.Refused);
        await Pass(TimeSpan.FromSeconds(20));
        Assert.All(["late", "web1", "web2"], name => Assert.Equal(EndpointState.Healthy, State(name)));
    }

    [Fact]
    public async Task A_pass_for_another_service_does_not_admit_an_endpoint()
    {
        await AddAsync("moved", 1);
        _standings["1/moved"] = _standings["1/moved"] with { Service = "other" };
        await Round();
        Assert.Equal(EndpointState.Starting, State("moved"));
        _standings["1/moved"] = _standings["1/moved"] with { Service = "web" };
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
        Assert.Contains("one-sided", _health.Held("id-web1-net"), StringComparison.Ordinal);
        Assert.Equal(2, _fixture.Events.Since(0).Count(e => e is { Kind: "endpoint", Action: "held" }));
    }

    [Fact]
    public async Task A_registry_that_hears_nothing_for_four_minutes_removes_nobody()
    {
        // No heartbeat, no report: all this manager knows is that it knows nothing.
        _hostAnswers = _ => false;
        for (var i = 0; i < 240; i++)
        {
            _fixture.Time.Advance(TimeSpan.FromSeconds(1));
            await _health.UpdateAsync();
        }
        Assert.All(["web1", "web2", "web3"], name => Assert.Equal(EndpointState.Healthy, State(name)));
    }

    [Fact]
    public async Task A_dead_host_is_out_within_six_seconds_when_its_peers_say_so()
    {
        var died = _fixture.Time.GetUtcNow();
        while (State("web2") == EndpointState.Healthy && _fixture.Time.GetUtcNow() - died < TimeSpan.FromSeconds(30))
        {
            await Pass(TimeSpan.FromMilliseconds(500), except: 2);
            foreach (var peer in new[] { 1, 3 }.Where(peer => Asked(peer).Contains("web2-net")))
                SetResult("web2", peer, false, CheckOutcome.NoAnswer);
        }
        Assert.Equal(EndpointState.Unreachable, State("web2"));
        Assert.InRange(_fixture.Time.GetUtcNow() - died, TimeSpan.FromSeconds(4), TimeSpan.FromSeconds(6));
        await _health.UpdateAsync();
        Assert.Equal(NodeState.Down, _fixture.Registry.Current.Nodes[RegistryFixture.Node(2).Id].State);

        // It returns: by passing, and with a quarter of its weight.
        await Pass(TimeSpan.FromSeconds(12));
        Assert.Equal((EndpointState.Recovering, 2), (State("web2"), Of("web2").RampEighths));
    }

    [Fact]
    public async Task A_host_without_containers_is_down_within_ten_seconds_of_its_death_but_not_while_its_kernel_answers()
    {
        await _fixture.Registry.Endpoints.RemoveAsync("web2", null);
        await Pass(TimeSpan.FromSeconds(20), except: 2);
        Assert.Equal(NodeState.Ready, NodeStateOf(2));

        await Round();
        _hostAnswers = _ => false;
        for (var i = 0; i < 16; i++)
            await Pass(TimeSpan.FromMilliseconds(500), except: 2);
        Assert.Equal(NodeState.Down, NodeStateOf(2));
        Assert.Contains("its host does not answer on TCP port 7373",
            Assert.Single(_fixture.Events.Since(0), e => e.Action == "down").Message, StringComparison.Ordinal);

        await Round();
        Assert.Equal(NodeState.Ready, NodeStateOf(2));
    }

    [Fact]
    public async Task A_dead_host_whose_containers_no_node_can_probe_is_down_and_out_within_ten_seconds()
    {
        _hostAnswers = _ => false;
        await _fixture.Registry.Endpoints.RemoveAsync("web2", null);
        await _fixture.NetworkAsync("alone", "10.2.0.0/16");
        await _fixture.EndpointAsync("lonely", "alone", node: 2);
        await _fixture.Registry.Endpoints.UpdateAsync("lonely", null, new EndpointUpdateRequest { State = EndpointState.Healthy });

        await Pass(TimeSpan.FromSeconds(9), except: 2);

        Assert.Equal((NodeState.Down, EndpointState.Unreachable),
            (NodeStateOf(2), _fixture.Registry.Current.Endpoints["id-lonely-alone"].State));
    }

    [Fact]
    public async Task A_node_that_only_the_manager_cannot_reach_is_not_down()
    {
        _hostAnswers = _ => false;
        SetResult("web2", 3, true, CheckOutcome.Pass);
        await Pass(TimeSpan.FromSeconds(20), except: 2);

        Assert.Equal((NodeState.Ready, EndpointState.Healthy), (NodeStateOf(2), State("web2")));
    }

    [Theory]
    [InlineData(false, EndpointState.Unreachable)]
    [InlineData(true, EndpointState.Healthy)]
    public async Task A_new_manager_waits_for_probes_of_a_node_that_it_has_never_heard(bool isUnadmitted, EndpointState later)
    {
        await _fixture.Registry.Nodes.RegisterAsync(RegistryFixture.Node(4));
        await _fixture.NetworkAsync("alone", "10.2.0.0/16");
        await _fixture.ServiceAsync("lonely", "alone", "80");
        foreach (var name in new[] { "lonely1", "lonely2", "lonely3" })
        {
            await _fixture.EndpointAsync(name, "alone", node: name == "lonely1" ? 4 : 1, service: "lonely");
            await _fixture.Registry.Endpoints.UpdateAsync(name, null, new EndpointUpdateRequest { State = EndpointState.Healthy });
        }
        var node = RegistryFixture.Node(4) with { State = NodeState.Unmanaged, Unadmitted = isUnadmitted };
        await _fixture.Store.CommitAsync(
            new Transaction { Puts = [new Put(Kinds.Node.Key(node.Id), JsonSerializer.SerializeToUtf8Bytes(node, Kinds.Node.Json))] });
        await Eventually.True(() => _fixture.Registry.Current.Nodes[node.Id].State == NodeState.Unmanaged);

        await Pass(TimeSpan.FromSeconds(20), distrusted: 1);
        Assert.Equal(EndpointState.Healthy, Now());

        // The registry counts silence only while its own timer keeps up with the clock.
        for (var i = 0; i < 1000 && !_fixture.Registry.Heartbeats.IsSilent(node.Id); i++)
        {
            await Pass(TimeSpan.FromSeconds(1), distrusted: 1);
            await Task.Delay(5);
        }
        await Round(distrusted: 1);
        Assert.Equal(later, Now());

        EndpointState Now() => _fixture.Registry.Current.Endpoints["id-lonely1-alone"].State;
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_node_that_the_silent_one_cannot_know_is_not_asked_to_probe_it(bool isUnadmitted)
    {
        await _fixture.NetworkAsync("other", "10.2.0.0/16");
        await _fixture.EndpointAsync("early", "other", node: 1);
        await _fixture.EndpointAsync("frozen", "other", node: 2);
        await _fixture.Registry.Endpoints.UpdateAsync("frozen", null, new EndpointUpdateRequest { State = EndpointState.Healthy });
        _fixture.Time.Advance(TimeSpan.FromMilliseconds(100));
        if (!isUnadmitted)
            await Round();
        _fixture.Time.Advance(TimeSpan.FromMilliseconds(100));
        await _fixture.EndpointAsync("late", "other", node: 3);
        if (isUnadmitted)
        {
            // As far as heartbeats tell, it could know the late node.
            await Round();
            var node = _fixture.Registry.Current.Nodes[RegistryFixture.Node(2).Id] with { Unadmitted = true };
            await _fixture.Store.CommitAsync(
                new Transaction { Puts = [new Put(Kinds.Node.Key(node.Id), JsonSerializer.SerializeToUtf8Bytes(node, Kinds.Node.Json))] });
            await Eventually.True(() => _fixture.Registry.Current.Nodes[node.Id].Unadmitted);
        }

        _fixture.Time.Advance(HealthInput.ProbeAfter);
        await Round(except: 2);

        Assert.Contains(Asked(1), id => id.StartsWith("frozen", StringComparison.Ordinal));
        Assert.DoesNotContain(Asked(3), id => id.StartsWith("frozen", StringComparison.Ordinal));
    }

    [Fact]
    public async Task Where_nobody_else_can_be_asked_the_nodes_lease_decides()
    {
        await _fixture.NetworkAsync("alone", "10.2.0.0/16");
        await _fixture.Registry.Services.CreateAsync(new ServiceCreateRequest { Name = "lonely", Network = "alone", Ports = ["80"] });
        foreach (var name in new[] { "lonely1", "lonely2", "lonely3" })
        {
            await _fixture.EndpointAsync(name, "alone", node: name == "lonely1" ? 2 : 1, service: "lonely");
            await _fixture.Registry.Endpoints.UpdateAsync(name, null, new EndpointUpdateRequest { State = EndpointState.Healthy });
        }
        var died = _fixture.Time.GetUtcNow();
        bool IsOut() => _fixture.Registry.Current.Endpoints["id-lonely1-alone"].State == EndpointState.Unreachable;
        // Node 3 has nothing in that network, and node 1 distrusts itself.
        while (_fixture.Time.GetUtcNow() - died < TimeSpan.FromSeconds(29))
        {
            await Pass(TimeSpan.FromMilliseconds(500), except: 2, distrusted: 1);
            Assert.False(IsOut());
        }
        // The registry looks for nodes whose lease is over on a timer of its own.
        for (var i = 0; i < 1000 && !IsOut(); i++)
        {
            await Pass(TimeSpan.FromMilliseconds(500), except: 2, distrusted: 1);
            await Task.Delay(5);
        }
        Assert.True(IsOut());
    }

    [Fact]
    public async Task A_frozen_daemon_on_a_living_host_costs_no_endpoint()
    {
        for (var i = 0; i < 80; i++)
        {
            await Pass(TimeSpan.FromMilliseconds(500), except: 2);
            foreach (var peer in new[] { 1, 3 }.Where(peer => Asked(peer).Contains("web2-net")))
                SetResult("web2", peer, true, CheckOutcome.Pass);
        }
        Assert.Equal(EndpointState.Healthy, State("web2"));
        Assert.Contains("the backend's node sends no heartbeat", _health.Held("id-web2-net"), StringComparison.Ordinal);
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
        Assert.Contains("is ignored", _health.Held("id-web4-net"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Most_of_a_service_failing_at_once_is_confirmed_by_others_first()
    {
        await Pass(TimeSpan.FromSeconds(20));
        SetResult("web1", 1, false, CheckOutcome.BadAnswer);
        SetResult("web2", 2, false, CheckOutcome.BadAnswer);
        await Round();
        Assert.All(["web1", "web2"], name => Assert.Equal(EndpointState.Healthy, State(name)));
        Assert.Contains("would be removed at once", _health.Held("id-web1-net"), StringComparison.Ordinal);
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
        Assert.True(_fixture.Registry.Current.BackendsOf(_service).InPanic);
        var plan = VipPlanner.Plan(TestRegistry.InputOf(_fixture.Registry.Current, RegistryFixture.Node(1).Id, _fixture.Time.GetUtcNow()));
        Assert.All(plan.Networks.Single().Services.Single().RealServers, server => Assert.Equal(8, server.Weight));
        Assert.Contains(_fixture.Events.Since(0), e => e is { Kind: "service", Action: "panic" });
    }

    [Fact]
    public async Task Whom_clients_fare_badly_with_goes_when_a_check_confirms_it_and_a_tenth_of_the_service_at_most()
    {
        await _fixture.Registry.Services.UpdateAsync("web", null, new ServiceUpdateRequest { Health = ["eject=10"] });
        for (var i = 4; i <= 10; i++)
            await AddAsync($"web{i}", 1);
        await Pass(TimeSpan.FromSeconds(20));
        _signs = [.. Enumerable.Range(1, 10).Select(
            i => new PassiveSign { EndpointId = $"id-web{i}-net", Flows = 20, Troubled = i switch { 4 => 15, 5 => 12, _ => 0 } })];
        await Round();
        Assert.Equal(EndpointState.Healthy, State("web4"));
        Assert.Contains("15 of 20 client connections", _health.Held("id-web4-net"), StringComparison.Ordinal);
        Assert.Contains("web4-net", Asked(2));

        // One failure each, which alone would be the first of three.
        SetResult("web4", 1, null, CheckOutcome.NoAnswer);
        SetResult("web5", 1, null, CheckOutcome.NoAnswer);
        await Round();
        Assert.Equal((EndpointState.Unhealthy, EndpointState.Healthy), (State("web4"), State("web5")));
        Assert.Contains("eject limit is reached", _health.Held("id-web5-net"), StringComparison.Ordinal);
        Assert.Contains(_fixture.Events.Since(0), e => e is { Action: "health", Message: { } message } && message.Contains("ejected: " +
            "15 of 20 client connections", StringComparison.Ordinal));

        // It is over after the hold time, by passing.
        _signs = [];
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
        await _fixture.Registry.Endpoints.UpdateAsync("web1", null, new EndpointUpdateRequest { State = EndpointState.Draining });
        SetResult("web1", 1, false, CheckOutcome.Refused);
        await Round();
        Assert.Equal(EndpointState.Draining, State("web1"));
        await _fixture.Registry.Endpoints.RemoveAsync("web1", null);
        await _fixture.Registry.Endpoints.RemoveAsync("web2", null);
        Assert.Single(_fixture.Registry.Current.EndpointsOf(_service));
    }

    [Fact]
    public async Task A_drain_is_done_when_every_node_has_it_and_no_flow_is_left()
    {
        await _fixture.Registry.Endpoints.UpdateAsync("web1", null, new EndpointUpdateRequest { State = EndpointState.Draining });
        Assert.Equal(["n1", "n2", "n3"], _health.Drain(Of("web1")).Waiting);
        await Round(flows: 2);
        var report = _health.Drain(Of("web1"));
        Assert.Equal((false, 0, 2L), (report.Done, report.Waiting.Count, report.Flows["n2"]));
        await Round();
        Assert.True(_health.Drain(Of("web1")).Done);

        await Round(flows: 2);
        await Pass(TimeSpan.FromSeconds(31), flows: 2);
        report = _health.Drain(Of("web1"));
        Assert.Equal((true, true), (report.Done, report.DeadlinePassed));
    }

    [Fact]
    public async Task A_drain_past_its_timeout_waits_a_little_for_the_nodes_counts_of_connections()
    {
        await _fixture.Registry.Endpoints.UpdateAsync("web1", null, new EndpointUpdateRequest { State = EndpointState.Draining });
        await Round(except: 2);
        await _fixture.Registry.Heartbeats.ReceiveAsync(
            new HeartbeatRequest { NodeId = RegistryFixture.Node(2).Id, AppliedRevision = _fixture.Registry.Current.Revision });
        DrainReport After(int seconds) =>
            _health.Drain(Of("web1") with { StateSinceUnixMs = Of("web1").StateSinceUnixMs - seconds * 1000 });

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
        var before = _fixture.Registry.Current.Revision;
        await Round();
        Assert.All(Enumerable.Range(0, 600), i => Assert.Equal(EndpointState.Healthy, State($"many{i}")));
        Assert.InRange(_fixture.Registry.Current.Revision - before, 1, 8);
    }

    [Theory]
    [InlineData("ttl:60s", 1)]
    [InlineData("exec:true", 4)]
    public async Task What_an_only_instance_finds_about_itself_is_no_question_of_who_reaches_it(string check, int inARow)
    {
        await _fixture.Registry.Services.CreateAsync(
            new ServiceCreateRequest { Name = "beat", Network = "net", Ports = ["80"], Health = [check] });
        await _fixture.EndpointAsync("beat1", node: 1, service: "beat");
        SetResult("beat1", 1, true, CheckOutcome.Pass);
        await Pass(TimeSpan.FromSeconds(20));
        Assert.Equal(EndpointState.Healthy, State("beat1"));

        SetResult("beat1", 1, false, CheckOutcome.BadAnswer);
        _standings["1/beat1"] = _standings["1/beat1"] with { InARow = inARow };
        await Round();

        Assert.Equal(EndpointState.Unhealthy, State("beat1"));
        Assert.DoesNotContain("beat1-net", Asked(2));
    }

    private async Task AddAsync(string name, int node, bool? passing = true)
    {
        await _fixture.EndpointAsync(name, node: node, service: "web");
        if (passing is { } verdict)
            SetResult(name, node, verdict, CheckOutcome.Pass);
    }

    private void SetResult(string name, int node, bool? passing, CheckOutcome outcome) => _standings[$"{node}/{name}"] = new CheckStanding
    {
        EndpointId = $"id-{name}-net",
        Passing = passing,
        Outcome = outcome,
        InARow = 3,
        Reason = outcome == CheckOutcome.Pass ? "" : $"{outcome}",
        AtUnixMs = _fixture.Time.GetUtcNow().ToUnixTimeMilliseconds(),
    };

    /// <summary>Time goes by, with heartbeats and reports each second.</summary>
    private async Task Pass(TimeSpan time, int except = 0, int distrusted = 0, long flows = 0)
    {
        var step = time < TimeSpan.FromSeconds(1) ? time : TimeSpan.FromSeconds(1);
        for (var gone = TimeSpan.Zero; gone < time; gone += step)
        {
            _fixture.Time.Advance(step);
            await Round(except, distrusted, flows);
        }
    }

    private async Task Round(int except = 0, int distrusted = 0, long flows = 0)
    {
        for (var node = 1; node <= 3; node++)
        {
            if (node == except)
                continue;
            var id = RegistryFixture.Node(node).Id;
            await _fixture.Registry.Heartbeats.ReceiveAsync(
                new HeartbeatRequest { NodeId = id, AppliedRevision = _fixture.Registry.Current.Revision });
            _health.Report(new HealthReport
            {
                NodeId = id,
                Full = true,
                Distrusted = node == distrusted,
                Standings =
                    [.. _standings.Where(entry => entry.Key.StartsWith($"{node}/", StringComparison.Ordinal)).Select(entry => entry.Value)],
                Signs = node == 3 ? _signs : [],
                Flows = node == 2 && flows > 0 ? new Dictionary<string, long> { ["id-web1-net"] = flows } : new Dictionary<string, long>(),
                FlowsRevision = _fixture.Registry.Current.Revision,
            });
        }
        // A second round: what the first one asked of peers may be answered already.
        await _health.UpdateAsync();
        await _health.UpdateAsync();
    }

    private IReadOnlyList<string> Asked(int node) =>
        [.. _health.TasksAsync(RegistryFixture.Node(node).Id, -1, TimeSpan.Zero, CancellationToken.None).Result.Tasks.Select(
            task => task.EndpointId["id-".Length..])];

    private NodeState NodeStateOf(int node) => _fixture.Registry.Current.Nodes[RegistryFixture.Node(node).Id].State;

    private Endpoint Of(string name) => _fixture.Registry.Current.Endpoints[$"id-{name}-net"];

    private EndpointState State(string name) => Of(name).State;
}
