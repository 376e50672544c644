using System.Diagnostics;
using System.Globalization;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Telemetry;

namespace OverlayNet.Daemon.Metrics;

/// <summary>Composes what <c>/metrics</c> shows of this node: what is counted all the time, and what is looked up when somebody asks. See
/// docs/reference/metrics.md.</summary>
internal sealed class MetricsPage : IDisposable
{
    private readonly MeterReader _meters = Begin();
    private CatalogCounts? _counts;

    /// <param name="writeMember">Null: the node is a member of nothing.</param>
    public string Write(Action<Exposition>? writeMember)
    {
        var page = new Exposition();
        page.Gauge("overlaynet_build_info", "Version of the running daemon; always 1",
            new Sample(1, ("version", Protocol.Release), ("runtime", Environment.Version.ToString())));
        page.Gauge("overlaynet_member", "1 if this host is a member of a cluster", writeMember is null ? 0 : 1);
        OfProcess(page);
        _meters.Write(page);
        writeMember?.Invoke(page);
        return page.ToString();
    }

    public void Dispose() => _meters.Dispose();

    private static MeterReader Begin()
    {
        var meters = new MeterReader(DaemonInstruments.MeterName);
        DaemonInstruments.Begin();
        return meters;
    }

    private static void OfProcess(Exposition page)
    {
        using var process = Process.GetCurrentProcess();
        page.Counter("process_cpu_seconds_total", "CPU time used by the daemon, in seconds", process.TotalProcessorTime.TotalSeconds);
        page.Gauge("process_resident_memory_bytes", "Resident memory of the daemon, in bytes", process.WorkingSet64);
        page.Gauge("process_open_fds", "Open file descriptors of the daemon", Directory.GetFiles("/proc/self/fd").Length);
        page.Gauge("process_start_time_seconds", "Start time of the daemon, in seconds since the Unix epoch",
            new DateTimeOffset(process.StartTime).ToUnixTimeMilliseconds() / 1000.0);
        page.Gauge("overlaynet_threads", "Number of threads in the daemon", process.Threads.Count);
        page.Gauge("overlaynet_threadpool_queue_length", "Work items waiting for a thread in the daemon's thread pool",
            ThreadPool.PendingWorkItemCount);
    }

    internal void OfCatalog(Exposition page, Snapshot snapshot, IPeerRoutes routes)
    {
        page.Gauge("overlaynet_nodes", "Nodes in the cluster, by role and state",
            snapshot.Nodes.Values.GroupBy(node => (node.Role, node.State)).OrderBy(group => group.Key).Select(
                group => new Sample(group.Count(), ("role", Word(group.Key.Role)), ("state", Word(group.Key.State)))));
        page.Gauge("overlaynet_networks", "Networks in the cluster", snapshot.Networks.Count);
        page.Gauge("overlaynet_services", "Services in the cluster", snapshot.Services.Count);
        if (_counts is not { } counts || !counts.IsOf(snapshot, routes))
            _counts = counts = new CatalogCounts(snapshot, routes);
        page.Gauge("overlaynet_endpoints", "Endpoints (attached containers) in the cluster, by state",
            Enum.GetValues<EndpointState>()
                .Select(state => new Sample(counts.Containers.GetValueOrDefault(state), ("state", Word(state)))));
        var services = counts.Services.Select(count => (Labels: Labels(snapshot, count.Service), Count: count)).ToList();
        page.Gauge("overlaynet_service_endpoints", "Backends of a service, in any state",
            services.Select(entry => new Sample(entry.Count.Total, entry.Labels)));
        page.Gauge("overlaynet_service_endpoints_serving", "Backends of a service that are healthy or recovering",
            services.Select(entry => new Sample(entry.Count.Healthy, entry.Labels)));
        page.Gauge("overlaynet_service_panic", "1 if a service also uses its unhealthy backends because too few pass their health checks",
            services.Select(entry => new Sample(entry.Count.Panic ? 1 : 0, entry.Labels)));
    }

    public static void OfManager(Exposition page, ClusterRegistry? registry)
    {
        page.Gauge("overlaynet_manager", "1 if this node is a manager and its cluster database is running", registry is null ? 0 : 1);
        var lags = registry?.Heartbeats.NodeLags() ?? [];
        page.Gauge("overlaynet_store_majority", "1 if the cluster database has quorum, as seen by this manager",
            registry is null ? [] : [new Sample(registry.IsStale ? 0 : 1)]);
        page.Gauge("overlaynet_store_confirmed_age_seconds",
            "Seconds since this manager last confirmed that the cluster database has quorum",
            registry is null || registry.Store.SinceConfirmed == TimeSpan.MaxValue
                ? []
                : [new Sample(registry.Store.SinceConfirmed.TotalSeconds)]);
        page.Gauge("overlaynet_node_revision_lag", "Cluster state revisions that a node has not yet applied, as seen by this manager",
            lags.Select(lag => new Sample(lag.Lag, ("node", lag.Name))));
        page.Gauge("overlaynet_node_heartbeat_age_seconds", "Seconds since a node's last heartbeat",
            lags.Where(lag => lag.SecondsSinceHeartbeat is not null)
                .Select(lag => new Sample(lag.SecondsSinceHeartbeat!.Value, ("node", lag.Name))));
        page.Gauge("overlaynet_node_state", "State of a node, as seen by this manager; always 1",
            lags.Select(lag => new Sample(1, ("node", lag.Name), ("state", Word(lag.State)))));
    }

    public static (string, string)[] Labels(Snapshot snapshot, Service service) =>
        [("network", snapshot.Networks.GetValueOrDefault(service.NetworkId)?.Name ?? service.NetworkId), ("service", service.Name)];

    /// <summary>Empty: the registry does not know the service any more, so it has no name.</summary>
    public static (string Name, string Value)[] Labels(Snapshot snapshot, string serviceId, string endpointId, string balancer) =>
        snapshot.Services.TryGetValue(serviceId, out var service)
            ? [.. Labels(snapshot, service), ("endpoint", snapshot.FindBackend(endpointId)?.Name ?? endpointId), ("balancer", balancer)]
            : [];

    public static string Word<T>(T value) where T : struct, Enum => value.ToString()!.ToLower(CultureInfo.InvariantCulture);
}
