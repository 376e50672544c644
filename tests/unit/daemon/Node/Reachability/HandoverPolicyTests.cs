using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Reachability;

namespace OverlayNet.UnitTests.Daemon.Reachability;

/// <summary>A member is written as what it reaches of gateway, members and backends: + yes, - no, ? no evidence.</summary>
public sealed class HandoverPolicyTests
{
    private static readonly string[] Every =
        [.. from gateway in "+-?" from members in "+-?" from backends in "+-?" select $"{gateway}{members}{backends}"];

    [Theory]
    [InlineData("--+", "+-+", YieldReason.LostSegment)]
    [InlineData("-++", "+++", YieldReason.LostSegment)]
    [InlineData("?-?", "?+?", YieldReason.LostSegment)]
    [InlineData("++-", "+++", YieldReason.NoBackends)]
    [InlineData("??-", "??+", YieldReason.NoBackends)]
    [InlineData("?-+", "?-+", null)]
    [InlineData("-++", "-++", null)]
    [InlineData("-++", "?++", null)]
    [InlineData("++-", "++-", null)]
    [InlineData("++-", "++?", null)]
    [InlineData("+--", "--+", null)]
    public void A_member_yields_only_on_evidence_that_another_does_better(string own, string other, YieldReason? expected)
    {
        Assert.Equal(expected, HandoverPolicy.WhyYield(Member(own), [Member(other)]));
        Assert.Null(HandoverPolicy.WhyYield(Member(own), [Member(other) with { CanHold = false }]));
    }

    [Fact]
    public void Two_members_never_yield_to_each_other() => Assert.DoesNotContain(
        from one in Every from other in Every select (one, other), pair => Yields(pair.one, pair.other) && Yields(pair.other, pair.one));

    [Theory]
    [InlineData("++-", "++-", true)]
    [InlineData("++-", "--+", false)]
    public void A_member_returns_only_if_the_holder_has_become_worse(string own, string holder, bool keepsYielding)
    {
        Assert.Equal(keepsYielding, HandoverPolicy.KeepsYielding(Member(own), [Member(holder)]));
        Assert.False(HandoverPolicy.KeepsYielding(Member(own), []));
    }

    private static bool Yields(string own, string other) => HandoverPolicy.WhyYield(Member(own), [Member(other)]) is not null;

    private static VipAbility Member(string reaches)
    {
        var all = reaches.Select(sign => sign == '?' ? (bool?)null : sign == '+').ToList();
        return new VipAbility { Set = "v", CanHold = true, ReachesGateway = all[0], ReachesMembers = all[1], ReachesBackends = all[2] };
    }
}
