using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Compares other copies of the registry with its own history.</summary>
internal sealed class RegistryHistory(RegistryCore core)
{
    public HistorySummary Summary => core.Replica.State.Timelines.UpTo(core.Replica.Leases.Revision);

    /// <inheritdoc cref="Timelines"/>
    public Task BeginTimelineAsync(CancellationToken cancel) => core.WriteAsync(
        draft =>
        {
            draft.State.Timelines.Begin(draft, Keys.NewId());
            return true;
        }, cancel);

    /// <summary>Whether a copy has changes that this registry has lost. False without a majority, which alone can say so.</summary>
    public async Task<bool> HasLostAsync(RegistryPosition copy, CancellationToken cancel) =>
        Lacks(copy) && await core.Replica.ConfirmAsync(cancel) && Lacks(copy);

    /// <summary>What to wait for after the rollback that a copy has revealed.</summary>
    public RecoveryRecord RecoveryFrom(RegistryPosition copy)
    {
        lock (core.Replica.Gate)
        {
            var current = core.Replica.State.Snapshot;
            var (timeline, start) = core.Replica.State.Timelines.At(current.Revision);
            var fork = copy.Incarnation == current.Incarnation ? Math.Min(start, copy.Revision) : start;
            return RecoveryRecord.Of(current, new RegistryPosition(current.Incarnation, fork - 1), Summary) with
            {
                // A witness has no containers to wait for, but may have the only copy of what was lost.
                Destroyed = [.. current.Nodes.Values.Where(node => node.Witness).Select(node => node.Id).Order(StringComparer.Ordinal)],
                SurvivingTimeline = Timelines.TimelineOf(copy.History ?? "") == timeline ? null : timeline,
            };
        }
    }

    /// <summary>Whether the registry has passed a copy's position with other changes. That needs no majority to say.</summary>
    public bool Contradicts(RegistryPosition copy)
    {
        lock (core.Replica.Gate)
        {
            var state = core.Replica.State;
            // Every other change of the incarnation waits for the nodes' reports, so it hides no rollback.
            if (state.Converted is { } converted && converted.Incarnation == state.Snapshot.Incarnation && converted.HasLost(copy))
                return true;
            return copy.Incarnation == state.Snapshot.Incarnation && copy.Revision <= state.Leases.Revision && copy.History is { } history
                && (state.Timelines.Excludes(copy.Revision, history)
                    || (Timelines.DigestOf(history) is { } digest
                        && (core.Replica.Feed.Excludes(copy.Revision, digest) || IsForeign(copy.Revision))));
        }
    }

    /// <summary>Whether a copy is that of the first manager, rolled back to when it was alone. The registry has lost nothing.</summary>
    public bool IsDeadEnd(string nodeId, RegistryPosition copy) =>
        core.Replica.State.Converted is { } converted && converted.By == nodeId && converted.HasLost(copy);

    /// <summary>
    /// Whether a revision was another program's write. A restored external etcd can pass a copy's revision that way, and compaction
    /// removes the digests that would show it.
    /// </summary>
    private bool IsForeign(long revision) => revision > core.Replica.Foreign.After && revision <= core.Replica.Foreign.Through;

    private bool Lacks(RegistryPosition copy) =>
        (core.Replica.Leases is var seen && copy.IsAfter(new RegistryPosition(seen.Incarnation, seen.Revision))) || Contradicts(copy);
}
