using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>Combines the other nodes' reports with what this node sees itself, which is newer and needs no manager. Pure.</summary>
internal static class VipOwnershipView
{
    /// <param name="own">This node's report of this moment.</param>
    /// <param name="heard">The VRRP master that this node hears; null: none.</param>
    /// <param name="hasMajority">This node follows a manager that can store reports.</param>
    public static VipOwnership Of(Snapshot snapshot, FloatingVip vip, string nodeId, VipMemberReport own, string? heard, bool hasMajority)
    {
        // A manager of an earlier release keeps stored reports as they are, however old.
        var isCurrent = hasMajority && NewCapabilities.OlderNode(snapshot, NewCapabilities.VipMigrationFeature) is null;
        var nodes = snapshot.Nodes.Values.Select(node => node.Id == nodeId ? node with { State = NodeState.Ready, VipReports = [own] }
            : isCurrent || node.VipReports is null ? node
            : node with { VipReports = null });
        var ownership = VipOwnership.Of(vip, nodes, snapshot.VipHolders.GetValueOrDefault(vip.LeaseSet));
        if (vip.Mode == FloatingVipMode.Fenced)
            return ownership;
        List<string> holders = [.. ownership.Holders!.Union(heard is null ? [] : [heard]).Order(StringComparer.Ordinal)];
        return ownership with { Holders = holders.Count > 0 || isCurrent ? holders : null };
    }
}
