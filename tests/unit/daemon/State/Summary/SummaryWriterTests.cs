using OverlayNet.Contracts;
using OverlayNet.Daemon.Diagnosis;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Summary;

public sealed class SummaryWriterTests
{
    /// <param name="steps">Each is add (+), remove (-), drain (d), weight 0 (w), pause (p) or starting (s), and a container's name. The
    /// name x is an external backend.</param>
    [Theory]
    [InlineData("", "idle")]
    [InlineData("sa", "Unknown")]
    [InlineData("sa -a", "Down")]
    [InlineData("sa -a sb", "Down")]
    [InlineData("sa da -a", "idle")]
    [InlineData("+a sb da -a -b", "Down")]
    [InlineData("+a -a", "Down")]
    [InlineData("+a pa", "Down")]
    [InlineData("+a -a sb", "Down")]
    [InlineData("+a -a +b", "Ok")]
    [InlineData("+a +b -a", "Ok")]
    [InlineData("+a da", "idle")]
    [InlineData("+a da pa -a", "idle")]
    [InlineData("+a wa -a", "idle")]
    [InlineData("+a +b da -b", "Down")]
    [InlineData("+a +b db -a -b", "Down")]
    [InlineData("+a +b da db -a -b", "idle")]
    [InlineData("+a +b -a db -b", "idle")]
    [InlineData("+a -a +b db", "idle")]
    [InlineData("+x", "Ok")]
    [InlineData("+x -x", "Down")]
    [InlineData("+x dx -x", "idle")]
    public async Task A_loss_is_told_from_a_drain_however_seldom_the_summary_is_computed(string steps, string expected)
    {
        foreach (var computedSteps in new[] { 0, 1, int.MaxValue })
        {
            await using var fixture = await StartAsync();
            var writer = Writer(fixture, fixture.Registry);
            foreach (var (index, step) in steps.Split(' ', StringSplitOptions.RemoveEmptyEntries).Index())
            {
                await RunAsync(fixture, step);
                if (index < computedSteps)
                    await writer.UpdateAsync(default);
            }
            await writer.UpdateAsync(default);

            var entry = SummaryView.Of(fixture.Registry.Current, true, true).Entries.Single(one => one.Name == "web");
            Assert.Equal((computedSteps, expected), (computedSteps, entry.Idle ? "idle" : entry.State.ToString()));
        }
    }

    [Fact]
    public async Task Neither_a_new_manager_nor_further_containers_cause_writes_and_records_end_with_their_objects()
    {
        await using var fixture = await StartAsync();
        await RunAsync(fixture, "+b");
        var planned = fixture.Registry.Current;
        await Writer(fixture, fixture.Registry).UpdateAsync(default);
        Assert.Empty(fixture.Registry.Current.EndpointChangesSince(planned)!);
        await RunAsync(fixture, "+a");
        fixture.Time.Advance(TimeSpan.FromSeconds(2));
        await using var next = await fixture.AnotherAsync();
        var (writer, before) = (Writer(fixture, next), next.Current.Health);

        foreach (var node in new[] { 1, 2 })
        {
            await BeatAsync(next, node);
            await writer.UpdateAsync(default);
            Assert.Same(before, next.Current.Health);
        }

        await next.Services.RemoveAsync("web", null, force: true);
        await writer.UpdateAsync(default);
        Assert.Equal(["manager", "node", "node"], next.Current.Health.Keys.Select(id => id.Split('/')[0]).Order(StringComparer.Ordinal));
    }

    [Theory]
    [InlineData("sa", HealthState.Unknown, HealthState.Down)]
    [InlineData("+a sb da -a", HealthState.Unknown, HealthState.Down)]
    [InlineData("+a sb", HealthState.Ok, HealthState.Degraded)]
    [InlineData("+a sb db", HealthState.Ok, HealthState.Ok)]
    public async Task Backends_have_two_minutes_to_start(string steps, HealthState first, HealthState then)
    {
        await using var fixture = await StartAsync();
        var writer = Writer(fixture, fixture.Registry);
        foreach (var step in steps.Split(' '))
            await RunAsync(fixture, step);
        for (var second = 0; second < 140; second += 7)
        {
            await BeatAsync(fixture.Registry, 1);
            await BeatAsync(fixture.Registry, 2);
            await writer.UpdateAsync(default);

            var (snapshot, expected) = (fixture.Registry.Current, second < 120 ? first : then);
            var service = snapshot.Services.Values.Single();
            Assert.Equal(expected, snapshot.HealthOf(HealthEntry.Service, service.Id)!.State);
            fixture.Time.Advance(TimeSpan.FromSeconds(7));
        }
    }

    [Theory]
    [InlineData("sa +a +b -a db -b sc +c", "")]
    [InlineData("+a -a sb +b", "ok to down: it lost its last backend|down to ok: its backends are in service")]
    [InlineData("sa -a", "unknown to down: it lost its last backend")]
    [InlineData("+a pa -a", "ok to down: its remaining backends are stopping or paused")]
    public async Task Each_change_of_state_is_one_event_and_a_first_ok_is_none(string steps, string expected)
    {
        await using var fixture = await StartAsync();
        var writer = Writer(fixture, fixture.Registry);
        await writer.UpdateAsync(default);
        foreach (var step in steps.Split(' '))
        {
            await RunAsync(fixture, step);
            await writer.UpdateAsync(default);
        }

        Assert.Equal(expected.Split('|', StringSplitOptions.RemoveEmptyEntries).Select(text => $"service web {text}, by health summary"),
            HealthEvents(fixture));
    }

    [Fact]
    public async Task Events_name_the_object_and_a_write_that_comes_second_records_none()
    {
        await using var fixture = await StartAsync();
        await Writer(fixture, fixture.Registry).UpdateAsync(default);
        var changes = fixture.Registry.Current.Health.Values.OrderBy(record => record.Id, StringComparer.Ordinal)
            .Select(record => new SummaryChange(record.Id, record, record with { State = HealthState.Degraded, Reason = "why" })).ToList();

        await fixture.Registry.Health.StoreSummaryAsync(changes, new(), default);
        await fixture.Registry.Health.StoreSummaryAsync(changes, new(), default);

        string[] objects = ["manager n1", "node n1", "node n2", "service web"];
        Assert.Equal(objects.Select(name => $"{name} ok to degraded: why, by health summary"), HealthEvents(fixture));
    }

    [Fact]
    public void The_end_of_an_unknown_state_is_an_event_if_its_start_was()
    {
        var (events, record) = (new SummaryEvents(), (HealthRecord?)null);
        Assessment[] found = [Assessment.Unknown("election"), Assessment.Ok("held"), Assessment.Unknown("silent"), Assessment.Ok("held")];

        var messages = found.Select((one, now) => events.MessageOf(new("vip/v", record, record = one.ToRecord("vip/v", record, now))));

        Assert.Equal([null, null, "ok to unknown: silent", "unknown to ok: held"], messages.ToList());
    }

    [Fact]
    public async Task Another_manager_notices_when_the_one_on_duty_does_not_write()
    {
        await using var fixture = await StartAsync();
        var standby = new SummaryWriter(fixture.Registry, RegistryFixture.Node(2).Id, TimeSpan.FromSeconds(1), fixture.Time);
        var lag = fixture.Registry.SummaryLag;
        await standby.UpdateAsync(default);
        Assert.False(lag.IsTooLong);

        fixture.Time.Advance(TimeSpan.FromSeconds(11));
        await BeatAsync(fixture.Registry, 1);
        await BeatAsync(fixture.Registry, 2);
        await standby.UpdateAsync(default);
        Assert.True(lag.IsTooLong);

        await Writer(fixture, fixture.Registry).UpdateAsync(default);
        Assert.False(lag.IsTooLong);
    }

    [Fact]
    public async Task Nodes_that_wait_for_their_turn_to_reconnect_are_not_reported()
    {
        const int nodes = 241, perSecond = 10;
        await using var fixture = await RegistryFixture.StartAsync(nodes);
        var writer = Writer(fixture, fixture.Registry);
        await PassSecondAsync(nodes);
        var before = fixture.Registry.Current.Health;

        for (var connected = perSecond; connected < nodes; connected += perSecond)
            await PassSecondAsync(connected);
        Assert.Same(before, fixture.Registry.Current.Health);
        Assert.True(fixture.Registry.SummaryLag.IsTooLong);

        for (var second = 0; second < 10; second++)
            await PassSecondAsync(nodes - 1);
        Assert.Equal($"node/{RegistryFixture.Node(nodes).Id}", Assert.Single(fixture.Registry.Current.Health.Except(before)).Key);
        Assert.False(fixture.Registry.SummaryLag.IsTooLong);

        async Task PassSecondAsync(int connected)
        {
            fixture.Time.Advance(TimeSpan.FromSeconds(1));
            for (var node = 1; node <= connected; node++)
                await BeatAsync(fixture.Registry, node);
            await writer.UpdateAsync(default);
        }
    }

    [Theory]
    [InlineData(100, 5)]
    [InlineData(250, 6)]
    public async Task A_manager_that_has_just_started_waits_longer_for_a_large_cluster_to_connect(int nodes, int seconds)
    {
        await using var fixture = await RegistryFixture.StartAsync(nodes);
        var writer = Writer(fixture, fixture.Registry);

        for (var second = 1; second <= seconds; second++)
        {
            Assert.Empty(fixture.Registry.Current.Health);
            fixture.Time.Advance(TimeSpan.FromSeconds(1));
            await BeatAsync(fixture.Registry, 1);
            await writer.UpdateAsync(default);
        }

        Assert.Equal(nodes - 1, fixture.Registry.Current.Health.Values.Count(record => record.State == HealthState.Unknown));
    }

    private static IEnumerable<string> HealthEvents(RegistryFixture fixture) =>
        fixture.Events.Since(0).Where(one => one.Action == "health").Select(one => $"{one.Kind} {one.Object} {one.Message}");

    private static SummaryWriter Writer(RegistryFixture fixture, ClusterRegistry registry) =>
        new(registry, RegistryFixture.Node(1).Id, TimeSpan.FromSeconds(1), fixture.Time);

    private static Task<HeartbeatResponse> BeatAsync(ClusterRegistry registry, int node) =>
        registry.Heartbeats.ReceiveAsync(new() { NodeId = RegistryFixture.Node(node).Id, Features = [HealthSummary.Feature] });

    private static async Task<RegistryFixture> StartAsync()
    {
        var fixture = await RegistryFixture.StartAsync();
        await fixture.NetworkAsync();
        await fixture.ServiceAsync("web", "net", "80");
        await BeatAsync(fixture.Registry, 1);
        await BeatAsync(fixture.Registry, 2);
        return fixture;
    }

    private static async Task RunAsync(RegistryFixture fixture, string step)
    {
        var (registry, name) = (fixture.Registry, step[1..]);
        if (step is ['+' or 's', not 'x'])
            await fixture.EndpointAsync(name, service: "web");
        await (step switch
        {
            "+x" => registry.Services.UpdateAsync("web", null, new ServiceUpdateRequest { Backends = ["198.51.100.7"] }),
            "-x" => registry.Services.UpdateAsync("web", null, new ServiceUpdateRequest { Backends = [] }),
            "dx" => registry.ExternalBackends.UpdateAsync("198.51.100.7", null, new() { State = EndpointState.Draining }),
            ['+', _] => registry.Endpoints.UpdateAsync(name, null, new() { State = EndpointState.Healthy }),
            ['d', _] => registry.Endpoints.UpdateAsync(name, null, new() { State = EndpointState.Draining }),
            ['w', _] => registry.Endpoints.UpdateAsync(name, null, new() { Weight = 0 }),
            ['p', _] => registry.Endpoints.UpdateAsync(name, null, new() { Labels = RuntimeStates.With(null, RuntimeState.Paused) }),
            ['-', _] => registry.Endpoints.RemoveAsync(name, null),
            _ => Task.CompletedTask,
        });
    }
}
