# Alerts for OverlayNet. runbook_url is a path of the source tree (and of /usr/share/doc/overlaynet): put your server's address in front.
groups:
  - name: overlaynet
    rules:
      # Alerts ignore a node's stale copy of the health summary as long as another node has a current one.
      - record: overlaynet:health_outdated
        expr: 'overlaynet_health_stale == 1 and on (job) overlaynet_health_stale == 0'
      - alert: OverlayNetDown
        expr: 'up{job="overlaynet"} == 0'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Prometheus cannot scrape overlaynetd on {{ $labels.instance }}; the daemon may be down.'
          runbook_url: docs/runbooks/daemon-down.md
      - alert: OverlayNetNodeBehind
        expr: 'overlaynet_revision_lag > 0'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has received {{ $value }} cluster state revisions that it has not applied to the kernel.'
          runbook_url: docs/runbooks/node-behind.md
      - alert: OverlayNetApplyErrors
        expr: 'overlaynet_apply_failing_objects > 0'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} failed to configure {{ $value }} network objects in the kernel.'
          runbook_url: docs/runbooks/apply-errors.md
      - alert: OverlayNetManagersUnreachable
        # A daemon that has had no contact since its start exposes no contact age.
        expr: 'overlaynet_registry_contact_age_seconds > 15 or (time() - process_start_time_seconds and overlaynet_registry_synced unless overlaynet_registry_contact_age_seconds)'
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has had no contact with a manager for {{ $value | humanizeDuration }}.'
          runbook_url: docs/runbooks/managers-unreachable.md
      - alert: OverlayNetMajorityLost
        expr: 'overlaynet_store_majority == 0'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'Manager {{ $labels.instance }} has lost quorum; cluster changes are refused.'
          runbook_url: docs/runbooks/majority-lost.md
      - alert: OverlayNetNodeSilent
        expr: 'max by (node) (overlaynet_node_heartbeat_age_seconds) > 30 unless on (node) (overlaynet_node_health{state="ok"} and on (instance) overlaynet_health_stale == 0)'
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.node }} has sent no heartbeat for {{ $value | humanizeDuration }}.'
          runbook_url: docs/runbooks/node-silent.md
      - record: overlaynet:service_down_since
        expr: 'max by (network, service) (overlaynet_service_health_since_timestamp_seconds and on (instance, network, service) overlaynet_service_health{state="down"} unless on (instance) overlaynet:health_outdated)'
      - alert: OverlayNetServiceDown
        # The first part is for a crash loop, whose outages are each too short. The last is for clusters whose managers run a release without the health summary.
        expr: 'changes(overlaynet:service_down_since[5m]) >= 3 or max by (network, service) (overlaynet_service_health{state="down"} unless on (instance) overlaynet:health_outdated) or (max by (network, service) (overlaynet_service_endpoints_serving) == 0 and max by (network, service) (overlaynet_service_endpoints) > 0 unless on (network, service) (overlaynet_service_health{state!="unknown"} or overlaynet_service_health_since_timestamp_seconds))'
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'Service {{ $labels.service }} on network {{ $labels.network }} has no healthy backends.'
          runbook_url: docs/runbooks/service-down.md
      - alert: OverlayNetServicePanic
        expr: 'max by (network, service) (overlaynet_service_panic) == 1'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Service {{ $labels.service }} is in panic mode: too few backends are healthy, so unhealthy backends also receive traffic.'
          runbook_url: docs/runbooks/service-panic.md
      - alert: OverlayNetProberDistrusted
        expr: 'overlaynet_health_prober_distrusted == 1'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Most health checks from {{ $labels.instance }} time out, so the managers ignore its check results.'
          runbook_url: docs/runbooks/prober-distrusted.md
      - alert: OverlayNetVipUnheld
        # The second half works without a current summary, as when the loss of quorum has taken the floating VIP down.
        expr: 'max by (vip) (overlaynet_vip_health{state="down"} unless on (instance) overlaynet:health_outdated) or (sum by (vip) (overlaynet_vip_holder) == 0 unless on (vip) (overlaynet_vip_health{state=~"ok|degraded"} and on (instance) overlaynet_health_stale == 0))'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'No node holds floating VIP {{ $labels.vip }}.'
          runbook_url: docs/runbooks/vip-unheld.md
      - alert: OverlayNetVipTwoHolders
        expr: 'sum by (vip) (overlaynet_vip_holder) > 1'
        for: 5s
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} nodes report that they hold floating VIP {{ $labels.vip }}.'
          runbook_url: docs/runbooks/vip-two-holders.md
      - alert: OverlayNetVipProbeFailed
        expr: 'max by (vip, reason) (overlaynet_vip_probe_failed)'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Clients may not reach floating VIP {{ $labels.vip }}: {{ $labels.reason }}.'
          runbook_url: docs/runbooks/vip-probe-failed.md
      - alert: OverlayNetPathBroken
        expr: 'count by (node, tunnel) (overlaynet_path_broken)'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} nodes cannot reach {{ $labels.node }} through the overlay ({{ $labels.tunnel }}).'
          runbook_url: docs/runbooks/path-broken.md
      - alert: OverlayNetVipAlarm
        # A series starts at 1, which is no increase.
        expr: 'increase(overlaynet_vip_alarms_total[10m]) > 0 or (overlaynet_vip_alarms_total > 0 unless overlaynet_vip_alarms_total offset 10m)'
        for: 0s
        labels: {severity: warning}
        annotations:
          summary: 'Floating VIP {{ $labels.vip }} raised an alarm on {{ $labels.instance }}.'
          runbook_url: docs/runbooks/vip-alarm.md
      - alert: OverlayNetVipFlapping
        expr: 'sum by (vip) (increase(overlaynet_vip_transitions_total[10m])) > 12'
        for: 0s
        labels: {severity: warning}
        annotations:
          summary: 'Floating VIP {{ $labels.vip }} changed state {{ $value | humanize }} times in 10 minutes.'
          runbook_url: docs/runbooks/vip-flapping.md
      - alert: OverlayNetLeaseMarginLow
        expr: 'overlaynet_vip_gate_margin_seconds < 0.5'
        for: 5s
        labels: {severity: warning}
        annotations:
          summary: 'Lease renewal for floating VIP {{ $labels.vip }} is late; its node stops serving the address in {{ $value }} s.'
          runbook_url: docs/runbooks/lease-margin.md
      - alert: OverlayNetKernelChangedByOthers
        expr: 'sum by (instance, part) (increase(overlaynet_apply_mends_total[10m])) > 0'
        for: 0s
        labels: {severity: warning}
        annotations:
          summary: 'Another program changed the {{ $labels.part }} kernel configuration on {{ $labels.instance }}; overlaynetd repaired it.'
          runbook_url: docs/runbooks/kernel-mended.md
      - alert: OverlayNetNetlinkOverruns
        expr: 'increase(overlaynet_netlink_overruns_total[10m]) > 5'
        for: 0s
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} lost netlink notifications (ENOBUFS) {{ $value | humanize }} times in 10 minutes.'
          runbook_url: docs/runbooks/netlink-overruns.md
      - alert: OverlayNetDnsServfail
        expr: 'sum by (instance) (rate(overlaynet_dns_answers_total{rcode="SERVFAIL"}[5m])) / sum by (instance) (rate(overlaynet_dns_queries_total[5m])) > 0.05'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of DNS responses from {{ $labels.instance }} are SERVFAIL.'
          runbook_url: docs/runbooks/dns-servfail.md
      - alert: OverlayNetDnsUpstreamDown
        expr: 'overlaynet_dns_upstream_up == 0'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Upstream DNS server {{ $labels.upstream }} does not answer queries from {{ $labels.instance }}.'
          runbook_url: docs/runbooks/dns-upstream-down.md
      - alert: OverlayNetHeartbeatLate
        expr: 'histogram_quantile(0.99, sum by (instance, le) (rate(overlaynet_heartbeat_lateness_seconds_bucket[5m]))) > 0.5'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Heartbeats on {{ $labels.instance }} start {{ $value }} s late (99th percentile); the host may be overloaded.'
          runbook_url: docs/runbooks/heartbeat-late.md
      - alert: OverlayNetStoreSlow
        expr: 'histogram_quantile(0.99, sum by (instance, le) (rate(overlaynet_store_commit_duration_seconds_bucket[5m]))) > 0.5'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Cluster database writes on manager {{ $labels.instance }} take {{ $value }} s (99th percentile).'
          runbook_url: docs/runbooks/store-slow.md
      - alert: OverlayNetWithdrawalsPending
        expr: 'overlaynet_withdrawals_pending > 0'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot deregister {{ $value }} endpoints whose containers have stopped.'
          runbook_url: docs/runbooks/withdrawals-pending.md
      - alert: OverlayNetManagerStoreDown
        expr: 'overlaynet_manager_store_up == 0'
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'Manager {{ $labels.instance }} has no working store, so it does not vote.'
          runbook_url: docs/runbooks/manager-store-down.md
      - alert: OverlayNetCertificateExpiring
        expr: 'overlaynet_certificate_expiry_timestamp_seconds - time() < overlaynet_certificate_lifetime_seconds / 4'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The certificate of {{ $labels.instance }} was not renewed, and expires in {{ $value | humanizeDuration }}.'
          runbook_url: docs/runbooks/certificate-expiring.md
      - alert: OverlayNetBackupOld
        expr: 'time() - overlaynet_backup_last_success_timestamp_seconds > 2 * (overlaynet_backup_interval_seconds > 0)'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Manager {{ $labels.instance }} has missed two scheduled backups.'
          runbook_url: docs/runbooks/backup-old.md
      - alert: OverlayNetTunnelDown
        expr: 'overlaynet_tunnel_up == 0'
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has no WireGuard session with {{ $labels.node }}, so encrypted networks cannot reach it.'
          runbook_url: docs/runbooks/tunnel-down.md
      - alert: OverlayNetPeerDown
        expr: 'overlaynet_peer_up == 0'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'The cluster of {{ $labels.instance }} gets no updates from peer cluster {{ $labels.peer }}.'
          runbook_url: docs/runbooks/peer-down.md
      - alert: OverlayNetPeerNodesUnreachable
        expr: 'overlaynet_peer_nodes{route="none"} > 0'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot reach {{ $value }} nodes of peer cluster {{ $labels.peer }}.'
          runbook_url: docs/runbooks/peer-nodes-unreachable.md
      - alert: OverlayNetServiceFailedOver
        expr: 'overlaynet_service_failover == 1'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Service {{ $labels.service }} has failed over to peer cluster {{ $labels.peer }} on {{ $labels.instance }}.'
          runbook_url: docs/runbooks/service-failed-over.md
      - alert: OverlayNetPeerUnreachable
        expr: 'max by (peer) (overlaynet_peer_health{state="down"} unless on (instance) overlaynet:health_outdated)'
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'No node reaches peer cluster {{ $labels.peer }}.'
          runbook_url: docs/runbooks/peer-unreachable.md
      - alert: OverlayNetManagerDown
        expr: 'max by (manager) (overlaynet_manager_health{state="down"} unless on (instance) overlaynet:health_outdated)'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Manager {{ $labels.manager }} is down, so the cluster tolerates one failure less.'
          runbook_url: docs/runbooks/manager-down.md
      - alert: OverlayNetDegraded
        expr: 'max by (network, service) (overlaynet_service_health{state=~"degraded|unknown"} unless on (instance) overlaynet:health_outdated) or max by (vip) (overlaynet_vip_health{state=~"degraded|unknown"} unless on (instance) overlaynet:health_outdated) or max by (node) (overlaynet_node_health{state!="ok"} unless on (instance) overlaynet:health_outdated)'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.service }}{{ $labels.vip }}{{ $labels.node }} has not been fully healthy for 5 minutes.'
          runbook_url: docs/runbooks/degraded.md
      - alert: OverlayNetHealthStale
        expr: 'min(overlaynet_health_stale and on (instance) overlaynet_registry_contact_age_seconds < 15) == 1'
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'The health summary is not being updated, so new outages may raise no alert.'
          runbook_url: docs/runbooks/health-stale.md
