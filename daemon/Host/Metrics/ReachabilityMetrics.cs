using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Metrics;

/// <summary>The node's reachability table as metrics. Only faults have a series, to keep large clusters cheap.</summary>
internal static class ReachabilityMetrics
{
    public static void Write(Exposition page, ReachabilityTable table, Snapshot snapshot)
    {
        page.Gauge("overlaynet_path_broken", "1 while this node's overlay path to another node does not work; absent otherwise",
            table.Describe(snapshot).Select(path => new Sample(1, ("node", path.Node), ("tunnel", path.Encrypted ? "wireguard" : "vxlan"),
                ("state", path.State == PathState.Down ? "down" : "small-packets"))));
        page.Gauge("overlaynet_vip_probe_failed", "1 while this node's probes of a floating VIP find a fault; absent otherwise",
            Faults(table.UnansweredVips, "no-answer").Concat(Faults(table.ContestedVips.Keys, "address-conflict")));

        IEnumerable<Sample> Faults(IEnumerable<string> ids, string reason) => ids.Select(snapshot.Vips.GetValueOrDefault)
            .OfType<FloatingVip>().Select(vip => new Sample(1, ("vip", vip.Name), ("reason", reason)));
    }
}
