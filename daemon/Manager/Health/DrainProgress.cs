using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Health;

/// <summary>Which nodes have not acknowledged a drain, and which still have connections to the endpoint. Pure.</summary>
internal static class DrainProgress
{
    // A node's count of open connections follows its acknowledgement, and may miss a short drain timeout.
    private const int FlowReportGraceMs = 5000;

    // A proxy that reads the catalog connects to backends directly, and acknowledges nothing. Traefik applies a change within 2 s.
    private const int CatalogGraceMs = 5000;

    /// <param name="revision">At which the endpoint last changed.</param>
    /// <param name="applied">Each node's applied revision, by name.</param>
    public static DrainReport Of(HealthInput input, Endpoint endpoint, long revision, Dictionary<string, long> applied)
    {
        var snapshot = input.Snapshot;
        var services = endpoint.Served().Select(snapshot.Services.GetValueOrDefault).OfType<Service>().ToList();
        var drainedMs = input.NowUnixMs - endpoint.StateSinceUnixMs;
        var overdueMs = drainedMs - (services.Max(service => (long?)service.DrainSeconds * 1000) ?? 0);
        var awaitsProxies = drainedMs < CatalogGraceMs && services.Exists(service => !service.Unlisted) && CatalogRules.IsRead(snapshot);
        var nodes = snapshot.Nodes.Values
            .Where(node => node.State == NodeState.Ready && LocalNetworks.Builds(snapshot, node.Id, snapshot.Networks[endpoint.NetworkId]))
            .Select(node => (node.Name, IsApplied: applied.GetValueOrDefault(node.Name) >= revision, Report: input.Reports.Latest(node.Id)))
            .ToList();
        // Connections that were counted before weight 0 was in the kernel prove nothing: more may have come since.
        var waiting = nodes.Where(node => !(node.IsApplied && node.Report?.FlowsRevision >= revision))
            .Select(node => node.Name).Order(StringComparer.Ordinal).ToList();
        var flows = nodes.Select(node => (node.Name, Count: node.Report?.Flows.GetValueOrDefault(endpoint.Id) ?? 0))
            .Where(node => node.Count > 0).ToDictionary();
        return new DrainReport
        {
            Endpoint = endpoint.Name,
            Revision = revision,
            Waiting = waiting,
            Flows = flows,
            DeadlinePassed = overdueMs >= 0,
            Done = !snapshot.BackendsOf(endpoint).Any(backend => backend is { IsHealthy: true, Weight: > 0 }) && (waiting.Count == 0
                ? (flows.Count == 0 && !awaitsProxies) || overdueMs >= 0
                : nodes.TrueForAll(node => node.IsApplied) && overdueMs >= FlowReportGraceMs),
        };
    }
}
