using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Managers;

/// <summary>
/// What a restore writes, and what that changes. The backup gives the objects. Membership, roles, the CA, tokens and peers stay as they
/// are now wherever that is known, so that no revocation is undone and no member is locked out: each of those kinds has a merge policy,
/// and <see cref="RestoredRemovals"/> follows them. Pure.
/// </summary>
internal sealed class RestorePlan
{
    private static readonly Action<RestoreDraft>[] MergePolicies =
        [RestoredMembers.Merge, RestoredPeers.Merge, RestoredNetworks.Merge, MergeHealth, MergeAuthority];

    private readonly RestoreDraft _restore;
    private readonly RegistryState _replaced;
    private readonly bool _keepsNewer;

    /// <param name="present">The registry as it is, or a node's cached copy; empty on a host that is not in the cluster.</param>
    /// <param name="stored">The store as it is; null: it cannot be read.</param>
    /// <param name="self">The manager that restores.</param>
    /// <param name="isDiverged">The backup is a node's diverged copy.</param>
    /// <param name="keepsNewer">Other nodes' newer copies are not discarded.</param>
    public RestorePlan(BackupFile backup, Snapshot present, BackupFile? stored, Node self, DateTimeOffset now, bool isDiverged = false,
        bool keepsNewer = false)
    {
        (_restore, _keepsNewer) = (new RestoreDraft(backup, present, stored, self, now, isDiverged), keepsNewer);
        _replaced = (stored ?? backup).ToState();
        if (!keepsNewer && !isDiverged && stored is not null && !_replaced.Diverged.IsEmpty)
            _restore.Note(RestoreChanges.OfDiscardedCopies(DivergenceReport.InOrder(_replaced.Diverged.Values)));
        // Otherwise no manager of this side could take the other.
        if (isDiverged && _restore.State.WasRemoved(self.Id))
        {
            _restore.Apply(new Transaction { Deletes = [Keys.RemovedNodePrefix + self.Id] });
            _restore.Note($"the backup had removed node {self.Name}, which stays a manager; to remove it again, use 'overlaynet node rm'");
        }
        if (present.Nodes.IsEmpty)
        {
            _restore.Note(RestoreChanges.OfNewHost(_restore.Backup));
            MergeAuthority(_restore);
        }
        else if (_restore.State.WasRemoved(self.Id))
        {
            throw Refuse.Conflict("node-removed", "node", self.Name, "this node was removed from the cluster",
                "restore the backup on a manager; if none is left, run 'overlaynet leave --force' here, and then restore");
        }
        else
        {
            Array.ForEach(MergePolicies, merge => merge(_restore));
            RestoredRemovals.Apply(_restore);
        }
        _restore.Apply(draft => NodeRegistry.PlanNode(draft, self with { Role = NodeRole.Manager, Unadmitted = false, Conflicts = null }));
        WarnOfLostRevocations(_restore);
        if (stored is { Header.Confirmed: false })
            _restore.Note("the managers have no majority, so changes that this manager has missed are lost too, revocations included");
        _restore.Note(RestoreChanges.OfObjects(present, _restore.State.Snapshot));
        _restore.Note(NodeAddressClashes.Of(_restore.State.Snapshot).Select(clash => clash.Message));
        var recovery = RecoveryRecord.Of(_restore.State.Snapshot, _restore.Backup.Position, backup.Header.History);
        _restore.Apply(new Transaction { Puts = [recovery.ToPut()], Deletes = [Keys.RolledBack, .. _restore.State.Diverged.Keys] });
    }

    public IReadOnlyList<string> Changes => [.. _restore.Changes];

    public IReadOnlyList<Put> Content => [.. _restore.Content];

    /// <summary>The <see cref="Content"/>, with the record of what it replaces.</summary>
    public IReadOnlyList<Put> ContentOf(long incarnation)
    {
        var lineage = (_restore.Stored ?? _restore.Source).LineageOf(incarnation, _replaced);
        return StoreReplacement.With(_restore.Content,
            (_keepsNewer ? lineage : lineage.Chosen(incarnation, _replaced.Diverged.Values)).ToPut());
    }

    /// <summary>The command's output is seen once, and <c>status</c> repeats these notices for a day.</summary>
    private static void WarnOfLostRevocations(RestoreDraft restore)
    {
        var earlier = restore.Present.Nodes.Values.SelectMany(node => node.Conflicts ?? [])
            .Where(one => one.Object == RestoreConflicts.Registry && one.IsRecent(restore.NowUnixMs));
        var mayLack = !restore.KeepsStoredSecrets || restore.Stored is { Header.Confirmed: false };
        foreach (var notice in mayLack ? earlier.Append(RestoreConflicts.OlderSecrets) : earlier)
            restore.Apply(draft => NodeReports.Note(draft, restore.Self.Id, notice));
    }

    /// <summary>A restore does not undo an outage, or change when it began.</summary>
    private static void MergeHealth(RestoreDraft restore)
    {
        if (!restore.IsBackupNewer)
            restore.Apply(draft => restore.Present.Health.Values.ToList().ForEach(draft.Put));
    }

    /// <summary>The newer CA stays, and the join tokens go with it.</summary>
    private static void MergeAuthority(RestoreDraft restore)
    {
        if (restore is { KeepsStoredSecrets: false, IsDiverged: true, IsAuthorityRotated: true })
        {
            RotateToTakenAuthority(restore);
            return;
        }
        if (!restore.KeepsStoredSecrets)
        {
            restore.Note("the CA and the join tokens are those in the backup, so tokens that were revoked since work again; " +
                "see 'overlaynet token ls' and 'overlaynet token rotate'");
            restore.Note("if the CA was rotated after the backup, every other node gets back in with 'overlaynet join', without 'leave'");
            return;
        }
        var secrets = restore.Stored!.Content.Where(put => put.Key is Keys.CertificateAuthority or Keys.Tokens);
        restore.Apply(new Transaction { Puts = [.. secrets] });
        if (restore.IsAuthorityRotated)
            restore.Note("the CA was rotated after the backup; the new CA stays");
    }

    /// <summary>The nodes have certificates of the present CA, so replacing it in one step would cut them off from each other.</summary>
    private static void RotateToTakenAuthority(RestoreDraft restore)
    {
        var (stored, taken) = (restore.Stored!, restore.Source.Authority);
        var rotating = stored.Authority with { NextCertificatePem = taken.CertificatePem, NextKeyPem = taken.KeyPem };
        restore.Apply(new Transaction
        {
            Puts =
            [
                new(Keys.CertificateAuthority, JsonSerializer.SerializeToUtf8Bytes(rotating, SecretsJson.Default.AuthorityRecord)),
                .. stored.Content.Where(put => put.Key == Keys.Tokens),
            ],
        });
        restore.Note("a rotation to the newer CA begins, and revoked tokens may work until it replaces them; see 'overlaynet ca show'");
    }
}
