using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Registry;

/// <summary>A node and a copy of its machine at a manager.</summary>
public sealed class SessionTests
{
    private static readonly Node Worker = RegistryFixture.Node(2);

    private static HeartbeatRequest Beat(string session, string place, long startedMs, int host = 2, long number = 0) => new()
    {
        NodeId = Worker.Id,
        Address = new IPAddress([192, 0, 2, (byte)host]),
        Session = new NodeSession { Id = session, Number = number, Place = place, StartedMs = startedMs },
    };

    [Fact]
    public async Task A_copy_is_refused_from_its_first_word_on_and_the_first_machine_loses_nothing()
    {
        await using var f = await RegistryFixture.StartAsync();
        var (first, copy) = (Beat("first", "b1/d/1", 10), Beat("copy", "b2/d/1", 99, host: 9, number: 1));
        Assert.Equal(1, (await f.Registry.Heartbeats.ReceiveAsync(first)).Session);
        var revision = f.Registry.Current.Revision;
        for (var second = 0; second < 20; second++)
        {
            f.Time.Advance(TimeSpan.FromSeconds(1));
            var refused = await Assert.ThrowsAsync<RegistryException>(() => f.Registry.Heartbeats.ReceiveAsync(copy, from: "192.0.2.9"));
            Assert.Equal((409, second < 5 ? Refuse.IdentityInUse : Refuse.IdentityCopied), (refused.Status, refused.Error.Code));
            Assert.Contains("overlaynet join", refused.Error.Remedy);
            var answer = await f.Registry.Heartbeats.ReceiveAsync(first);
            Assert.Equal(((long?)1, second < 5 ? null : "192.0.2.9"), (answer.Session, answer.CopyAt));
        }
        Assert.Equal(revision, f.Registry.Current.Revision);
        Assert.Equal(Worker.Address, f.Registry.Current.Nodes[Worker.Id].Address);
        Assert.Single(f.Events.Since(0), e => e.Action == "copy-refused");

        // Its own next run takes over at once, the copy being there or not.
        Assert.Equal(2, (await f.Registry.Heartbeats.ReceiveAsync(Beat("next", "b1/d/1", 20, number: 1))).Session);
        await Assert.ThrowsAsync<RegistryException>(() => f.Registry.Heartbeats.ReceiveAsync(copy));
        await Assert.ThrowsAsync<RegistryException>(() => f.Registry.Heartbeats.ReceiveAsync(first));
    }

    [Fact]
    public async Task A_daemon_that_says_no_session_is_heard_before_and_after_one_that_does()
    {
        await using var f = await RegistryFixture.StartAsync();
        var released = new HeartbeatRequest { NodeId = Worker.Id, Version = "0.1.0" };
        Assert.Null((await f.Registry.Heartbeats.ReceiveAsync(released)).Session);
        Assert.Equal(1, (await f.Registry.Heartbeats.ReceiveAsync(Beat("first", "b1/d/1", 10))).Session);
        Assert.Null((await f.Registry.Heartbeats.ReceiveAsync(released)).Session);
        Assert.Equal(2, (await f.Registry.Heartbeats.ReceiveAsync(Beat("next", "b1/d/1", 20, number: 1))).Session);
    }

    [Fact]
    public async Task A_service_stays_on_its_node_when_that_is_renamed()
    {
        await using var f = await RegistryFixture.StartAsync(nodes: 0);
        await f.Registry.Nodes.RegisterAsync(Worker with { Features = [ServiceOptions.PlacementFeature] });
        await f.NetworkAsync();
        await f.Registry.Services.CreateAsync(new() { Name = "db", Network = "net", Nodes = [Worker.Id] });

        await f.Registry.Heartbeats.ReceiveAsync(Beat("s", "b1/d/1", 10) with { Name = "renamed" });

        Assert.Equal(["renamed"], Assert.Single(f.Registry.Current.Services.Values).Nodes!);
    }

    [Fact]
    public async Task A_node_is_followed_to_another_address_and_name_unless_another_has_them()
    {
        await using var f = await RegistryFixture.StartAsync(nodes: 3);
        await f.Registry.Heartbeats.ReceiveAsync(Beat("s", "b1/d/1", 10));

        Assert.Null((await f.Registry.Heartbeats.ReceiveAsync(Beat("s", "b1/d/1", 10, host: 22) with { Name = "renamed" })).Problem);
        Assert.Equal(("renamed", IPAddress.Parse("192.0.2.22")),
            (f.Registry.Current.Nodes[Worker.Id].Name, f.Registry.Current.Nodes[Worker.Id].Address));
        // What it had is free, what it has is not.
        await f.Registry.Nodes.RegisterAsync(Worker with { Id = "another" });
        var answer = await f.Registry.Heartbeats.ReceiveAsync(Beat("s", "b1/d/1", 10, host: 3));
        Assert.Contains("192.0.2.3", answer.Problem);
        Assert.Contains("n3", answer.Problem);
        Assert.Equal(NodeState.Ready, answer.State);
        Assert.Equal(IPAddress.Parse("192.0.2.22"), f.Registry.Current.Nodes[Worker.Id].Address);
    }
}
