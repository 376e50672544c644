using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.Daemon.Managers;

/// <summary>Keeps a restore from giving a peer any access that was taken away: its membership, a used token or an export.</summary>
internal static class RestoredPeers
{
    public static void Merge(RestoreDraft restore)
    {
        foreach (var peer in restore.Backup.Peers.Values)
            MergePeer(restore, peer);
        restore.Changes.AddRange(restore.Present.Peers.Values.Where(peer => !restore.Backup.Peers.ContainsKey(peer.Id))
            .Select(peer => $"peer {peer.Name} is not in the backup, and is removed"));
        // Whichever of the two lacks a token may have used it up.
        var tokens = restore.Content.Select(put => put.Key).Where(key => key.StartsWith(Keys.PeerTokenPrefix, StringComparison.Ordinal));
        restore.Apply(new Transaction { Deletes = [.. tokens.Except(restore.StoredUnder(Keys.PeerTokenPrefix).Select(put => put.Key))] });
        foreach (var service in restore.Backup.Services.Values)
            KeepWithdrawals(restore, service);
    }

    /// <summary>A peer that was added again has another secret, and the records of removals say which peering is current.</summary>
    private static void MergePeer(RestoreDraft restore, Peer saved)
    {
        var wasRemoved = restore.Has(Keys.RemovedPeer(saved));
        var present = restore.Present.Peers.GetValueOrDefault(saved.Id);
        if (present is not null && !restore.Has(Keys.RemovedPeer(present)))
        {
            if (restore.IsBackupNewer && !wasRemoved)
                return;
            restore.Apply(draft => draft.Put(present));
            restore.Apply(new Transaction { Puts = [.. restore.StoredUnder(Keys.PeerSecret(saved.Id))] });
        }
        else if (wasRemoved || (present is null && restore.ContinuesBackup))
        {
            restore.Apply(new Transaction { Deletes = [Kinds.Peer.Key(saved.Id), Keys.PeerSecret(saved.Id)] });
            restore.Changes.Add($"peer {saved.Name} was removed after the backup, and stays removed");
        }
        else
        {
            restore.Changes.Add(present is null ? $"peer {saved.Name} is created from the backup"
                : $"peer {saved.Name} gets its newer secret and the access level '{saved.Allow}' from the backup");
        }
    }

    private static void KeepWithdrawals(RestoreDraft restore, Service service)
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
        restore.Changes.Add($"the export of service {service.Name} to {string.Join(", ", withdrawn)} was withdrawn, and stays withdrawn");
    }
}
