using System.Collections.Immutable;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.FloatingVips;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel.Loops;
using OverlayNet.Vip.Fence;
using OverlayNet.Vip.Health;

namespace OverlayNet.Daemon.Reachability;

/// <summary>
/// Applies the <see cref="HandoverPolicy"/>. A member that yields has priority 0, as with a failed track, so VRRP and the fence move the
/// address by their usual rules.
/// </summary>
internal sealed class VipHandover(IClusterView cluster, FloatingVipRunner vips, PathProber paths, SegmentProber segments,
    IBackendChecks checks, ReachabilityStore store, HttpClient http, TimeProvider time)
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(1);

    // Members notice a fault that they share, and its end, up to one probe cycle apart.
    private static readonly TimeSpan YieldDelay = ProbeCycle.Period + TimeSpan.FromSeconds(0.9);

    // A member that still cannot serve does not take the address back because the holder's daemon restarts.
    private static readonly TimeSpan ReturnDelay = TimeSpan.FromSeconds(10);

    private static readonly TimeSpan WarmUpTime = TimeSpan.FromSeconds(10);

    private readonly long _started = time.GetTimestamp();
    private Dictionary<string, long> _changingSince = [];

    public Loop Loop => new("floating VIP handover", UpdateAsync) { WakeOn = () => [cluster.Changed], MinPause = Period };

    /// <summary>This node's answer to <see cref="NodeToNodeApi.VipAbilities"/>.</summary>
    public List<VipAbility> OwnAbilities() => [.. vips.Instances.Select(AbilityOf)];

    private VipAbility AbilityOf(FloatingVipInstance instance)
    {
        var (snapshot, links) = (cluster.Current, instance.Plan.Vips.Select(vip => segments.SegmentOf(vip.Id)).ToList());
        var backends = instance.Plan.Vips.SelectMany(vip => vip.ServiceIds()).Distinct().Select(snapshot.Services.GetValueOrDefault)
            .OfType<Service>().SelectMany(service => store.Table.Apply(snapshot, snapshot.BackendsOf(service)).Eligible)
            .Select(backend => Reaches(snapshot, backend)).ToList();
        return new VipAbility
        {
            Set = instance.Plan.Set,
            Holds = instance.Holds,
            // Without the managers, nobody can acquire a lease.
            CanHold = instance.Priority.Priority > 0
                && (instance.Holds || instance.Fenced?.Node is not { StoreSilent: true, State: not FenceState.Unfenced }),
            ReachesGateway = links.Select(link => link.Gateway).Aggregate((all, one) => all & one),
            ReachesMembers = links.Select(link => link.Members).Aggregate((all, one) => all & one),
            ReachesBackends = backends.Count == 0 ? null : backends.Aggregate((any, one) => any | one),
        };
    }

    /// <summary>Members probe at different moments, so a verdict counts only while the latest results agree with it.</summary>
    private bool? Reaches(Snapshot snapshot, Backend backend)
    {
        if (backend.Origin != BackendOrigin.Container)
        {
            var check = checks.Standing(backend.Id);
            return check is not null && check.Passing == RiseFall.IsSuccess((ProbeOutcome)check.Outcome) ? check.Passing : null;
        }

        var path = new NodePath(backend.Endpoint.NodeId, snapshot.Networks[backend.Endpoint.NetworkId].Encrypted);
        return backend.Path == PathState.Down ? false : path.NodeId == cluster.NodeId || paths.IsAnswering(path) ? true : null;
    }

    private async Task<TimeSpan> UpdateAsync(CancellationToken stop)
    {
        var (snapshot, yielded) = (cluster.Current, store.Table.YieldedVips);
        if (snapshot.Vips.IsEmpty && yielded.IsEmpty)
            return Loop.UntilWoken;
        // What the daemon before this one decided stands until the probes have had their time.
        if (!yielded.IsEmpty && time.GetElapsedTime(_started) < WarmUpTime)
            return TimeSpan.Zero;
        var impaired = vips.Instances.Select(instance => (instance.Plan, Own: AbilityOf(instance)))
            .Where(set => HandoverPolicy.IsImpaired(set.Own)).ToList();
        var members = impaired.SelectMany(set => set.Plan.Peers).Where(id => id != cluster.NodeId).Distinct()
            .Select(snapshot.Nodes.GetValueOrDefault).OfType<Node>();
        var others = (await NodeQueries.AskAsync(http, members, NodeToNodeApi.VipAbilities, stop)).SelectMany(one => one.Answer)
            .ToLookup(other => other.Set);

        var (next, changingSince) = (ImmutableDictionary.CreateBuilder<string, YieldReason>(), new Dictionary<string, long>());
        foreach (var (_, own) in impaired)
        {
            bool HasLasted(TimeSpan duration) =>
                time.GetElapsedTime(changingSince[own.Set] = _changingSince.GetValueOrDefault(own.Set, time.GetTimestamp())) >= duration;

            if (yielded.TryGetValue(own.Set, out var current) && HandoverPolicy.Suffers(own, current))
            {
                if (HandoverPolicy.KeepsYielding(own, others[own.Set]) || !HasLasted(ReturnDelay))
                    next[own.Set] = current;
            }
            else if (HandoverPolicy.WhyYield(own, others[own.Set]) is { } reason && HasLasted(YieldDelay))
            {
                next[own.Set] = reason;
            }
        }

        _changingSince = changingSince.Where(set => next.ContainsKey(set.Key) == yielded.ContainsKey(set.Key)).ToDictionary();
        store.Update(table => table with { YieldedVips = next.ToImmutable() });
        return TimeSpan.Zero;
    }
}
