using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Sync;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>Reads the health summary from this node's copy of the registry, for status, doctor, metrics and the web UI.</summary>
internal static class SummaryView
{
    /// <summary>After this time without a message, the managers count as unreachable.</summary>
    public static readonly TimeSpan ManagerTimeout = TimeSpan.FromSeconds(5);

    public static HealthSummary Of(SnapshotFollower follower) =>
        Of(follower.Committed, follower.SinceContact < ManagerTimeout, !follower.Stale, follower.IsSummaryBehind);

    internal static HealthSummary Of(Snapshot snapshot, bool hasManager, bool hasQuorum, bool isBehind = false) => new()
    {
        StaleReason = !hasManager ? "this node reaches no manager"
            : !hasQuorum ? "the managers have lost quorum"
            : isBehind ? "the managers cannot update it"
            : snapshot.Position.History is null ? "this node follows a manager of an earlier release"
            : null,
        Entries =
        [
            .. Entries(snapshot).OrderByDescending(entry => entry.State).ThenBy(entry => entry.Kind, StringComparer.Ordinal)
                .ThenBy(entry => entry.Network, StringComparer.Ordinal).ThenBy(entry => entry.Name, StringComparer.Ordinal),
        ],
    };

    private static IEnumerable<HealthEntry> Entries(Snapshot snapshot) =>
    [
        .. snapshot.Services.Values.Select(service => Entry(snapshot, HealthEntry.Service, service.Id, service.Name,
            snapshot.Networks.GetValueOrDefault(service.NetworkId)?.Name ?? service.NetworkId)),
        .. snapshot.Vips.Values.Select(vip => Entry(snapshot, HealthEntry.Vip, vip.Id, vip.Name)),
        .. snapshot.Nodes.Values.Select(node => Entry(snapshot, HealthEntry.Node, node.Id, node.Name)),
        .. snapshot.Managers.Select(node => Entry(snapshot, HealthEntry.Manager, node.Id, node.Name)),
        .. snapshot.Peers.Values.Select(peer => Entry(snapshot, HealthEntry.Peer, peer.Id, peer.Name)),
    ];

    private static HealthEntry Entry(Snapshot snapshot, string kind, string id, string name, string? network = null)
    {
        var record = snapshot.HealthOf(kind, id);
        return new HealthEntry
        {
            Kind = kind,
            Id = id,
            Name = name,
            Network = network,
            State = record?.State ?? Assessment.Pending.State,
            Reason = record?.Reason ?? Assessment.Pending.Reason,
            Idle = record?.Idle == true,
            Check = record?.Check,
            Since = record is null ? null : DateTimeOffset.FromUnixTimeMilliseconds(record.SinceUnixMs),
        };
    }
}
