using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Sync;
using OverlayNet.UnitTests.Kernel.Loops;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Sync;

public sealed class SnapshotFollowerTests : IAsyncDisposable
{
    private readonly TempDirectory _directory = new();
    private readonly FakeManager _manager = new();
    private readonly CancellationTokenSource _stop = new();
    private readonly SnapshotFile _file;
    private readonly SnapshotFollower _follower;
    private Task _running = Task.CompletedTask;

    public SnapshotFollowerTests()
    {
        _file = new SnapshotFile(_directory.Path);
        _follower = new SnapshotFollower(_manager.Client(), _file, TimeProvider.System, NullLogger<SnapshotFollower>.Instance);
    }

    [Fact]
    public void It_begins_with_what_the_run_before_had()
    {
        Assert.False(_follower.Synced);
        _file.Save(With([Own(NodeA, 2)]));

        _follower.Load();

        Assert.True(_follower.Synced);
        Assert.Equal(7, _follower.Current.Revision);
        Assert.False(_follower.Confirmed.IsCompleted);
    }

    [Fact]
    public async Task It_takes_in_each_change_and_asks_on_from_there_when_a_stream_ends()
    {
        var stream = await Begin();
        await stream.Send(Put(8, Endpoint("e1", NodeA, 11)));
        await Reach(8);
        Assert.Contains("e1", _follower.Current.Endpoints.Keys);
        stream.End();

        stream = await _manager.StreamFrom(8);
        await stream.Send(new WatchMessage { Revision = 9, Changes = [new RegistryChange { DeletedKind = "endpoint", DeletedId = "e1" }] });

        await Reach(9);
        Assert.DoesNotContain("e1", _follower.Current.Endpoints.Keys);
        // What is known is on disk a moment later.
        await Eventually.True(() => _file.Load()?.Revision == 9);
    }

    [Fact]
    public async Task The_last_change_is_on_disk_when_it_has_stopped()
    {
        var stream = await Begin();
        await stream.Send(Put(8, Endpoint("e1", NodeA, 11)));
        await Eventually.True(() => _file.Load()?.Revision == 8);
        await stream.Send(Put(9, Endpoint("e2", NodeA, 12)));
        await Reach(9);

        await _stop.CancelAsync();
        await _running;

        Assert.Equal(9, _file.Load()?.Revision);
    }

    [Fact]
    public async Task A_line_that_is_no_message_costs_the_stream_and_nothing_else()
    {
        var stream = await Begin();
        await stream.Send("{ this is no JSON");

        stream = await _manager.StreamFrom(7);
        await stream.Send(Put(8, Endpoint("e1", NodeA, 11)));

        await Reach(8);
    }

    [Fact]
    public async Task After_a_change_that_cannot_be_taken_in_it_asks_for_everything()
    {
        var stream = await Begin();
        // A null where an object belongs.
        await stream.Send("""{"revision":8,"changes":[null]}""");

        stream = await _manager.StreamFrom(-1);
        await stream.Send(Whole(9));

        await Reach(9);
    }

    [Fact]
    public async Task A_listener_that_fails_keeps_no_change_back()
    {
        var heard = new List<long>();
        _follower.Traced += _ => throw new InvalidOperationException("a listener's own fault");
        _follower.Traced += message => heard.Add(message.Revision);
        var stream = await Begin();

        await stream.Send(
            Put(8, Endpoint("e1", NodeA, 11)) with { TraceParent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01" });

        await Reach(8);
        Assert.Equal([8], heard);
    }

    [Fact]
    public async Task A_restored_registry_is_applied_only_once_it_has_this_nodes_report()
    {
        var (own, ended) = (Endpoint("own", NodeA, 11), Endpoint("ended", NodeB, 12));
        _file.Save(Snapshot.From(With([own, ended]).ToContract() with { Incarnation = 1 }));
        var follower = new SnapshotFollower(_manager.Client(), _file, TimeProvider.System, NullLogger<SnapshotFollower>.Instance,
            (_, _, _) => Task.FromResult(new AssertResponse { Revision = 8, Accepted = true }));
        follower.Load();
        var applied = new System.Collections.Concurrent.ConcurrentQueue<long>();
        follower.Twin = () =>
        {
            applied.Enqueue(follower.Committed.Incarnation);
            return null;
        };
        _running = follower.Loops.RunAsync(_stop.Token);
        var restored = new WatchMessage { Incarnation = 2, Revision = 7, Snapshot = With([]).ToContract() with { Incarnation = 2 } };

        await (await _manager.StreamFrom(7)).Send(restored);
        var stream = await _manager.StreamFrom(7);
        await stream.Send(restored);
        await stream.Send(Put(8, own) with { Incarnation = 2 });

        await Eventually.True(() => follower.Current.Revision == 8);
        Assert.Single(applied);
        Assert.Equal(["own"], follower.Current.Endpoints.Keys);
    }

    [Fact]
    public async Task A_held_endpoint_that_is_retired_while_a_change_arrives_stays_retired()
    {
        var stream = await Begin();
        await stream.Send(Put(8, Endpoint("alive", NodeA, 11)));
        await stream.Send(Put(9, Endpoint("dead", NodeA, 12)));
        await stream.Send(new WatchMessage { Incarnation = 2, Revision = 7, Snapshot = With([]).ToContract() with { Incarnation = 2 } });
        await Eventually.True(() => _follower.Held.ContainsKey("dead"));
        _follower.Advancing += (_, _) => _follower.Retire("dead");

        await stream.Send(Put(8, Endpoint("new", NodeB, 13)) with { Incarnation = 2 });

        await Reach(8);
        Assert.Contains("alive", _follower.Current.Endpoints.Keys);
        Assert.DoesNotContain("dead", _follower.Current.Endpoints.Keys);
    }

    [Fact]
    public async Task It_stops_at_any_moment()
    {
        for (var sent = 0; sent < 20; sent++)
        {
            using var stop = new CancellationTokenSource();
            var manager = new FakeManager();
            var follower = new SnapshotFollower(manager.Client(), _file, TimeProvider.System, NullLogger<SnapshotFollower>.Instance);
            var running = follower.Loops.RunAsync(stop.Token);
            if (sent > 0)
            {
                var stream = await manager.StreamFrom(-1);
                await stream.Send(Whole(7));
                for (var i = 1; i < sent; i++)
                    await stream.Send(Put(7 + i, Endpoint($"e{i}", NodeA, 11 + i)));
            }
            await stop.CancelAsync();
            await running.WaitAsync(TimeSpan.FromSeconds(60));
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _running;
        _stop.Dispose();
        _directory.Dispose();
    }

    private static WatchMessage Whole(long revision) => new()
    {
        Revision = revision,
        Snapshot = With([Own(NodeA, 2)]).Apply(new WatchMessage { Revision = revision }).ToContract(),
    };

    private static WatchMessage Put(long revision, Endpoint endpoint) =>
        new() { Revision = revision, Changes = [new RegistryChange { Endpoint = endpoint }] };

    private async Task<FakeManager.WatchStream> Begin()
    {
        _running = _follower.Loops.RunAsync(_stop.Token);
        var stream = await _manager.StreamFrom(-1);
        await stream.Send(Whole(7));
        await Reach(7);
        return stream;
    }

    private Task Reach(long revision) => _follower.WaitForAsync(revision, CancellationToken.None).WaitAsync(TimeSpan.FromSeconds(60));
}
