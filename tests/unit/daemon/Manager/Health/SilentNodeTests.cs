using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Health;

/// <summary>What the health controller makes of a node whose heartbeats stop.</summary>
public sealed class SilentNodeTests : HealthControllerBed
{
    [Fact]
    public async Task A_registry_that_hears_nothing_for_four_minutes_removes_nobody()
    {
        // No heartbeat, no report: all this manager knows is that it knows nothing.
        HostAnswers = _ => false;
        for (var i = 0; i < 240; i++)
        {
            Fixture.Time.Advance(TimeSpan.FromSeconds(1));
            await Controller.UpdateAsync();
        }
        Assert.All(["web1", "web2", "web3"], name => Assert.Equal(EndpointState.Healthy, State(name)));
    }

    [Fact]
    public async Task A_dead_host_is_out_within_six_seconds_when_its_peers_say_so()
    {
        var died = Fixture.Time.GetUtcNow();
        while (State("web2") == EndpointState.Healthy && Fixture.Time.GetUtcNow() - died < TimeSpan.FromSeconds(30))
        {
            await Pass(TimeSpan.FromMilliseconds(500), except: 2);
            foreach (var peer in new[] { 1, 3 }.Where(peer => Asked(peer).Contains("web2-net")))
                SetResult("web2", peer, false, CheckOutcome.NoAnswer);
        }
        Assert.Equal(EndpointState.Unreachable, State("web2"));
        Assert.InRange(Fixture.Time.GetUtcNow() - died, TimeSpan.FromSeconds(4), TimeSpan.FromSeconds(6));
        await Controller.UpdateAsync();
        Assert.Equal(NodeState.Down, Fixture.Registry.Current.Nodes[RegistryFixture.Node(2).Id].State);

        // It returns: by passing, and with a quarter of its weight.
        await Pass(TimeSpan.FromSeconds(12));
        Assert.Equal((EndpointState.Recovering, 2), (State("web2"), Of("web2").RampEighths));
    }

    [Fact]
    public async Task A_host_without_containers_is_down_within_ten_seconds_of_its_death_but_not_while_its_kernel_answers()
    {
        await Fixture.Registry.Endpoints.RemoveAsync("web2", null);
        await Pass(TimeSpan.FromSeconds(20), except: 2);
        Assert.Equal(NodeState.Ready, NodeStateOf(2));

        await Round();
        HostAnswers = _ => false;
        for (var i = 0; i < 16; i++)
            await Pass(TimeSpan.FromMilliseconds(500), except: 2);
        Assert.Equal(NodeState.Down, NodeStateOf(2));
        Assert.Contains("its host does not answer on TCP port 7373",
            Assert.Single(Fixture.Events.Since(0), e => e.Action == "down").Message, StringComparison.Ordinal);

        await Round();
        Assert.Equal(NodeState.Ready, NodeStateOf(2));
    }

    [Fact]
    public async Task A_dead_host_whose_containers_no_node_can_probe_is_down_and_out_within_ten_seconds()
    {
        HostAnswers = _ => false;
        await Fixture.Registry.Endpoints.RemoveAsync("web2", null);
        await Fixture.NetworkAsync("alone", "10.2.0.0/16");
        await Fixture.EndpointAsync("lonely", "alone", node: 2);
        await Fixture.Registry.Endpoints.UpdateAsync("lonely", null, new EndpointUpdateRequest { State = EndpointState.Healthy });

        await Pass(TimeSpan.FromSeconds(9), except: 2);

        Assert.Equal((NodeState.Down, EndpointState.Unreachable),
            (NodeStateOf(2), Fixture.Registry.Current.Endpoints["id-lonely-alone"].State));
    }

    [Fact]
    public async Task A_node_that_only_the_manager_cannot_reach_is_not_down()
    {
        HostAnswers = _ => false;
        SetResult("web2", 3, true, CheckOutcome.Pass);
        await Pass(TimeSpan.FromSeconds(20), except: 2);

        Assert.Equal((NodeState.Ready, EndpointState.Healthy), (NodeStateOf(2), State("web2")));
    }

    [Theory]
    [InlineData(false, EndpointState.Unreachable)]
    [InlineData(true, EndpointState.Healthy)]
    public async Task A_new_manager_waits_for_probes_of_a_node_that_it_has_never_heard(bool isUnadmitted, EndpointState later)
    {
        await Fixture.Registry.Nodes.RegisterAsync(RegistryFixture.Node(4));
        await Fixture.NetworkAsync("alone", "10.2.0.0/16");
        await Fixture.ServiceAsync("lonely", "alone", "80");
        foreach (var name in new[] { "lonely1", "lonely2", "lonely3" })
        {
            await Fixture.EndpointAsync(name, "alone", node: name == "lonely1" ? 4 : 1, service: "lonely");
            await Fixture.Registry.Endpoints.UpdateAsync(name, null, new EndpointUpdateRequest { State = EndpointState.Healthy });
        }
        var node = RegistryFixture.Node(4) with { State = NodeState.Unmanaged, Unadmitted = isUnadmitted };
        await Fixture.Store.CommitAsync(
            new Transaction { Puts = [new Put(Kinds.Node.Key(node.Id), JsonSerializer.SerializeToUtf8Bytes(node, Kinds.Node.Json))] });
        await Eventually.True(() => Fixture.Registry.Current.Nodes[node.Id].State == NodeState.Unmanaged);

        await Pass(TimeSpan.FromSeconds(20), distrusted: 1);
        Assert.Equal(EndpointState.Healthy, Now());

        // The registry counts silence only while its own timer keeps up with the clock.
        for (var i = 0; i < 1000 && !Fixture.Registry.Heartbeats.IsSilent(node.Id); i++)
        {
            await Pass(TimeSpan.FromSeconds(1), distrusted: 1);
            await Task.Delay(5);
        }
        await Round(distrusted: 1);
        Assert.Equal(later, Now());

        EndpointState Now() => Fixture.Registry.Current.Endpoints["id-lonely1-alone"].State;
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_node_that_the_silent_one_cannot_know_is_not_asked_to_probe_it(bool isUnadmitted)
    {
        await Fixture.NetworkAsync("other", "10.2.0.0/16");
        await Fixture.EndpointAsync("early", "other", node: 1);
        await Fixture.EndpointAsync("frozen", "other", node: 2);
        await Fixture.Registry.Endpoints.UpdateAsync("frozen", null, new EndpointUpdateRequest { State = EndpointState.Healthy });
        Fixture.Time.Advance(TimeSpan.FromMilliseconds(100));
        if (!isUnadmitted)
            await Round();
        Fixture.Time.Advance(TimeSpan.FromMilliseconds(100));
        await Fixture.EndpointAsync("late", "other", node: 3);
        if (isUnadmitted)
        {
            // As far as heartbeats tell, it could know the late node.
            await Round();
            var node = Fixture.Registry.Current.Nodes[RegistryFixture.Node(2).Id] with { Unadmitted = true };
            await Fixture.Store.CommitAsync(
                new Transaction { Puts = [new Put(Kinds.Node.Key(node.Id), JsonSerializer.SerializeToUtf8Bytes(node, Kinds.Node.Json))] });
            await Eventually.True(() => Fixture.Registry.Current.Nodes[node.Id].Unadmitted);
        }

        Fixture.Time.Advance(HealthInput.ProbeAfter);
        await Round(except: 2);

        Assert.Contains(Asked(1), id => id.StartsWith("frozen", StringComparison.Ordinal));
        Assert.DoesNotContain(Asked(3), id => id.StartsWith("frozen", StringComparison.Ordinal));
    }

    [Fact]
    public async Task Where_nobody_else_can_be_asked_the_nodes_lease_decides()
    {
        await Fixture.NetworkAsync("alone", "10.2.0.0/16");
        await Fixture.Registry.Services.CreateAsync(new ServiceCreateRequest { Name = "lonely", Network = "alone", Ports = ["80"] });
        foreach (var name in new[] { "lonely1", "lonely2", "lonely3" })
        {
            await Fixture.EndpointAsync(name, "alone", node: name == "lonely1" ? 2 : 1, service: "lonely");
            await Fixture.Registry.Endpoints.UpdateAsync(name, null, new EndpointUpdateRequest { State = EndpointState.Healthy });
        }
        var died = Fixture.Time.GetUtcNow();
        bool IsOut() => Fixture.Registry.Current.Endpoints["id-lonely1-alone"].State == EndpointState.Unreachable;
        // Node 3 has nothing in that network, and node 1 distrusts itself.
        while (Fixture.Time.GetUtcNow() - died < TimeSpan.FromSeconds(29))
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
        Assert.Contains("the backend's node sends no heartbeat", Controller.Held("id-web2-net"), StringComparison.Ordinal);
    }
}
