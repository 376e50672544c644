using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>All that the health summary is computed from.</summary>
internal sealed record SummaryInput(Snapshot Snapshot, LiveNodes Live);

/// <summary>One record before and after a change; null where it does not exist.</summary>
internal sealed record SummaryChange(string Id, HealthRecord? Before, HealthRecord? After);

/// <summary>The writes that bring the stored health summary up to date. Pure.</summary>
internal static class SummaryPlan
{
    /// <param name="earlier">An input whose changes were stored. Services that have not changed since are skipped.</param>
    public static List<SummaryChange> Of(SummaryInput input, SummaryInput? earlier, long nowUnixMs) =>
    [
        .. from found in Assess(input, earlier, nowUnixMs)
           let id = HealthRecord.IdOf(found.Kind, found.Id)
           let before = input.Snapshot.Health.GetValueOrDefault(id)
           let after = found.Assessment.ToRecord(id, before, nowUnixMs)
           where after != before
           select new SummaryChange(id, before, after),
        .. Orphans(input.Snapshot, earlier?.Snapshot).Select(record => new SummaryChange(record.Id, record, null)),
    ];

    private static IEnumerable<(string Kind, string Id, Assessment Assessment)> Assess(SummaryInput input, SummaryInput? earlier, long now)
    {
        var (snapshot, live) = input;
        var areNodesSame = earlier?.Snapshot.Nodes == snapshot.Nodes && live.IsSameAs(earlier.Live);
        var services = earlier is null || (!areNodesSame && (live.ConcernsServices || earlier.Live.ConcernsServices))
            ? snapshot.Services.Values
            : ChangedServices(snapshot, earlier.Snapshot, areNodesSame);
        foreach (var service in services)
            yield return (HealthEntry.Service, service.Id, ServiceHealth.Of(snapshot, service, live, now));

        var isSame = areNodesSame && HasSameObjects(snapshot, earlier!.Snapshot) && snapshot.VipHolders == earlier.Snapshot.VipHolders;
        // A first election ends by the clock.
        foreach (var vip in snapshot.Vips.Values
            .Where(vip => !isSame || snapshot.HealthOf(HealthEntry.Vip, vip.Id)?.State == HealthState.Unknown))
            yield return (HealthEntry.Vip, vip.Id, VipHealth.Of(snapshot, vip, live, now));
        if (isSame)
            yield break;
        foreach (var node in snapshot.Nodes.Values)
            yield return (HealthEntry.Node, node.Id, NodeHealth.Of(snapshot, node, live));
        foreach (var node in snapshot.Managers)
            yield return (HealthEntry.Manager, node.Id, NodeHealth.OfManager(node, live));
        foreach (var peer in snapshot.Peers.Values)
            yield return (HealthEntry.Peer, peer.Id, PeerHealth.Of(snapshot, peer, live));
    }

    private static IEnumerable<Service> ChangedServices(Snapshot snapshot, Snapshot earlier, bool areNodesSame)
    {
        if (areNodesSame && snapshot.Health == earlier.Health && snapshot.EndpointChangesSince(earlier) is { } changes)
        {
            return changes.SelectMany(change => change.Versions).SelectMany(endpoint => endpoint.Served()).Distinct()
                .Select(id => snapshot.Services.GetValueOrDefault(id)).OfType<Service>();
        }
        return snapshot.Services.Values.Where(service => !snapshot.SharesService(earlier, service)
            || (!areNodesSame && (service.Peering is not null || service.Backends.Count > 0))
            || snapshot.HealthOf(HealthEntry.Service, service.Id) != earlier.HealthOf(HealthEntry.Service, service.Id));
    }

    private static bool HasSameObjects(Snapshot one, Snapshot other) => one.Health == other.Health
        && one.Services == other.Services && one.Vips == other.Vips && one.Nodes == other.Nodes && one.Peers == other.Peers;

    private static IEnumerable<HealthRecord> Orphans(Snapshot snapshot, Snapshot? earlier) =>
        earlier is not null && HasSameObjects(snapshot, earlier) ? [] : snapshot.Health.Values.Where(record => record.Id.Split('/') switch
        {
            [HealthEntry.Service, var id] => !snapshot.Services.ContainsKey(id),
            [HealthEntry.Vip, var id] => !snapshot.Vips.ContainsKey(id),
            [HealthEntry.Node, var id] => !snapshot.Nodes.ContainsKey(id),
            [HealthEntry.Manager, var id] => snapshot.Nodes.GetValueOrDefault(id)?.Role != NodeRole.Manager,
            [HealthEntry.Peer, var id] => !snapshot.Peers.ContainsKey(id),
            _ => false,
        });
}
