using System.Diagnostics;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Diagnosis;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Dns;
using OverlayNet.Vip.Balancers;

namespace OverlayNet.Daemon.Metrics;

/// <summary>The metrics of a member node's own parts.</summary>
internal sealed class NodeMetrics(
    NodeContext local, Reconciler reconciler, DataPlane plane, EndpointJournal journal, DnsServer server, HealthAgent health,
    VipExplainer explainer, IReadOnlyList<KernelFeature> features)
{
    // Counters of the balancers are read from every namespace: several scrapers should not multiply that.
    private static readonly TimeSpan TrafficKept = TimeSpan.FromSeconds(2);
    private readonly Lock _gate = new();
    private IReadOnlyList<RealServerStatistics> _traffic = [];
    private long _trafficAt;

    public void Write(Exposition page, Snapshot snapshot)
    {
        OfAgent(page, snapshot);
        OfTraffic(page, snapshot);
        OfDns(page);
        OfHealth(page);
        OfFloatingVips(page);
    }

    private void OfAgent(Exposition page, Snapshot snapshot)
    {
        var (follower, self) = (local.Follower, local.Membership);
        var since = follower.SinceContact;
        page.Gauge("overlaynet_node_info", "Name, id, role and cluster of this node; always 1", new Sample(
            1, ("node", self.NodeName), ("node_id", self.NodeId), ("role", MetricsPage.Word(self.Role)), ("cluster", self.ClusterId)));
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
            "Endpoints of stopped containers that are not yet removed from the cluster state", journal.Removals.Count);
        page.Gauge("overlaynet_part_ok", "1 if the daemon subsystem in the 'part' label applied its last update without errors",
            plane.Parts.Select(part => new Sample(part.Ok ? 1 : 0, ("part", part.Name))));
        page.Gauge("overlaynet_part_revision", "Cluster state revision that the daemon subsystem in the 'part' label has applied",
            plane.Parts.Select(part => new Sample(part.Revision, ("part", part.Name))));
        page.Gauge("overlaynet_kernel_feature_present", "1 if the kernel supports the feature",
            features.Select(feature => new Sample(feature.Present ? 1 : 0, ("feature", feature.Name))));
    }

    private void OfTraffic(Exposition page, Snapshot snapshot)
    {
        var traffic = Traffic().GroupBy(entry => (entry.ServiceId, entry.EndpointId, entry.Balancer))
            .Select(group =>
                (Sum: group.ToList(), Labels: MetricsPage.Labels(snapshot, group.Key.ServiceId, group.Key.EndpointId, group.Key.Balancer)))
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
        var vip = plane.Vip;
        page.Gauge("overlaynet_balancer_usable", "1 if this node's kernel supports the load balancer implementation",
            vip?.Balancers.OrderBy(entry => entry.Key, StringComparer.Ordinal)
                .Select(entry => new Sample(entry.Value.Usable ? 1 : 0, ("balancer", entry.Key))) ?? []);
        page.Gauge("overlaynet_service_degraded", "1 if this node cannot provide the load balancer or scheduler that a service requests",
            vip?.Paths
                .Where(path => snapshot.Services.ContainsKey(path.ServiceId)).DistinctBy(path => path.ServiceId)
                .OrderBy(path => path.ServiceId,
                    StringComparer.Ordinal)
                .Select(path => new Sample(path.Degraded ? 1 : 0,
                    [.. MetricsPage.Labels(snapshot, snapshot.Services[path.ServiceId]), ("balancers", string.Join('+', path.Balancers))]))
                        ?? []);

        IEnumerable<Sample> Counted(Func<RealServerStatistics, long?> count) =>
            traffic.Where(entry => entry.Sum.Any(one => count(one) is not null))
                .Select(entry => new Sample(entry.Sum.Sum(one => count(one) ?? 0), entry.Labels));
    }

    private IReadOnlyList<RealServerStatistics> Traffic()
    {
        lock (_gate)
        {
            if (_trafficAt == 0 || local.Time.GetElapsedTime(_trafficAt) > TrafficKept)
                (_traffic, _trafficAt) = (plane.ReadFlows(), local.Time.GetTimestamp());
            return _traffic;
        }
    }

    private void OfDns(Exposition page)
    {
        var dns = server.GetMetrics();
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

    private void OfHealth(Exposition page)
    {
        var (targets, silent, distrusted) = health.Trust();
        page.Gauge("overlaynet_health_targets", "Number of in-service backends on this node that have a health check", targets);
        page.Gauge("overlaynet_health_silent_targets", "In-service backends on this node whose last health check timed out", silent);
        page.Gauge("overlaynet_health_prober_distrusted",
            "1 if this node's health check results are ignored because most of its checks time out",
            distrusted ? 1 : 0);
        page.Gauge("overlaynet_health_checks_running", "Health checks in progress", health.Running);
    }

    private void OfFloatingVips(Exposition page)
    {
        var vips = explainer.Explain(null).Where(vip => vip.State != "absent").ToList();
        page.Gauge("overlaynet_vip_state", "State of a floating VIP on this node; always 1",
            vips.Select(vip => new Sample(1, ("vip", vip.Name), ("state", vip.State), ("mode", MetricsPage.Word(vip.Mode)))));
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
            "Number of active alarms and configuration warnings for a floating VIP; 'overlaynet floating-vip explain' lists them",
            vips.Select(vip => new Sample(vip.Alarms.Count, ("vip", vip.Name))));
    }
}
