using System.Collections.Immutable;
using OverlayNet.Contracts;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>The tracks as keepalived's notify scripts see them.</summary>
/// <param name="Priority">The configured priority with the weights of the tracks that have a result; not 0 during a fault.</param>
/// <param name="HasFault">A track disqualifies the node.</param>
/// <param name="MayHaveFault">A track without a weight has no result yet.</param>
internal readonly record struct TrackSummary(int Priority, bool HasFault, bool MayHaveFault);

/// <summary>
/// The tracks of one set of floating VIPs and the priority that follows from them. The interfaces that carry the addresses are always
/// tracked: a lease is no use to a node whose data path is down.
/// </summary>
internal sealed class VipTracker : IDisposable
{
    private readonly List<TrackedCondition> _conditions;

    /// <param name="before">The tracker that this one replaces, whose results are kept; null: none.</param>
    /// <param name="isHolder">A new track then passes until its first result, so that an update or restart does not interrupt it.</param>
    public VipTracker(IReadOnlyList<FloatingVip> vips, TimeProvider time, VipTracker? before = null, bool isHolder = false)
    {
        var own = vips.Select(vip => new VipTrack { Kind = VipTrackKind.Interface, Target = vip.Interface });
        var tracks = vips.SelectMany(vip => vip.Tracks.Select(
            track => track with { User = track.RunsProgram() ? track.User ?? vip.ScriptUser : null, Node = null }));
        _conditions = [.. own.Concat(tracks).Distinct().Select(
            track => new TrackedCondition(track, time, before?.Predecessor(track), isHolder && before is not { IsPending: true }))];
    }

    /// <summary>A track has no result yet, so the priority is 0.</summary>
    public bool IsPending => _conditions.Exists(condition => condition.IsPending);

    /// <summary>As of the last <see cref="Evaluate"/>.</summary>
    public TrackSummary Summary { get; private set; }

    /// <summary>Checks every track that is due.</summary>
    /// <returns>The priority (0: a fault, or no result yet) and why.</returns>
    public (int Priority, string Reason) Evaluate(HostView host, int configured)
    {
        _conditions.ForEach(condition => condition.Check(host));
        ImmutableArray<VrrpTrack> results = [.. _conditions.Select(condition => condition.Result).OfType<VrrpTrack>()];
        var pending = _conditions.Where(condition => condition.IsPending).Select(condition => condition.Track).ToList();
        var effective = VrrpTracking.EffectivePriority((byte)configured, results);
        Summary = new TrackSummary(
            VrrpTracking.WeightedPriority((byte)configured, results), effective.Priority == 0, pending.Exists(track => track.Weight == 0));
        return effective.Priority > 0 && pending is [var first, ..] ? (0, $"waiting for the first result of {first.Target}") : effective;
    }

    public void Dispose() => _conditions.ForEach(condition => condition.Dispose());

    private TrackedCondition? Predecessor(VipTrack track) => _conditions.Find(condition => condition.Track == track)
        ?? _conditions.Find(condition =>
            (condition.Track.Kind, condition.Track.Target, condition.Track.Reverse) == (track.Kind, track.Target, track.Reverse));
}
