using OverlayNet.Contracts;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Managers;

/// <summary>Which nodes a container's start waits for, and for how long.</summary>
public sealed class PropagationTests
{
    private const long Revision = 10;
    private static readonly Task Never = Task.Delay(Timeout.Infinite);
    private readonly ManualTime _time = new();
    private readonly Propagation _propagation;
    private NodeProgress _other = new(RegistryFixture.Node(2), Revision - 1, TimeSpan.Zero, Direct: true, Never);
    private int _exchanges;

    public PropagationTests() => _propagation = new Propagation(() => Interlocked.Increment(ref _exchanges), _time);

    [Fact]
    public async Task It_waits_until_the_last_node_has_applied_the_revision()
    {
        var waiting = WaitAsync(Revision);
        Assert.False(waiting.IsCompleted);

        _other = _other with { AppliedRevision = Revision };
        _time.Advance(TimeSpan.FromMilliseconds(1));

        Assert.Empty((await waiting).Behind);
        Assert.Equal(0, _exchanges);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_heartbeat_ends_the_wait_without_a_timer(bool isDirect)
    {
        var (liveness, node) = (new NodeLiveness(_time, TimeSpan.FromSeconds(30)), _other.Node with { State = NodeState.Ready });
        var waiting = _propagation.WaitAsync(Revision, () => [liveness.Progress(node)], default);
        Assert.False(waiting.IsCompleted);

        if (isDirect)
            liveness.Heard(new() { NodeId = node.Id, AppliedRevision = Revision });
        else
            liveness.HeardElsewhere(new() { NodeId = node.Id, AppliedRevision = Revision });

        Assert.Empty((await waiting.WaitAsync(TimeSpan.FromMinutes(1))).Behind);
    }

    [Fact]
    public async Task A_node_without_heartbeats_is_named_and_not_waited_for()
    {
        _other = _other with { Age = Propagation.MaxHeartbeatAge };

        var waiting = WaitAsync(Revision);

        Assert.True(waiting.IsCompleted);
        Assert.Equal(["n2"], (await waiting).Behind);
    }

    [Fact]
    public async Task A_stuck_node_delays_one_start_and_no_more_until_it_makes_progress()
    {
        var (started, first) = (_time.GetTimestamp(), WaitAsync(Revision));
        // In steps: each pause is set only after the one before has ended.
        for (; !first.IsCompleted; await Task.Delay(1))
            _time.Advance(TimeSpan.FromSeconds(1));
        Assert.True(_time.GetElapsedTime(started) >= Propagation.Timeout);
        Assert.Equal(["n2"], (await first).Behind);

        Assert.True(WaitAsync(Revision + 1).IsCompleted);
        _other = _other with { AppliedRevision = Revision };
        Assert.False(WaitAsync(Revision + 1).IsCompleted);
    }

    [Fact]
    public void Other_managers_are_asked_about_their_nodes()
    {
        _other = _other with { Direct = false };

        Assert.False(WaitAsync(Revision).IsCompleted);
        Assert.Equal(1, _exchanges);
    }

    private Task<PropagationReport> WaitAsync(long revision) => _propagation.WaitAsync(revision,
        () => [new NodeProgress(RegistryFixture.Node(1), long.MaxValue, TimeSpan.Zero, Direct: true, Never), _other], default);
}
