using System.Diagnostics;
using System.Globalization;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Diagnosis;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.Telemetry;
using OverlayNet.Vip.Balancers;

namespace OverlayNet.Daemon.Metrics;

/// <summary>Composes what <c>/metrics</c> shows of this node: what is counted all the time, and what is looked up when somebody asks. See
/// docs/metrics.md.</summary>
internal sealed class MetricsPage(TimeProvider time) : IDisposable
{
    // Counters of the balancers are read from every namespace: several scrapers should not multiply that.
    private static readonly TimeSpan TrafficKept = TimeSpan.FromSeconds(2);
    private readonly MeterReader _meters = Begin();
    private readonly Lock _gate = new();
    private IReadOnlyList<RealServerStatistics> _traffic = [];
    private long _trafficAt;
    private CatalogCounts? _counts;

    /// <param name="agent">Null: the node is a member of nothing.</param>
    /// <param name="manager">Null: it is no manager.</param>
    public string Write(NodeAgent? agent, NodeIdentity? identity, ManagerPart? manager)
    {
        var page = new Exposition();
        page.Gauge("overlaynet_build_info", "Version of the running daemon; always 1",
            new Sample(1, ("version", Protocol.Release), ("runtime", Environment.Version.ToString())));
        page.Gauge("overlaynet_member", "1 if this host is a member of a cluster", agent is null ? 0 : 1);
        OfProcess(page);
        _meters.Write(page);
        if (agent is null || identity is null)
            return page.ToString();
        var snapshot = agent.Follower.Current;
        OfAgent(page, agent, snapshot);
        OfCatalog(page, snapshot, agent.PeerProber.Routes);
        SummaryMetrics.Write(page, SummaryView.Of(agent.Follower));
        OfTraffic(page, agent, snapshot);
        OfDns(page, agent);
        OfHealth(page, agent);
        OfFloatingVips(page, agent);
        TunnelMetrics.Write(page, agent);
        OfManager(page, manager?.Registry);
        RecoveryMetrics.Write(page, identity, manager);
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

    private static void OfAgent(Exposition page, NodeAgent agent, Snapshot snapshot)
    {
        var (follower, reconciler) = (agent.Follower, agent.Reconciler);
        var since = follower.SinceContact;
        page.Gauge("overlaynet_node_info", "Name, id, role and cluster of this node; always 1", new Sample(
            1, ("node", agent.Membership.NodeName), ("node_id", agent.Membership.NodeId), ("role", Word(agent.Membership.Role)), ("cluster",
                agent.Membership.ClusterId)));
        page.Gauge("overlaynet_registry_synced", "1 if this node has a copy of the cluster state", follower.Synced ? 1 : 0);
        page.Gauge("overlaynet_registry_revision", "Latest cluster state revision that this node has received", snapshot.Revision);
        page.Gauge("overlaynet_applied_revision", "Cluster state revision that this node has applied to its kernel and DNS",
            reconciler.AppliedRevision);
        page.Gauge("overlaynet_compared_revision", "Latest cluster state revision that this node has fully checked against its kernel",
            reconciler.ComparedRevision);
        page.Gauge("overlaynet_revision_lag", "Cluster state revisions that this node has received but not yet applied",
            Math.Max(0, snapshot.Revision - reconciler.AppliedRevision));
        page.Gauge("overlaynet_registry_contact_age_seconds",
            "Seconds since this node last had contact with a manager; absent before the first contact",
            since is { } age ? [new Sample(age.TotalSeconds)] : []);
        page.Gauge("overlaynet_registry_stale", "1 if the manager that this node is connected to has lost quorum", follower.Stale ? 1 : 0);
        page.Gauge("overlaynet_registry_held_endpoints",
            "Endpoints that this node keeps using although they are missing from the cluster state after a restore",
            follower.Held.Count);
        page.Gauge("overlaynet_apply_failing_objects", "Network objects that this node failed to configure in the kernel last time",
            reconciler.Last.Errors.Count);
        page.Gauge("overlaynet_withdrawals_pending",
            "Endpoints of stopped containers that are not yet removed from the cluster state", agent.Journal.Removals.Count);
        page.Gauge("overlaynet_part_ok", "1 if the daemon subsystem in the 'part' label applied its last update without errors",
            agent.Plane.Parts.Select(part => new Sample(part.Ok ? 1 : 0, ("part", part.Name))));
        page.Gauge("overlaynet_part_revision", "Cluster state revision that the daemon subsystem in the 'part' label has applied",
            agent.Plane.Parts.Select(part => new Sample(part.Revision, ("part", part.Name))));
        page.Gauge("overlaynet_kernel_feature_present", "1 if the kernel supports the feature",
            agent.Features.Select(feature => new Sample(feature.Present ? 1 : 0, ("feature", feature.Name))));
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

    private void OfTraffic(Exposition page, NodeAgent agent, Snapshot snapshot)
    {
        var traffic = Traffic(agent.Plane).GroupBy(entry => (entry.ServiceId, entry.EndpointId, entry.Balancer))
            .Select(group => (Sum: group.ToList(), Labels: Labels(snapshot, group.Key.ServiceId, group.Key.EndpointId, group.Key.Balancer)))
            .Where(entry => entry.Labels.Length > 0).OrderBy(entry => string.Join('\0', entry.Labels.Select(label => label.Value)),
                StringComparer.Ordinal).ToList();
        page.Gauge("overlaynet_service_active_connections", "Open connections from clients on this node to a backend",
            traffic.Select(entry => new Sample(
                entry.Sum.Sum(one => one.LiveFlows), entry.Labels)));
        page.Counter("overlaynet_service_connections_total",
            "Connections from clients on this node to a backend; absent if the load balancer does not count them",
            Counted(one => one.Connections));
        page.Counter("overlaynet_service_packets_total",
            "Packets from clients on this node to a backend; absent if the load balancer does not count them", Counted(one => one.Packets));
        page.Counter("overlaynet_service_bytes_total",
            "Bytes from clients on this node to a backend; absent if the load balancer does not count them", Counted(one => one.Octets));
        var vip = agent.Plane.Vip;
        page.Gauge("overlaynet_balancer_usable", "1 if this node's kernel supports the load balancer implementation",
            vip?.Balancers.OrderBy(entry => entry.Key, StringComparer.Ordinal)
                .Select(entry => new Sample(entry.Value.Usable ? 1 : 0, ("balancer", entry.Key))) ?? []);
        page.Gauge("overlaynet_service_degraded", "1 if this node cannot provide the load balancer or scheduler that a service requests",
            vip?.Paths
                .Where(path => snapshot.Services.ContainsKey(path.ServiceId)).DistinctBy(path => path.ServiceId)
                .OrderBy(path => path.ServiceId,
                    StringComparer.Ordinal)
                .Select(path => new Sample(path.Degraded ? 1 : 0,
                    [.. Labels(snapshot, snapshot.Services[path.ServiceId]), ("balancers", string.Join('+', path.Balancers))])) ?? []);

        IEnumerable<Sample> Counted(Func<RealServerStatistics, long?> count) =>
            traffic.Where(entry => entry.Sum.Any(one => count(one) is not null))
                .Select(entry => new Sample(entry.Sum.Sum(one => count(one) ?? 0), entry.Labels));
    }

    private IReadOnlyList<RealServerStatistics> Traffic(DataPlane plane)
    {
        lock (_gate)
        {
            if (_trafficAt == 0 || time.GetElapsedTime(_trafficAt) > TrafficKept)
                (_traffic, _trafficAt) = (plane.ReadFlows(), time.GetTimestamp());
            return _traffic;
        }
    }

    private static void OfDns(Exposition page, NodeAgent agent)
    {
        var dns = agent.Dns.GetMetrics();
        page.Counter("overlaynet_dns_queries_total", "DNS queries received", dns.Queries);
        page.Counter("overlaynet_dns_owned_queries_total", "DNS queries for cluster names", dns.Owned);
        page.Counter("overlaynet_dns_negative_answers_total", "Negative DNS responses (NXDOMAIN or NODATA)", dns.Negative);
        page.Counter("overlaynet_dns_answers_total", "DNS responses, by response code",
            dns.Rcodes.Where(
                entry => entry.Value > 0 || entry.Key is OverlayNet.Dns.Rcode.NoError or OverlayNet.Dns.Rcode.ServFail
                    or OverlayNet.Dns.Rcode.NxDomain or OverlayNet.Dns.Rcode.Refused)
                .OrderBy(entry => entry.Key).Select(entry => new Sample(entry.Value, ("rcode", entry.Key.ToString().ToUpperInvariant()))));
        page.Histogram("overlaynet_dns_answer_duration_seconds",
            "Time from receiving a UDP DNS query to sending the last response of its batch, excluding waits for upstream servers",
            new HistogramSample(OverlayNet.Dns.DnsMetrics.AnswerBounds, dns.AnswerBuckets, dns.AnswerSeconds));
        page.Counter("overlaynet_dns_kernel_answers_total", "DNS queries answered in the kernel, without the daemon",
            dns.Kernel?.Answered ?? 0);
        page.Counter("overlaynet_dns_kernel_passed_total", "DNS queries that the in-kernel responder passed on to the daemon",
            dns.Kernel?.Passed ?? 0);
        page.Gauge("overlaynet_dns_kernel_names", "Entries in the answer table of the in-kernel DNS responder", dns.Kernel?.Names ?? 0);
        page.Counter("overlaynet_dns_malformed_packets_total", "Packets dropped because they were not valid DNS queries", dns.Malformed);
        page.Counter("overlaynet_dns_rate_limited_queries_total", "DNS queries that exceeded a client's rate limit", dns.RateLimited);
        page.Counter("overlaynet_dns_truncated_answers_total", "DNS responses truncated because they did not fit in a UDP datagram",
            dns.Truncated);
        page.Counter("overlaynet_dns_send_failures_total", "DNS responses that could not be sent", dns.SendFailed);
        page.Counter("overlaynet_dns_dnstap_lost_total", "DNS responses that could not be written to the dnstap file", dns.DnstapLost);
        page.Counter("overlaynet_dns_tcp_accepted_total", "DNS TCP connections accepted", dns.TcpAccepted);
        page.Counter("overlaynet_dns_tcp_refused_total", "DNS TCP connections refused because of the connection limit", dns.TcpRefused);
        page.Gauge("overlaynet_dns_tcp_connections", "Open DNS TCP connections", dns.TcpConnections);
        page.Counter("overlaynet_dns_forwarded_total", "DNS queries forwarded to upstream servers", dns.ForwardAsked);
        page.Counter("overlaynet_dns_forward_coalesced_total", "DNS queries merged with an identical upstream query in progress",
            dns.ForwardCoalesced);
        page.Counter("overlaynet_dns_forward_failures_total", "Forwarded DNS queries that no upstream server answered", dns.ForwardFailed);
        page.Counter("overlaynet_dns_forward_refused_total",
            "DNS queries answered with SERVFAIL because too many upstream queries were in progress", dns.ForwardRefused);
        page.Counter("overlaynet_dns_forward_mismatches_total", "Upstream DNS responses ignored because they did not match the query",
            dns.ForwardMismatches);
        page.Gauge("overlaynet_dns_forward_in_flight", "DNS queries waiting for an upstream server", dns.ForwardInFlight);
        page.Counter("overlaynet_dns_cache_hits_total", "DNS queries answered from the cache", dns.CacheHits);
        page.Counter("overlaynet_dns_cache_stale_total", "DNS queries answered from expired cache entries", dns.CacheStale);
        page.Counter("overlaynet_dns_cache_prefetched_total", "DNS cache entries refreshed before they expired", dns.CachePrefetched);
        page.Counter("overlaynet_dns_cache_evicted_total", "DNS cache entries evicted to free space", dns.CacheEvicted);
        page.Gauge("overlaynet_dns_cache_entries", "Entries in the DNS cache", dns.CacheEntries);
        page.Gauge("overlaynet_dns_cache_size_bytes", "Memory used by the DNS cache, in bytes", dns.CacheBytes);
        page.Gauge("overlaynet_dns_names", "Cluster DNS names that this node serves", dns.Names);
        page.Gauge("overlaynet_dns_revision", "Cluster state revision of the DNS records that this node serves", dns.Revision);
        page.Gauge("overlaynet_dns_upstream_up", "1 if the upstream DNS server responds",
            dns.Upstreams.Select(upstream => new Sample(upstream.State == "up" ? 1 : 0, ("upstream", upstream.Endpoint))));
        page.Counter("overlaynet_dns_upstream_queries_total", "Queries sent to an upstream DNS server, including retries",
            dns.Upstreams.Select(upstream => new Sample(upstream.Queries, ("upstream", upstream.Endpoint))));
        page.Counter("overlaynet_dns_upstream_failures_total", "Queries to an upstream DNS server that got no usable response",
            dns.Upstreams.Select(upstream => new Sample(upstream.Failed, ("upstream", upstream.Endpoint))));
    }

    private static void OfHealth(Exposition page, NodeAgent agent)
    {
        var (targets, silent, distrusted) = agent.Health.Trust();
        page.Gauge("overlaynet_health_targets", "Number of in-service backends on this node that have a health check", targets);
        page.Gauge("overlaynet_health_silent_targets", "In-service backends on this node whose last health check timed out", silent);
        page.Gauge("overlaynet_health_prober_distrusted",
            "1 if this node's health check results are ignored because most of its checks time out",
            distrusted ? 1 : 0);
        page.Gauge("overlaynet_health_checks_running", "Health checks in progress", agent.Health.Running);
    }

    private static void OfFloatingVips(Exposition page, NodeAgent agent)
    {
        var vips = VipExplainer.Explain(agent, null).Where(vip => vip.State != "absent").ToList();
        page.Gauge("overlaynet_vip_state", "State of a floating VIP on this node; always 1",
            vips.Select(vip => new Sample(1, ("vip", vip.Name), ("state", vip.State), ("mode", Word(vip.Mode)))));
        page.Gauge("overlaynet_vip_holder", "1 if this node holds the floating VIP",
            vips.Select(vip => new Sample(vip.State is "holder" or "active" or "unfenced" ? 1 : 0, ("vip", vip.Name))));
        page.Gauge("overlaynet_vip_priority",
            "This node's priority for a floating VIP, after tracking adjustments; 0 means that the node cannot hold it",
            vips.Select(vip => new Sample(vip.Priority, ("vip", vip.Name))));
        page.Gauge("overlaynet_vip_epoch", "Lease number of a floating VIP, as last seen by this node; increases with each new holder",
            vips.Select(vip => new Sample(vip.Epoch, ("vip", vip.Name))));
        page.Gauge("overlaynet_vip_lease_margin_seconds", "Seconds until a floating VIP's lease expires; absent if no node holds the lease",
            vips.Where(vip => vip.LeaseLeftMs is not null)
                .Select(vip => new Sample(vip.LeaseLeftMs!.Value / 1000, ("vip", vip.Name))));
        page.Gauge("overlaynet_vip_gate_margin_seconds",
            "Seconds until this node's kernel blocks a floating VIP unless the lease is renewed; present only on the holder",
            vips.Where(vip => vip.GateLeftMs is not null)
                .Select(vip => new Sample(vip.GateLeftMs!.Value / 1000, ("vip", vip.Name))));
        page.Gauge("overlaynet_vip_standing_alarms",
            "Number of active alarms and configuration warnings for a floating VIP; 'overlaynet vip explain' lists them",
            vips.Select(vip => new Sample(vip.Alarms.Count, ("vip", vip.Name))));
    }

    private static void OfManager(Exposition page, ClusterRegistry? registry)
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

    private static (string, string)[] Labels(Snapshot snapshot, Service service) =>
        [("network", snapshot.Networks.GetValueOrDefault(service.NetworkId)?.Name ?? service.NetworkId), ("service", service.Name)];

    /// <summary>Empty: the registry does not know the service any more, so it has no name.</summary>
    private static (string Name, string Value)[] Labels(Snapshot snapshot, string serviceId, string endpointId, string balancer) =>
        snapshot.Services.TryGetValue(serviceId, out var service)
            ? [.. Labels(snapshot, service), ("endpoint", snapshot.FindBackend(endpointId)?.Name ?? endpointId), ("balancer", balancer)]
            : [];

    private static string Word<T>(T value) where T : struct, Enum => value.ToString()!.ToLower(CultureInfo.InvariantCulture);
}
