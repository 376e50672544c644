using OverlayNet.Tools.Diagnosis.Probing;

namespace OverlayNet.UnitTests.Tools.Diagnosis;

/// <summary>The search for the largest packet that passes, from a sender whose MTU is 1450.</summary>
public sealed class MtuBlackHoleTests
{
    [Theory]
    [InlineData(1280)]
    [InlineData(1400)]
    [InlineData(1449)]
    public void The_largest_size_that_passes_is_found(int limit) =>
        Assert.Equal(new MtuBlackHole(1450, limit), MtuBlackHole.Find(() => 1450, size => size <= limit));

    [Theory]
    [InlineData(1450)]
    [InlineData(1052)]
    [InlineData(0)]
    public void A_wide_path_and_a_filter_for_pings_are_no_black_holes(int limit) =>
        Assert.Null(MtuBlackHole.Find(() => 1450, size => size <= limit));

    [Theory]
    [InlineData(1400, false)]
    [InlineData(1300, true)]
    public void A_router_that_reports_its_MTU_is_no_black_hole_but_may_lead_to_one(int limit, bool isFound)
    {
        var known = 1450;
        var hole = MtuBlackHole.Find(() => known, size =>
        {
            known = size > 1400 ? 1400 : known;
            return size <= limit;
        });
        Assert.Equal(isFound ? new MtuBlackHole(1400, limit) : null, hole);
    }

    [Fact]
    public void A_lost_packet_is_no_black_hole()
    {
        var sent = 0;
        Assert.Null(MtuBlackHole.Find(() => 1450, _ => sent++ > 0));
    }
}
