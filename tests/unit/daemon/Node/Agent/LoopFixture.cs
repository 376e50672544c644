using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Sync;
using OverlayNet.UnitTests.Daemon.Sync;
using OverlayNet.UnitTests.Kernel.Loops;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Agent;

/// <summary>A node's loop over a fake manager and a fake data plane. The node has the endpoints e1, e2 and e3, whose namespaces
/// are gone, and the clock is a test's.</summary>
internal sealed class LoopFixture : IAsyncDisposable
{
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(60), Resync = TimeSpan.FromSeconds(3);
    private readonly TempDirectory _directory = new();
    private readonly CancellationTokenSource _stop = new();
    private readonly List<Task> _running = [];
    private FakeManager.WatchStream? _stream;
    private long _revision = 7;

    /// <param name="known">The run before has left a snapshot of revision 7.</param>
    public LoopFixture(bool known = true)
    {
        var file = new SnapshotFile(_directory.Path);
        if (known)
        {
            var endpoints = Enumerable.Range(1, 3).Select(i => Endpoint($"e{i}", NodeA, 10 + i, netns: $"{_directory.Path}/netns{i}"));
            file.Save(With([Own(NodeA, 2), .. endpoints]));
        }
        Follower = new SnapshotFollower(Manager.Client(), file, TimeProvider.System, NullLogger<SnapshotFollower>.Instance);
        Follower.Load();
        var facts = InputOf(Follower.Current).Node;
        Reconciler = new Reconciler(Follower, new PlanInputReader(() => facts, Time), Plane, Resync, Time, NullLogger<Reconciler>.Instance);
        Parts = new EndpointParts(NodeA, _directory.Path, Manager.Client(), Follower, () => true, TimeProvider.System);
    }

    public ManualTime Time { get; } = new();
    public FakeManager Manager { get; } = new();
    public FakePlane Plane { get; } = new();
    public SnapshotFollower Follower { get; }
    public Reconciler Reconciler { get; }
    public EndpointParts Parts { get; }
    public EndpointJournal Journal => Parts.Journal;

    /// <summary>As the next run of the daemon reads it from the same state directory.</summary>
    public EndpointJournal ResumedJournal()
    {
        var follower = new SnapshotFollower(Manager.Client(), new SnapshotFile(_directory.Path), Time,
            NullLogger<SnapshotFollower>.Instance);
        follower.Load();
        return new EndpointParts(NodeA, _directory.Path, Manager.Client(), follower, () => true, Time).Journal;
    }

    public void Start()
    {
        _running.Add(Follower.Loops.RunAsync(_stop.Token));
        _running.Add(Parts.Committer.Loop.RunAsync(TimeProvider.System, _stop.Token));
        Reconciler.Start(_stop.Token);
    }

    /// <summary>The registry changes.</summary>
    /// <returns>The new revision.</returns>
    public async Task<long> Change(params RegistryChange[] changes)
    {
        _stream ??= await Manager.StreamFrom(_revision);
        await _stream.Send(new WatchMessage { Revision = ++_revision, Changes = changes });
        return _revision;
    }

    /// <summary>In the order of the agent: the loop goes before what it tells of its work.</summary>
    public async Task Stop()
    {
        await _stop.CancelAsync();
        Reconciler.Dispose();
        await Task.WhenAll(_running).WaitAsync(Timeout);
    }

    public async ValueTask DisposeAsync()
    {
        await Stop();
        _stop.Dispose();
        _directory.Dispose();
    }
}
