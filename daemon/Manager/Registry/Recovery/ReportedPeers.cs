using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Takes away again what a rollback has given back to a peer. A worker may be the source, so nothing is ever granted.</summary>
internal static class ReportedPeers
{
    /// <summary>Plans the next step.</summary>
    public static RestoreConflict? Plan(Draft draft, AssertRequest report)
    {
        foreach (var (id, allow) in report.PeerAccess)
        {
            if (draft.Snapshot.Peers.GetValueOrDefault(id) is { } peer && PeeringRules.AllowsLess(allow, than: peer.Allow))
            {
                draft.Put(peer with { Allow = allow });
                return RestoreConflicts.Of(peer.Name,
                    $"peer {peer.Name} has '--allow {allow}' again, as it had before the rollback",
                    $"if it should have more access: overlaynet peer update --allow {peer.Allow} {peer.Name}");
            }
        }
        foreach (var (id, peers) in report.WithdrawnExports)
        {
            if (draft.Snapshot.Services.GetValueOrDefault(id) is { } service
                && peers?.Exists(peer => PeeringRules.Exports(service, peer)) == true)
            {
                ExportPlans.Withdraw(draft, service, peers);
                return RestoreConflicts.Of(service.Name,
                    $"the export of service '{service.Name}' to {string.Join(", ", peers)} was withdrawn, because it did not exist " +
                        "just before the rollback",
                    "if you exported it since, repeat 'overlaynet service export'");
            }
        }
        return null;
    }
}
