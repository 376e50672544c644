using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Managers;

/// <summary>
/// What a restore writes, and what that changes. The backup gives the objects. Membership, roles, the CA, tokens and peers stay as they
/// are now wherever that is known, so that no revocation is undone and no member is locked out. Pure.
/// </summary>
internal sealed class RestorePlan
{
    private readonly RestoreDraft _restore;
    private readonly BackupFile _replaced;

    /// <param name="present">The registry as it is, or a node's cached copy; empty on a host that is not in the cluster.</param>
    /// <param name="stored">The store as it is; null: it cannot be read.</param>
    /// <param name="self">The manager that restores.</param>
    /// <param name="isDiverged">The backup is a node's diverged copy.</param>
    public RestorePlan(BackupFile backup, Snapshot present, BackupFile? stored, Node self, DateTimeOffset now, bool isDiverged = false)
    {
        (_restore, _replaced) = (new RestoreDraft(backup, present, stored, now, isDiverged), stored ?? backup);
        var (saved, changes) = (_restore.Backup, _restore.Changes);
        if (!present.Nodes.IsEmpty && _restore.State.WasRemoved(self.Id))
            throw Refuse.Conflict("node-removed", "node", self.Name, "this node was removed from the cluster",
                "restore the backup on a manager; if none is left, run 'overlaynet leave --force' here, and then restore");
        if (present.Nodes.IsEmpty)
        {
            var names = saved.Nodes.Values.Select(node => node.Name).Order(StringComparer.Ordinal);
            changes.Add($"the members are those in the backup, even if they were removed since: {string.Join(", ", names)}");
            changes.Add("nodes that were promoted or demoted after the backup return to their earlier role");
            changes.Add("nodes that joined after the backup keep exchanging traffic, and 'overlaynet status' lists them; " +
                "each gets back in with 'overlaynet join', without 'leave'");
            changes.AddRange(saved.Networks.Values.Where(network => network.Encrypted).Select(network => network.Name)
                .Order(StringComparer.Ordinal).Select(name => $"network {name} is encrypted; if that was turned off after the backup, " +
                    "newer nodes cannot use it until they are back in"));
        }
        else
        {
            RestoredMembers.Merge(_restore, self);
            RestoredPeers.Merge(_restore);
            RestoredNetworks.Merge(_restore);
            // A restore does not undo an outage, or change when it began.
            if (!_restore.IsBackupNewer)
                _restore.Apply(draft => present.Health.Values.ToList().ForEach(draft.Put));
        }
        _restore.Apply(draft => NodeRegistry.PlanNode(draft, self with { Role = NodeRole.Manager, Unadmitted = false, Conflicts = null }));
        KeepSecrets(backup, stored);
        if (stored is { Header.Confirmed: false })
            changes.Add("the managers have no majority, so changes that this manager has missed are lost too, revocations included");
        changes.AddRange(RestoreChanges.OfObjects(present, _restore.State.Snapshot));
        changes.AddRange(NodeAddressClashes.Of(_restore.State.Snapshot).Select(clash => clash.Message));
        var recovery = RecoveryRecord.Of(_restore.State.Snapshot, saved.Position, backup.Header.History);
        _restore.Apply(new Transaction { Puts = [recovery.ToPut()], Deletes = [Keys.RolledBack, .. _restore.State.Diverged.Keys] });
    }

    public IReadOnlyList<string> Changes => _restore.Changes;

    public IReadOnlyList<Put> Content => [.. _restore.Content];

    /// <summary>The <see cref="Content"/>, with the record of what it replaces.</summary>
    /// <param name="keepsNewer">Other nodes' newer copies are not discarded.</param>
    public IReadOnlyList<Put> ContentOf(long incarnation, bool keepsNewer)
    {
        var replaced = _replaced.ToState();
        var lineage = replaced.Lineage.Then(_replaced.StartOf(incarnation));
        return StoreReplacement.With(_restore.Content,
            (keepsNewer ? lineage : lineage.Chosen(incarnation, replaced.Diverged.Values)).ToPut());
    }

    private void KeepSecrets(BackupFile backup, BackupFile? stored)
    {
        if (stored is null || HasNewerAuthority(backup, stored))
        {
            _restore.Changes.Add("the CA and the join tokens are those in the backup, so tokens that were revoked since work again; " +
                "see 'overlaynet token ls' and 'overlaynet token rotate'");
            _restore.Changes.Add(
                "if the CA was rotated after the backup, every other node gets back in with 'overlaynet join', without 'leave'");
            return;
        }
        var isRotated = stored.Authority.CertificatePem != backup.Authority.CertificatePem;
        var tokens = isRotated ? stored.Tokens : stored.Tokens.WithRevocationsOf(backup.Tokens, backup.Header.TakenAt);
        var authority = stored.Content.First(put => put.Key == Keys.CertificateAuthority);
        var json = JsonSerializer.SerializeToUtf8Bytes(tokens, SecretsJson.Default.TokensRecord);
        _restore.Apply(new Transaction { Puts = [authority, new Put(Keys.Tokens, json)] });
        if (isRotated)
            _restore.Changes.Add("the CA was rotated after the backup; the new CA stays");
        _restore.Changes.AddRange(RestoreChanges.OfTokens(tokens, backup.Tokens));
        _restore.Changes.AddRange(RestoreChanges.OfLostRevocations(tokens, stored.Tokens));
    }

    /// <summary>That happens when a backup repairs a manager that was rolled back further.</summary>
    private static bool HasNewerAuthority(BackupFile backup, BackupFile stored) =>
        TrustBundle.Parse(backup.Authority.CertificatePem)[0].NotBefore > TrustBundle.Parse(stored.Authority.CertificatePem)[0].NotBefore;
}
