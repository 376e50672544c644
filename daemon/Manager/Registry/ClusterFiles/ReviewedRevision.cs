using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Refuses changes that a dry run at <see cref="ApplyRequest.Revision"/> could not have shown.</summary>
internal sealed class ReviewedRevision
{
    private const string Remedy = "review the changes again with --dry-run";
    private readonly RegistryState _state;
    private readonly bool _knowsRemovals;

    /// <param name="state">From before the request's own changes.</param>
    /// <exception cref="RegistryException">400: the cluster has no such revision.</exception>
    public ReviewedRevision(RegistryState state, long revision)
    {
        if (revision < 0 || revision > Math.Max(state.Revision, state.Leases.Revision))
            throw Refuse.Invalid("invalid-field", "revision", Names.Text(revision),
                $"no such revision; the latest cluster state revision is {Names.Text(state.Revision)}", Remedy);
        (_state, Revision, _knowsRemovals) = (state, revision, RemovedNames.AreKnownSince(state, revision));
    }

    public long Revision { get; }

    /// <summary>An object that the dry run was to prune or rename has no step any more once it is gone.</summary>
    /// <returns>Null: the set has lost no object since the revision.</returns>
    public ErrorBody? ConflictOfSet(string set) => _state.Key(RemovedNames.SetKey(set)).Mod <= Revision ? null
        : Refuse.Conflict("changed-meanwhile", "name", set,
            $"an object of these files was removed or renamed after cluster state revision {Names.Text(Revision)}", Remedy).Error;

    /// <returns>Null: the object is as it was at the revision.</returns>
    public ErrorBody? Conflict(ObjectStep step, FoundObject? before, FoundObject? after)
    {
        var removedAt = _state.Key(RemovedNames.Key(step.Kind, step.Name, after?.Object.Service?.Network)).Mod;
        var problem = before is not null && _state.Key(before.Key).Mod > Revision ? "the object was changed by someone else"
            : removedAt > Revision ? "the object was removed or renamed by someone else"
            : before is null && !_knowsRemovals ? "the object may be among the many that were removed"
            : null;
        return problem is null ? null : Refuse.Conflict("changed-meanwhile", step.Kind, step.Name,
            $"{problem} after cluster state revision {Names.Text(Revision)}", Remedy).Error;
    }
}
