using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Metrics;

/// <summary>The health summary as metrics.</summary>
internal static class SummaryMetrics
{
    private static readonly (string Kind, string Noun)[] Kinds =
    [
        (HealthEntry.Service, "service"), (HealthEntry.Vip, "floating VIP"), (HealthEntry.Node, "node"), (HealthEntry.Manager, "manager"),
        (HealthEntry.Peer, "peer cluster"),
    ];

    public static void Write(Exposition page, HealthSummary summary)
    {
        page.Gauge("overlaynet_health_stale", "1 if this node's copy of the health summary may be out of date", summary.Stale ? 1 : 0);
        var entries = summary.Entries.ToLookup(entry => entry.Kind);
        foreach (var (kind, noun) in Kinds)
        {
            page.Gauge($"overlaynet_{kind}_health", $"State of a {noun} in the cluster-wide health summary; always 1",
                entries[kind].Select(entry => new Sample(1, [.. Labels(entry), ("state", entry.State.ToString().ToLowerInvariant())])));
            page.Gauge($"overlaynet_{kind}_health_since_timestamp_seconds",
                $"When a {noun} entered its state, in seconds since the Unix epoch; absent while it is ok",
                entries[kind].Where(entry => entry is { State: not HealthState.Ok, Since: not null })
                    .Select(entry => new Sample(entry.Since!.Value.ToUnixTimeSeconds(), [.. Labels(entry), ("reason", entry.Reason)])));
        }
    }

    private static (string, string)[] Labels(HealthEntry entry) =>
        entry.Network is { } network ? [("network", network), (entry.Kind, entry.Name)] : [(entry.Kind, entry.Name)];
}
