using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Registry;

/// <summary>Nobody is called silent by a manager that could not have heard.</summary>
public sealed class NodeLivenessTests
{
    private readonly ManualTime _time = new();

    private static IEnumerable<Node> Nodes => Enumerable.Range(1, 3).Select(i => RegistryFixture.Node(i));

    [Fact]
    public void AfterAStallOfItsOwnEveryNodeHasItsWholeTimeAgain()
    {
        var liveness = new NodeLiveness(_time, TimeSpan.FromSeconds(30));
        Assert.Empty(liveness.Silent(Nodes));
        _time.Advance(TimeSpan.FromMinutes(4));
        Assert.Empty(liveness.Silent(Nodes));
        Pass(liveness, 29);
        Assert.Empty(liveness.Silent(Nodes));
        Pass(liveness, 2);
        Assert.Equal(3, liveness.Silent(Nodes).Count);
    }

    [Theory]
    [InlineData(50, 70, false, 80)]
    [InlineData(50, 70, true, 80)]
    [InlineData(1, 70, false, 30)]
    [InlineData(50, 10, false, 30)]
    [InlineData(50, 1000, false, 300)]
    public void The_timeout_waits_while_many_other_nodes_reconnect(int perSecond, int seconds, bool elsewhere, int expected)
    {
        var (liveness, elapsed) = (new NodeLiveness(_time, TimeSpan.FromSeconds(30)), 0);

        while (liveness.Silent(Nodes).Count == 0)
        {
            Assert.False(liveness.IsSilent(Nodes.First().Id, seconds: 600));
            _time.Advance(TimeSpan.FromSeconds(1));
            foreach (var id in Enumerable.Range(0, ++elapsed <= seconds ? perSecond : 0).Select(i => $"{elapsed}-{i}"))
            {
                if (elsewhere)
                    liveness.HeardElsewhere(new NodeBeat { NodeId = id });
                else
                    liveness.Heard(new HeartbeatRequest { NodeId = id });
            }
        }

        Assert.Equal(expected, elapsed);
        Assert.True(liveness.IsSilent(Nodes.First().Id, seconds: 600));
    }

    [Fact]
    public void AfterTimeWithoutAMajorityEveryNodeHasItsWholeTimeAgain()
    {
        var liveness = new NodeLiveness(_time, TimeSpan.FromSeconds(30));
        for (var second = 0; second < 60; second++)
        {
            // Cut off from the others, and so from what they hear: it looks at nobody.
            _time.Advance(TimeSpan.FromSeconds(1));
            liveness.ListenAgain();
        }
        Assert.Empty(liveness.Silent(Nodes));
        Pass(liveness, 10);
        liveness.HeardElsewhere(new NodeBeat { NodeId = Nodes.First().Id, AgeMs = 100 });
        Pass(liveness, 25);
        Assert.Equal(2, liveness.Silent(Nodes).Count);
    }

    [Fact]
    public void ANodeIsSilentForAPolicyOnlyAfterItsTimeOrTheWholeTimeoutOfListening()
    {
        var liveness = new NodeLiveness(_time, TimeSpan.FromSeconds(30));
        liveness.Heard(new HeartbeatRequest { NodeId = Nodes.First().Id });
        Pass(liveness, 9);
        Assert.False(liveness.IsSilent(Nodes.First().Id, 10));
        Pass(liveness, 1);
        Assert.True(liveness.IsSilent(Nodes.First().Id, 10));
        Assert.False(liveness.IsSilent(Nodes.First().Id, 600));
        Pass(liveness, 20);
        Assert.True(liveness.IsSilent(Nodes.First().Id, 600));
        _time.Advance(TimeSpan.FromMinutes(20));
        Assert.Empty(liveness.Silent(Nodes));
        Assert.False(liveness.IsSilent(Nodes.First().Id, 10));
    }

    private void Pass(NodeLiveness liveness, int seconds)
    {
        for (var second = 0; second < seconds; second++)
        {
            _time.Advance(TimeSpan.FromSeconds(1));
            liveness.Silent(Nodes);
        }
    }

    [Fact]
    public void A_node_that_joins_later_has_the_whole_timeout()
    {
        var liveness = new NodeLiveness(_time, TimeSpan.FromSeconds(30));
        var node = RegistryFixture.Node(2) with { RoleSinceUnixMs = _time.GetUtcNow().AddSeconds(40).ToUnixTimeMilliseconds() };
        for (var second = 1; second <= 70; second++)
        {
            _time.Advance(TimeSpan.FromSeconds(1));
            Assert.Equal(second == 70 ? 1 : 0, liveness.Silent(second < 40 ? [] : [node]).Count);
        }
    }

    [Fact]
    public void Nodes_that_keep_dropping_out_count_as_reconnecting_for_five_minutes_only()
    {
        var (liveness, seconds) = (new NodeLiveness(_time, TimeSpan.FromSeconds(30)), 0);
        for (var second = 0; second < 1000; second++)
        {
            _time.Advance(TimeSpan.FromSeconds(1));
            for (var node = 0; node < 20; node++)
                liveness.Heard(new HeartbeatRequest { NodeId = $"{second % 8}-{node}" });
            seconds += liveness.AreManyReconnecting(TimeSpan.FromSeconds(5)) ? 1 : 0;
        }

        Assert.Equal(300, seconds);
    }
}
