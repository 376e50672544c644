using OverlayNet.GuestTests.Framework;
using OverlayNet.TestHarness.Balancing;

namespace OverlayNet.GuestTests.Vip;

[Trait(GuestKernel.Needs, GuestKernel.Speed)]
public sealed class HalfClosedConnectionTests
{
    [Theory]
    [InlineData("ipvs", "--balancer nft")]
    [InlineData("ipvs", "--port 81")]
    [InlineData("nft", "--balancer ipvs")]
    public void The_answer_arrives_after_an_update(string balancer, string update)
    {
        using var lab = new HalfClosedLab();
        lab.SurvivesUpdate(balancer, update);
    }
}
