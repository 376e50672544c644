using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;

namespace OverlayNet.Daemon.Reachability;

/// <summary>
/// When a member leaves a set of floating VIPs to another one: only on evidence that it cannot serve, and that the other can. The
/// segment counts before the backends, so two members never yield to each other. Pure.
/// </summary>
internal static class HandoverPolicy
{
    /// <summary>Only then is it worth asking the other members.</summary>
    public static bool IsImpaired(VipAbility own) => Enum.GetValues<YieldReason>().Any(reason => Suffers(own, reason));

    public static bool Suffers(VipAbility own, YieldReason reason) => reason == YieldReason.NoBackends
        ? own.ReachesBackends == false
        : own is { ReachesGateway: false } or { ReachesGateway: null, ReachesMembers: false };

    /// <returns>Null: no other member would do better.</returns>
    public static YieldReason? WhyYield(VipAbility own, IEnumerable<VipAbility> others) =>
        others.Where(other => other.CanHold).Min(other => WhyWorse(own, other));

    /// <summary>A member that has yielded does not take the set back from one that is now equally affected.</summary>
    public static bool KeepsYielding(VipAbility own, IEnumerable<VipAbility> others) =>
        others.Any(other => other.CanHold && WhyWorse(other, own) is null);

    private static YieldReason? WhyWorse(VipAbility one, VipAbility other) =>
        HasLostSegment(one, other) ? YieldReason.LostSegment
        : one.ReachesBackends == false && other.ReachesBackends == true && !HasLostSegment(other, one) ? YieldReason.NoBackends
        : null;

    /// <summary>Two members that only miss each other are equally affected. One that still reaches a third is on the segment.</summary>
    private static bool HasLostSegment(VipAbility one, VipAbility other) => (one.ReachesGateway == false && other.ReachesGateway == true)
        || (one is { ReachesGateway: not true, ReachesMembers: false } && other.ReachesMembers == true);
}
