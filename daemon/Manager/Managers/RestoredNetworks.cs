using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Managers;

/// <summary>The merge policy for networks: the backup's settings, unless they end a protection or disconnect containers.</summary>
internal static class RestoredNetworks
{
    public static void Merge(RestoreDraft restore)
    {
        foreach (var network in restore.Present.Networks.Values.OrderBy(network => network.Name, StringComparer.Ordinal))
        {
            if (!restore.Backup.Networks.TryGetValue(network.Id, out var saved))
            {
                if (EncryptionRules.UnencryptedNamesake(restore.Backup, network) is { } predecessor)
                    MergeEncryption(restore, network, predecessor);
                continue;
            }
            if (network.Encrypted != saved.Encrypted)
                MergeEncryption(restore, network, saved);
            if (!NetworkPolicy.AreSame(network.Policy, saved.Policy))
                MergePolicy(restore, network, saved);
            if (network.Name == saved.Name || !restore.Present.EndpointsOf(network).Any())
                continue;
            restore.Apply(draft => ReportedNetworks.PlanName(draft, network));
            restore.Note(restore.State.Snapshot.Networks[network.Id].Name == network.Name
                ? $"network {network.Name} is called {saved.Name} in the backup, and keeps its name for its running containers"
                : $"network {network.Name} is called {saved.Name} again, and its containers get new interfaces");
        }
    }

    private static void MergePolicy(RestoreDraft restore, Network network, Network saved)
    {
        restore.Apply(draft => ReportedNetworks.PlanPolicy(draft, network));
        restore.Note(PolicyAccess.Outlasts(network, saved)
            ? $"network {network.Name} keeps its enforced policy, which is newer than the backup's"
            : $"network {network.Name} returns to the policy in the backup, which is {(saved.EnforcesPolicy ? "" : "not ")}enforced");
    }

    private static void MergeEncryption(RestoreDraft restore, Network network, Network saved)
    {
        if (network.Encrypted)
        {
            restore.Apply(draft => ReportedNetworks.PlanEncryption(draft, network));
            restore.Note($"network {network.Name} was encrypted after the backup, and stays encrypted");
            return;
        }
        var unable = string.Join(", ", restore.Present.DataNodes.Where(node => NodeTunnel.Of(node) is null)
            .Select(node => node.Name).Order(StringComparer.Ordinal));
        // Only then is it certain that an operator turned encryption off, and that it was not lost in a rollback.
        if (unable.Length > 0 && restore.ContinuesBackup)
        {
            restore.Apply(draft => draft.Put(saved with { Encrypted = false }));
            restore.Note($"encryption of network {network.Name} was turned off after the backup, and stays off, " +
                $"because these nodes have no WireGuard: {unable}");
            return;
        }
        restore.Note($"network {network.Name} is encrypted again, which interrupts its traffic briefly" +
            (unable.Length > 0 ? $"; these nodes have no WireGuard, so their containers are disconnected from it: {unable}" : ""));
    }
}
