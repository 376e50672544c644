using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Registry;

public sealed class ClockSkewTests
{
    [Theory]
    [InlineData(-3000, 2, false)]
    [InlineData(-3000, 15, true)]
    [InlineData(-60_000, 1, true)]
    [InlineData(3000, 1, true)]
    public void Delayed_heartbeats_are_not_taken_for_a_wrong_clock(int offsetMs, int heartbeats, bool isSkewed)
    {
        var time = new ManualTime();
        var liveness = new NodeLiveness(time, TimeSpan.FromSeconds(30));
        foreach (var offset in Enumerable.Repeat(offsetMs, heartbeats).Prepend(0))
            liveness.Heard(new() { NodeId = "a", UnixMs = time.GetUtcNow().ToUnixTimeMilliseconds() + offset });

        Assert.Equal(isSkewed, Math.Abs(liveness.Last("a")!.SkewMs!.Value) > 1000);
    }
}
