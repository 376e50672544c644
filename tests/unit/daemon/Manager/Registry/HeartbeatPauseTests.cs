using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Registry;

public sealed class HeartbeatPauseTests
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(30), Pause = TimeSpan.FromSeconds(4);
    private readonly ManualTime _time = new();
    private readonly Node _node = RegistryFixture.Node(2);

    [Theory]
    [InlineData(100, NodeRole.Worker, true, 0)]
    [InlineData(1000, NodeRole.Worker, true, 0)]
    [InlineData(2500, NodeRole.Worker, true, 1500)]
    [InlineData(5000, NodeRole.Worker, true, 4000)]
    [InlineData(9000, NodeRole.Worker, true, 4000)]
    [InlineData(5000, NodeRole.Manager, true, 0)]
    [InlineData(5000, NodeRole.Worker, null, 0)]
    public void Only_workers_of_a_large_cluster_that_can_pause_get_one(int nodes, NodeRole role, bool? canPause, int expectedMs) =>
        Assert.Equal(TimeSpan.FromMilliseconds(expectedMs),
            HeartbeatPause.Of(_node with { Role = role }, new HeartbeatRequest { NodeId = _node.Id, CanPause = canPause }, nodes));

    [Theory]
    [InlineData(1, 0)]
    [InlineData(4, 0)]
    [InlineData(7, 3)]
    public void Every_manager_counts_silence_from_the_end_of_the_pause(int elapsedSeconds, int expectedSeconds)
    {
        var (own, other) = (new NodeLiveness(_time, Timeout), new NodeLiveness(_time, Timeout));
        own.Heard(new HeartbeatRequest { NodeId = _node.Id }, Pause);
        other.HeardElsewhere(own.Own().Single());

        _time.Advance(TimeSpan.FromSeconds(elapsedSeconds));

        Assert.All([own, other], liveness => Assert.All(
            [liveness.SinceHeard(_node.Id), liveness.Silence(_node.Id), liveness.Progress(_node).Age],
            silence => Assert.Equal(TimeSpan.FromSeconds(expectedSeconds), silence)));
    }

    [Fact]
    public void A_node_that_moves_during_its_pause_belongs_to_its_new_manager()
    {
        var (former, next) = (new NodeLiveness(_time, Timeout), new NodeLiveness(_time, Timeout));
        former.Heard(new HeartbeatRequest { NodeId = _node.Id, AppliedRevision = 1 }, Pause);
        _time.Advance(TimeSpan.FromSeconds(1));
        next.Heard(new HeartbeatRequest { NodeId = _node.Id, AppliedRevision = 2 }, Pause);
        _time.Advance(TimeSpan.FromSeconds(1));

        next.HeardElsewhere(former.Own().Single());

        Assert.Equal(2, Assert.Single(next.Own()).AppliedRevision);
    }
}
