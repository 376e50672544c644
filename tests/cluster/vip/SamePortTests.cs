using OverlayNet.TestHarness.Balancing;

namespace OverlayNet.ClusterTests.Vip;

public sealed class SamePortTests : IDisposable
{
    private readonly SamePortLab _lab = new();

    public void Dispose() => _lab.Dispose();

    [Fact]
    public void A_translated_connection_does_not_reset_an_idle_one_from_before() => _lab.IdleConnectionsSurviveTheStartOf("nft");

    [Fact]
    public void A_connection_whose_port_was_changed_outlives_the_translated_ones() => _lab.NewerConnectionsSurviveTheEndOf("nft");
}
