using System.Net;
using System.Text.Json;
using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Sync;
using OverlayNet.UnitTests.Daemon.Sync;
using OverlayNet.UnitTests.Kernel.Loops;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Health;

/// <summary>A restored registry lacks a container that runs on this node, and refuses the first attempt to register it again.</summary>
public sealed class HeldEndpointsTests : IAsyncLifetime
{
    private static readonly Endpoint Running = Endpoint("running", NodeA, 11, netns: "/proc/self/ns/net");
    private readonly TempDirectory _directory = new();
    private readonly FakeManager _manager = new();
    private readonly CancellationTokenSource _stop = new();
    private readonly List<string> _events = [];
    private readonly SnapshotFollower _follower;
    private readonly HeldEndpoints _held;
    private Task _following = Task.CompletedTask;

    public HeldEndpointsTests()
    {
        var client = _manager.Client();
        _follower = new(client, new SnapshotFile(_directory.Path), TimeProvider.System, NullLogger<SnapshotFollower>.Instance);
        _held = new(NodeA, client, _follower, _ => null, (_, action, _, _, _) => _events.Add(action), TimeProvider.System,
            NullLogger.Instance);
    }

    public async ValueTask InitializeAsync()
    {
        _following = _follower.Loops.RunAsync(_stop.Token);
        var stream = await _manager.StreamFrom(-1);
        await stream.Send(new WatchMessage { Revision = 7, Snapshot = With([Running]).ToContract() });
        await stream.Send(new WatchMessage { Incarnation = 2, Revision = 7, Snapshot = With([]).ToContract() with { Incarnation = 2 } });
        await Eventually.True(() => _follower.Held.ContainsKey(Running.Id));
    }

    [Fact]
    public async Task It_stays_connected_while_its_address_is_reserved_and_is_registered_afterwards()
    {
        Refuse("address-taken");
        await _held.ReconcileAsync(default);

        Assert.Contains(Running.Id, _follower.Current.Endpoints.Keys);
        Assert.Empty(_events);

        (_manager.Answer, _manager.Body) = (_ => HttpStatusCode.OK, JsonSerializer.Serialize(Running, OverlayNetJson.Default.Endpoint));
        await _held.ReconcileAsync(default);

        Assert.Equal(["reassert"], _events);
    }

    [Fact]
    public async Task Another_conflict_retires_it()
    {
        Refuse("id-taken");
        await _held.ReconcileAsync(default);

        Assert.DoesNotContain(Running.Id, _follower.Current.Endpoints.Keys);
        Assert.Equal(["retire"], _events);
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _following;
        _stop.Dispose();
        _directory.Dispose();
    }

    private void Refuse(string code) => (_manager.Answer, _manager.Body) = (_ => HttpStatusCode.Conflict,
        JsonSerializer.Serialize(new ErrorBody { Code = code, Message = code }, OverlayNetJson.Default.ErrorBody));
}
