using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// Stores what nodes report for operators (<see cref="Node.VipReports"/>, <see cref="Node.Store"/>). Every heartbeat repeats it, so a write
/// that fails is made up for by the next one, and never fails the heartbeat.
/// </summary>
internal sealed class ReportedState(RegistryCore core, NodeLiveness liveness)
{
    /// <summary>Five heartbeats. A dead holder must not be listed beside its successor until it counts as unmanaged.</summary>
    private const int ExpirySeconds = 5;
    private const int MaxFailureLength = 200;

    public Task TakeAsync(HeartbeatRequest heartbeat, CancellationToken cancel)
    {
        List<VipMemberReport> reports =
        [
            .. (heartbeat.VipReports ?? []).Where(report => report is not null && core.Current.Vips.ContainsKey(report.VipId))
                .DistinctBy(report => report.VipId)
                .Select(report => report.TakeoverFailure is { Length: > MaxFailureLength } text
                    ? report with { TakeoverFailure = text[..MaxFailureLength] }
                    : report),
        ];
        var store = heartbeat.Store is ManagerStores.Closed or ManagerStores.External ? heartbeat.Store : null;
        return ChangeAsync(heartbeat.NodeId, node => node.Store == store && reports.SequenceEqual(node.VipReports ?? [])
            ? null
            : node with { Store = store, VipReports = reports.Count > 0 ? reports : null }, cancel);
    }

    /// <summary>Drops the floating VIP reports of nodes whose heartbeats have stopped, except that a node runs plain VRRP.</summary>
    public async Task ExpireAsync(CancellationToken cancel)
    {
        foreach (var reporter in core.Current.Nodes.Values.Where(node => node.VipReports is not null))
            await ChangeAsync(reporter.Id, node => liveness.IsSilent(node.Id, ExpirySeconds) ? Expired(node) : null, cancel);
    }

    private Node? Expired(Node node)
    {
        var reports = node.VipReports ?? [];
        List<VipMemberReport> kept =
        [
            .. reports.Where(report => report.Plain && core.Current.Vips.ContainsKey(report.VipId))
                .Select(report => new VipMemberReport { VipId = report.VipId, Plain = true }),
        ];
        return kept.SequenceEqual(reports) ? null : node with { VipReports = kept.Count > 0 ? kept : null };
    }

    /// <param name="change">Gives null where nothing is to change.</param>
    private async Task ChangeAsync(string nodeId, Func<Node, Node?> change, CancellationToken cancel)
    {
        Node? Changed(Snapshot snapshot) => snapshot.Nodes.TryGetValue(nodeId, out var node) ? change(node) : null;
        if (core.Replica.IsStale || Changed(core.Current) is null)
            return;
        try
        {
            await core.WriteAsync(
                draft =>
                {
                    var after = Changed(draft.Snapshot);
                    if (after is not null)
                        draft.Put(after);
                    return after;
                }, cancel);
        }
        catch (Exception e) when (e is RegistryException or OperationCanceledException)
        {
            // The next heartbeat, or the next look at silent nodes, finds the same difference.
        }
    }
}
