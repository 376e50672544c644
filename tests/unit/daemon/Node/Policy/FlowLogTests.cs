using OverlayNet.Contracts;
using OverlayNet.Daemon.Policy;

namespace OverlayNet.UnitTests.Daemon.Policy;

public sealed class FlowLogTests : IDisposable
{
    private readonly TempDirectory _state = new();
    private readonly ManualTime _time = new();

    public void Dispose() => _state.Dispose();

    [Fact]
    public void A_flow_keeps_its_first_and_last_time_across_a_restart_for_90_days()
    {
        var (log, first) = (Open(), Flow(80));
        log.Add("n", [first]);
        _time.Advance(TimeSpan.FromHours(2));
        log.Add("n", [Flow(80)]);
        log.Save(_ => true);

        var stored = Assert.Single((log = Open()).Of("n").Flows);

        Assert.Equal((first.FirstSeenUnixMs, Flow(80).LastSeenUnixMs), (stored.FirstSeenUnixMs, stored.LastSeenUnixMs));
        _time.Advance(TimeSpan.FromDays(91));
        log.Add("n", []);
        Assert.Empty(log.Of("n").Flows);
    }

    [Fact]
    public void A_refused_scan_displaces_no_other_flow_and_is_reported()
    {
        var log = Open();
        log.Add("n", [Flow(80)]);
        _time.Advance(TimeSpan.FromMinutes(1));

        log.Add("n", Enumerable.Range(1, 5000).Select(port => Flow(port) with { Denied = true }));

        Assert.Equal((1, FlowLog.MaxFlows), (log.Of("n").Flows.Count(flow => !flow.Denied), log.Of("n").Flows.Count(flow => flow.Denied)));
        Assert.Equal(Flow(0).LastSeenUnixMs, log.Of("n").OverflowAtUnixMs);
    }

    [Fact]
    public void The_flows_go_with_their_network()
    {
        var log = Open();
        log.Add("n", [Flow(80)]);
        log.Save(_ => true);

        log.Save(_ => false);

        Assert.Empty(Open().Of("n").Flows);
    }

    private FlowLog Open() => new(_state.Path, _time);

    private RecordedFlow Flow(int port) =>
        new(["web"], ["db"], 6, port, false, _time.GetUtcNow().ToUnixTimeMilliseconds(), _time.GetUtcNow().ToUnixTimeMilliseconds());
}
