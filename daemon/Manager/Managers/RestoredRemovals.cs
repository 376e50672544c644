using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Managers;

/// <summary>
/// The last pass of a restore. Whatever the merge policies have chosen, it takes away what either side has removed or revoked: nodes,
/// peers, exports and tokens.
/// </summary>
internal static class RestoredRemovals
{
    public static void Apply(RestoreDraft restore)
    {
        RemoveNodes(restore);
        RemovePeers(restore);
        foreach (var service in restore.Backup.Services.Values)
            WithdrawExports(restore, service);
        RevokeTokens(restore);
        KeepCatalogTokens(restore);
    }

    private static void RemoveNodes(RestoreDraft restore)
    {
        var (backup, present) = (restore.Backup.Nodes, restore.Present.Nodes);
        // A newer backup from an earlier release shows a removal only by what it lacks.
        var removedBefore = present.Values.Where(node => !backup.ContainsKey(node.Id)
            && (restore.State.WasRemoved(node.Id) || (restore.IsBackupNewer && restore.IsFromEarlierRelease))).ToList();
        var staying = present.Values.Except(removedBefore).Where(node => !restore.IsBackupNewer || !backup.ContainsKey(node.Id)).ToList();
        // A removal cannot be taken back, so it is inferred only where no record could show it.
        var removedSince = backup.Values.Where(node => !present.ContainsKey(node.Id)
            && (restore.State.WasRemoved(node.Id) || (restore.ContinuesBackup && !restore.HasRemovalRecords)
                || staying.Exists(other => other.Name == node.Name || other.Address.Equals(node.Address)))).ToList();
        foreach (var node in removedBefore)
        {
            restore.Apply(new Transaction { Deletes = [Kinds.Node.Key(node.Id)] });
            restore.NoteRemoval(node.Id,
                node.Id == restore.Self.Id ? null : $"node {node.Name} was removed before the backup was taken, and is removed again");
        }
        foreach (var node in removedSince)
        {
            restore.Apply(draft => draft.Put(ReportedNodes.Unadmitted(node)));
            while (restore.State.Snapshot.Nodes.ContainsKey(node.Id))
                restore.Apply(draft => NodeRegistry.PlanNodeRemoval(draft, node.Id, node.Name, force: true));
            restore.NoteRemoval(node.Id, $"node {node.Name} was removed after the backup, and stays removed");
        }
        // Nodes may have exchanged names or addresses, or have those of a removed one.
        restore.Apply(draft =>
        {
            foreach (var node in draft.Snapshot.Nodes.Values)
            {
                draft.Mark(Keys.NodeName(node.Name), node.Id);
                draft.Mark(Keys.NodeAddress(node.Address), node.Id);
            }
            foreach (var node in backup.Values)
            {
                draft.Release(Keys.NodeName(node.Name));
                draft.Release(Keys.NodeAddress(node.Address));
            }
        });
    }

    private static void RemovePeers(RestoreDraft restore)
    {
        foreach (var peer in restore.State.Snapshot.Peers.Values.Where(peer =>
            restore.Has(Keys.RemovedPeer(peer)) || (restore.ContinuesBackup && !restore.Present.Peers.ContainsKey(peer.Id))))
        {
            restore.Apply(new Transaction { Deletes = [Kinds.Peer.Key(peer.Id), Keys.PeerSecret(peer.Id)] });
            restore.NoteRemoval(peer.Id, $"peer {peer.Name} was removed after the backup, and stays removed");
        }
    }

    private static void WithdrawExports(RestoreDraft restore, Service service)
    {
        if (service.Peering is not { ExportedTo: [_, ..] exported })
            return;
        var same = restore.Present.Services.GetValueOrDefault(service.Id);
        var closed = restore.Present.Networks.GetValueOrDefault(service.NetworkId) is { } network
            ? restore.Present.ServicesOf(network).Where(other => !restore.Backup.Services.ContainsKey(other.Id)
                && ServedNames.OwnerOf(restore.Backup, network, other.Name)?.Id == service.Id)
                .SelectMany(other => ExportPlans.ClosedBySuccessor(service, other)).ToList()
            : [];
        bool IsWithdrawn(string peer) => closed.Contains(peer)
            || (!PeeringRules.Exports(same, peer)
                && ((same is not null && restore.ContinuesBackup) || restore.Has(Keys.RemovedExport(service.Id, peer))));
        if (exported.Where(IsWithdrawn).ToList() is not [_, ..] withdrawn)
            return;
        restore.Apply(draft => ExportPlans.Withdraw(draft, service, withdrawn));
        restore.Note($"the export of service {service.Name} to {string.Join(", ", withdrawn)} was withdrawn, and stays withdrawn");
    }

    /// <summary>The tokens of both sides stay, so that proxies keep their access. One that either side has revoked is revoked.</summary>
    private static void KeepCatalogTokens(RestoreDraft restore)
    {
        var stored = restore.StoredUnder(Kinds.CatalogToken.Key(""))
            .Select(put => JsonSerializer.Deserialize(put.Value.Span, Kinds.CatalogToken.Json)!);
        foreach (var token in restore.Present.CatalogTokens.Values.Concat(stored))
        {
            var restored = restore.State.Snapshot.CatalogTokens.GetValueOrDefault(token.Id);
            if (restored is null || token.Revoked)
                restore.Apply(draft => draft.Put(token));
            if (restored is not null && restored.Revoked != token.Revoked)
                restore.NoteRemoval(token.Id, $"catalog token {token.Name} was revoked, and stays revoked");
        }
    }

    private static void RevokeTokens(RestoreDraft restore)
    {
        // Whichever of the two lacks a peering token may have used it up.
        var unused = restore.Content.Select(put => put.Key).Where(key => key.StartsWith(Keys.PeerTokenPrefix, StringComparison.Ordinal));
        restore.Apply(new Transaction { Deletes = [.. unused.Except(restore.StoredUnder(Keys.PeerTokenPrefix).Select(put => put.Key))] });
        if (restore is not { KeepsStoredSecrets: true, Stored: { } stored, Source: var backup })
            return;
        // The tokens of another CA say nothing about these.
        var tokens = restore.IsAuthorityRotated ? stored.Tokens : stored.Tokens.WithRevocationsOf(backup.Tokens, backup.Header.TakenAt);
        restore.Apply(new Transaction
        {
            Puts = [new Put(Keys.Tokens, JsonSerializer.SerializeToUtf8Bytes(tokens, SecretsJson.Default.TokensRecord))],
        });
        restore.Note([.. RestoreChanges.OfTokens(tokens, backup.Tokens), .. RestoreChanges.OfLostRevocations(tokens, stored.Tokens)]);
    }
}
