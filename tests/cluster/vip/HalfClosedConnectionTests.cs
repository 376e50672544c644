using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;

namespace OverlayNet.ClusterTests.Vip;

/// <summary>A client that has closed its half of a connection, as <c>nc -N</c> does, still gets the answer.</summary>
public sealed class HalfClosedConnectionTests : IDisposable
{
    private readonly HalfClosedLab _lab = new();

    public void Dispose() => _lab.Dispose();

    [Fact]
    public void The_answer_arrives_after_a_change_of_balancer() => _lab.SurvivesUpdate("nft", "--balancer ebpf");

    [Theory]
    [InlineData("nft")]
    [InlineData("ebpf")]
    public void A_drain_waits_for_the_answer(string balancer)
    {
        _lab.Connect(balancer, drainSeconds: 600).ForEach(pair => HalfClosedLab.CloseHalf(pair.Client, pair.Server));

        _lab.Manager.Cli("endpoint", "drain", "--detach", "web1");

        Wait.Until("both connections are counted", () => Report().Contains("\"node2\":2", StringComparison.Ordinal), seen: Report);
        Assert.Contains("\"done\":false", Report(), StringComparison.Ordinal);

        string Report() =>
            Commands.Run("curl", "-s", "--unix-socket", _lab.Manager.Socket, "http://localhost/v1/endpoints/web1/drain?wait=0").Output;
    }

    [Fact]
    public void A_drain_does_not_wait_for_a_client_whose_server_has_closed()
    {
        _lab.Connect("nft", drainSeconds: 600).ForEach(pair => HalfClosedLab.CloseHalf(pair.Server, pair.Client));

        Assert.Empty(_lab.Manager.Cli("endpoint", "drain", "web1").Error);
    }
}
