using OverlayNet.Contracts;
using OverlayNet.Daemon.Diagnosis;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.RemoteDiagnosis;
using OverlayNet.Daemon.Runtimes.Cni;
using static OverlayNet.Contracts.OverlayNetJson;

namespace OverlayNet.Daemon.Api;

/// <summary>What a node answers about itself, on its unix socket only: status, membership, attach and detach, DNS, events,
/// doctor.</summary>
internal static class NodeRoutes
{
    private const string Get = "GET", Post = "POST";

    public static IReadOnlyList<ApiRoute> For(INodeControl daemon) =>
    [
        new(Get, "/v1/status", Access.Local, "Show this node's status", call => call.AnswerAsync(daemon.Status(), Default.StatusReport),
            null, Default.StatusReport),
        new(Get, "/v1/health", Access.Local, "Show the health of every service, floating VIP, node, manager and peer cluster",
            call => call.AnswerAsync(SummaryView.Of(daemon.RequireMember().Follower), Default.HealthSummary), null, Default.HealthSummary),
        new(Post, "/v1/init", Access.Local, "Create a new cluster with this node as its first manager", async call =>
        {
            var request = await call.BodyAsync(Default.InitRequest, strict: true);
            OwnAddress.Check(request.Address);
            var changed = await daemon.InitAsync(request, call.Aborted);
            await call.AnswerAsync(daemon.Status() with { Changed = changed }, Default.StatusReport);
        }, Default.InitRequest, Default.StatusReport),
        new(Post, "/v1/cluster/join", Access.Local, "Join a cluster through one of its managers", async call =>
        {
            var request = await call.BodyAsync(Default.JoinClusterRequest, strict: true);
            OwnAddress.Check(request.Address);
            var changed = await daemon.JoinAsync(request, call.Aborted);
            // The first heartbeat tells the managers this host's MTU and routes, and its answer reveals a NAT.
            await daemon.Services.Heartbeat.FirstAnswer.WaitAsync(TimeSpan.FromSeconds(changed ? 5 : 0), call.Services.Time, call.Aborted)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await call.AnswerAsync(daemon.Status() with { Changed = changed, Warning = daemon.Services.Host.Nat().FirstOrDefault() },
                Default.StatusReport);
        }, Default.JoinClusterRequest, Default.StatusReport),
        new(Post, "/v1/leave", Access.Local, "Leave the cluster and remove its networks and state from this host", async call =>
        {
            if (await daemon.LeaveAsync(call.Flag("force"), call.Warn, call.Aborted) is { } left)
                await ApiCall.WriteAsync(call.Context.Response, left, Default.ErrorBody, StatusCodes.Status200OK);
            else
                call.Context.Response.StatusCode = StatusCodes.Status204NoContent;
        }, Success: StatusCodes.Status204NoContent, Query: [new("force", "true: leave even if this node has containers, is the only " +
            "manager or cannot reach a manager; a 200 response lists any remaining manual steps", IsFlag: true)]),
        new(Post, "/v1/config/reload", Access.Local, "Reload this node's configuration file and list the settings that need a restart",
            async call => await call.AnswerAsync(await daemon.ReloadAsync(call.Aborted), Default.ReloadReport), null, Default.ReloadReport),
        new(Post, "/v1/backup", Access.Local, "Back up the cluster state to a file on this host and verify the backup",
            async call => await call.AnswerAsync(await daemon.RequireManager().BackupAsync(call.Query("file"), call.Aborted),
                ManagersJson.Default.StepsReport),
            null, ManagersJson.Default.StepsReport, Query: [new("file",
                "absolute path of the backup file; default: a file in the manager's backup directory")]),
        new(Post, "/v1/restore", Access.Local, "Restore the cluster state from a backup", async call =>
        {
            var request = await call.BodyAsync(ManagersJson.Default.RestoreRequest, strict: true);
            call.Audit.Detail = $"{(request.DryRun ? "dry run of " : "")}file {request.File}";
            await call.AnswerAsync(await daemon.RestoreAsync(request, call.Aborted), ManagersJson.Default.StepsReport);
        }, ManagersJson.Default.RestoreRequest, ManagersJson.Default.StepsReport),
        new(Post, "/v1/recover", Access.Local, "Recover a cluster that has lost quorum, from this surviving manager", async call =>
        {
            var request = await call.BodyAsync(ManagersJson.Default.RecoverRequest, strict: true);
            await call.AnswerAsync(await daemon.RequireManager().RecoverAsync(request, call.Aborted), ManagersJson.Default.StepsReport);
        }, ManagersJson.Default.RecoverRequest, ManagersJson.Default.StepsReport),
        new(Post, "/v1/attach", Access.Local, "Attach a network namespace to a network", async call =>
        {
            var attachments = daemon.Services.Runtimes.Attachments;
            var request = await call.BodyAsync(Default.AttachRequest, strict: true);
            await call.AnswerAsync(await attachments.AttachAsync(request, call.Aborted), Default.AttachResponse);
        }, Default.AttachRequest, Default.AttachResponse),
        new(Post, "/v1/attach/check", Access.Local, "Check that an existing network has the options that a container runtime asks for",
            async call => await call.AnswerAsync(
                daemon.Services.Runtimes.Attachments.RequireNetwork(await call.BodyAsync(Default.NetworkCreateRequest, strict: true)),
                Default.Network), Default.NetworkCreateRequest, Default.Network),
        new(Post, "/v1/detach", Access.Local, "Detach an endpoint on this node; without a manager, its removal is queued", async call =>
        {
            var attachments = daemon.Services.Runtimes.Attachments;
            var request = await call.BodyAsync(Default.DetachRequest, strict: true);
            await attachments.DetachAsync(request);
            call.Context.Response.StatusCode = StatusCodes.Status204NoContent;
        }, Default.DetachRequest, Success: StatusCodes.Status204NoContent),
        CniRoute.For(() => daemon.Services.Runtimes),
        TrafficRoutes.Local(daemon),
        .. HealthRoutes.Node(daemon),
        .. ReadableRoutes.For(daemon),
        .. RemoteDiagnosisCalls.For(daemon),
        new(Get, "/v1/doctor", Access.Local, "Diagnose this node and list problems with evidence and remedies",
            call => call.AnswerAsync(daemon.Doctor(), Default.DoctorReport), null, Default.DoctorReport),
        new(Get, "/v1/firewall", Access.Local, "List the traffic that the host firewall must allow for this node",
            call => call.AnswerAsync(daemon.Firewall(), FirewallJson.Default.FirewallReport), null, FirewallJson.Default.FirewallReport),
        new(Get, "/v1/tunnel", Access.Local, "Show this node's WireGuard tunnel and its peers",
            call => call.AnswerAsync(daemon.Services.Tunnel.Report(), Default.TunnelReport), null, Default.TunnelReport),
        new(Get, "/v1/peering", Access.Local, "List peer clusters and this node's routes to them",
            call => call.AnswerAsync(daemon.Services.Peers.Reports(), FederationJson.Default.ListPeerReport), null,
            FederationJson.Default.ListPeerReport),
        new(Get, "/v1/cached-state", Access.Local, "Stream the cluster state that this node uses, whole after each change, as JSON lines",
            call => CachedStateStream.AnswerAsync(call, daemon), null, Default.WatchMessage, ContentType: "application/x-ndjson"),
        new(Get, "/v1/downgrade", Access.Local, "List features in use that an earlier release does not support", call =>
        {
            daemon.RequireMember();
            var known = daemon.Known ?? throw Refuse.Unavailable("this node has not yet received the cluster state");
            return call.AnswerAsync(NewCapabilities.Obstacles(NewCapabilities.All, known), DowngradeJson.Default.DowngradeReport);
        }, null, DowngradeJson.Default.DowngradeReport),
        new(Get, "/v1/endpoints/{ref}/connections", Access.Local,
            "List a local container's connections to service VIPs, with the backend of each",
            call =>
            {
                var local = daemon.RequireMember();
                return call.AnswerAsync(VipConnections.Of(local.Follower.Current, local.Membership.NodeId, call.Route("ref"),
                    call.Query("network")), Default.ListVipConnection);
            }, null, Default.ListVipConnection,
            Query: [new("network", "network name or id; required if the name exists on several networks")]),
        new(Post, "/v1/compare", Access.Local, "Resync the kernel with the desired state now and repair differences", call =>
        {
            daemon.Services.Reconciler.Repair();
            call.Context.Response.StatusCode = StatusCodes.Status204NoContent;
            return Task.CompletedTask;
        }, Success: StatusCodes.Status204NoContent),
        new(Get, "/v1/dns/upstreams", Access.Local, "List the upstream DNS servers used for external names",
            call => call.AnswerAsync(daemon.Services.Dns.Upstreams(), Default.ListString), null, Default.ListString),
        new(Get, "/v1/events", Access.Local, "List this node's events, one JSON object per line",
            call => call.Flag("cluster")
                ? ClusterEvents.AnswerAsync(call, daemon)
                : EventStream.AnswerAsync(call, daemon.RequireMember().Events),
            null, Default.ClusterEvent, ContentType: "application/x-ndjson",
            Query: [new("since", "only events after this sequence number, or within a duration such as 10m"),
                new("follow", "true: keep streaming new events", IsFlag: true),
                new("cluster", "true: include the events of all managers, sorted by time; 'since' must then be a duration", IsFlag: true)]),
        new(Get, "/v1/vip-explain", Access.Local, "Explain the state of each floating VIP on this node",
            call => call.AnswerAsync(daemon.Services.Vips.Explain(call.Query("vip")), Default.ListVipExplanation), null,
            Default.ListVipExplanation,
            Query: [new("vip", "only this floating VIP, by name or id; default: all")]),
        new(Get, "/v1/dns/query", Access.Local, "Resolve a DNS name and explain the answer", async call => await call.AnswerAsync(
            await daemon.Services.Dns.QueryAsync(call.Query("name") ?? "", call.Query("type") ?? "A",
                call.Query("from") ?? ""),
            Default.DnsQueryReport), null, Default.DnsQueryReport,
            Query: [new("name", "DNS name to resolve"), new("type", "DNS record type; default: A"),
                new("from", "resolve as this endpoint, given by name, id or address; default: as the node itself")]),
        new(Get, "/v1/dns/table", Access.Local, "List the cluster DNS records that this node serves",
            call => call.AnswerAsync(daemon.Services.Dns.Table(call.Query("network") ?? ""), Default.ListDnsTableEntry), null,
            Default.ListDnsTableEntry,
            Query: [new("network", "only this network, by name or id; default: all")]),
        new(Get, "/v1/dns/cache", Access.Local, "List cached answers from upstream DNS servers",
            call => call.AnswerAsync(daemon.Services.Dns.Cache(), Default.ListDnsCacheEntry), null, Default.ListDnsCacheEntry),
        new(Post, "/v1/dns/flush", Access.Local, "Flush the DNS cache", call =>
        {
            daemon.Services.Dns.Flush(call.Query("domain"));
            call.Context.Response.StatusCode = StatusCodes.Status204NoContent;
            return Task.CompletedTask;
        }, Success: StatusCodes.Status204NoContent, Query: [new("domain", "flush only this domain and its subdomains; default: all")]),
    ];
}
