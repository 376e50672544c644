using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Takes away again what a rollback has given back to a peer. A worker may be the source, so nothing is ever granted.</summary>
internal static class ReportedPeers
{
    private static readonly List<string> AccessLevels = ["none", "read", "manage"];

    /// <summary>Plans the next step.</summary>
    public static RestoreConflict? Plan(Draft draft, AssertRequest report)
    {
        foreach (var (id, allow) in report.PeerAccess)
        {
            if (draft.Snapshot.Peers.GetValueOrDefault(id) is { } peer && AccessLevels.IndexOf(allow) is >= 0 and var level
                && level < AccessLevels.IndexOf(peer.Allow))
            {
                draft.Put(peer with { Allow = allow });
                return null;
            }
        }
        foreach (var (id, peers) in report.WithdrawnExports)
        {
            if (draft.Snapshot.Services.GetValueOrDefault(id) is { } service
                && peers?.Exists(peer => PeeringRules.Exports(service, peer)) == true)
            {
                ExportPlans.Withdraw(draft, service, peers);
                return null;
            }
        }
        return null;
    }
}
