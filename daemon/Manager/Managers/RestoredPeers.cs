using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.Daemon.Managers;

/// <summary>
/// The merge policy for peers: of those in the backup, the later peering stays. A peer that was added again has another secret, and the
/// records of removals say which peering is current.
/// </summary>
internal static class RestoredPeers
{
    public static void Merge(RestoreDraft restore)
    {
        foreach (var saved in restore.Backup.Peers.Values)
        {
            if (restore.Present.Peers.GetValueOrDefault(saved.Id) is not { } present)
            {
                restore.Note($"peer {saved.Name} is created from the backup", saved.Id);
            }
            else if (restore.Has(Keys.RemovedPeer(present)))
            {
                restore.Note($"peer {saved.Name} gets its newer secret and the access level '{saved.Allow}' from the backup", saved.Id);
            }
            else if (!restore.IsBackupNewer || restore.Has(Keys.RemovedPeer(saved)))
            {
                restore.Apply(draft => draft.Put(present));
                restore.Apply(new Transaction { Puts = [.. restore.StoredUnder(Keys.PeerSecret(saved.Id))] });
            }
        }
        foreach (var peer in restore.Present.Peers.Values.Where(peer => !restore.Backup.Peers.ContainsKey(peer.Id)))
            restore.Note($"peer {peer.Name} is not in the backup, and is removed");
    }
}
