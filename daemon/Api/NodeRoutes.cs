using System.Globalization;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Diagnosis;
using OverlayNet.Daemon.Host;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Peers;
using OverlayNet.Daemon.Registry;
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
        new(Get, "/v1/status", Access.Local, "How this node is", call => call.AnswerAsync(daemon.Status(), Default.StatusReport), null,
            Default.StatusReport),
        new(Post, "/v1/init", Access.Local, "Make this node the first of a new cluster", async call =>
        {
            var request = await call.BodyAsync(Default.InitRequest, strict: true);
            OwnAddress.Check(request.Address);
            await daemon.InitAsync(request, call.Aborted);
            await call.AnswerAsync(daemon.Status(), Default.StatusReport);
        }, Default.InitRequest, Default.StatusReport),
        new(Post, "/v1/cluster/join", Access.Local, "Join a cluster through one of its managers", async call =>
        {
            var request = await call.BodyAsync(Default.JoinClusterRequest, strict: true);
            OwnAddress.Check(request.Address);
            await daemon.JoinAsync(request, call.Aborted);
            await call.AnswerAsync(daemon.Status(), Default.StatusReport);
        }, Default.JoinClusterRequest, Default.StatusReport),
        new(Post, "/v1/leave", Access.Local, "End the membership and remove everything of it from this host", async call =>
        {
            if (await daemon.LeaveAsync(call.Flag("force"), call.Aborted) is { } left)
                await ApiCall.WriteAsync(call.Context.Response, left, Default.ErrorBody, StatusCodes.Status200OK);
            else
                call.Context.Response.StatusCode = StatusCodes.Status204NoContent;
        }, Success: StatusCodes.Status204NoContent, Query: [new("force", "true: also with containers, as the only manager, or when no " +
            "manager answers; then 200 with what is left to do", IsFlag: true)]),
        new(Post, "/v1/backup", Access.Local, "Write a backup of the registry to a file of this machine, and try it out",
            async call => await call.AnswerAsync(await daemon.RequireManager().BackupAsync(call.Query("file"), call.Aborted),
                ManagersJson.Default.StepsReport),
            null, ManagersJson.Default.StepsReport, Query: [new("file", "absolute path; absent: among the manager's own backups")]),
        new(Post, "/v1/restore", Access.Local, "Put a backup in the place of the registry", async call =>
        {
            var request = await call.BodyAsync(ManagersJson.Default.RestoreRequest, strict: true);
            await call.AnswerAsync(await daemon.RestoreAsync(request, call.Aborted), ManagersJson.Default.StepsReport);
        }, ManagersJson.Default.RestoreRequest, ManagersJson.Default.StepsReport),
        new(Post, "/v1/recover", Access.Local, "From this manager, the only one left, to a working cluster", async call =>
        {
            var request = await call.BodyAsync(ManagersJson.Default.RecoverRequest, strict: true);
            await call.AnswerAsync(await daemon.RequireManager().RecoverAsync(request, call.Aborted), ManagersJson.Default.StepsReport);
        }, ManagersJson.Default.RecoverRequest, ManagersJson.Default.StepsReport),
        new(Post, "/v1/attach", Access.Local, "Attach a network namespace to a network", async call =>
        {
            var agent = daemon.RequireAgent();
            var request = await call.BodyAsync(Default.AttachRequest, strict: true);
            await call.AnswerAsync(await agent.Attachments.AttachAsync(request, call.Aborted), Default.AttachResponse);
        }, Default.AttachRequest, Default.AttachResponse),
        new(Post, "/v1/detach", Access.Local, "Take an endpoint of this node off its network", async call =>
        {
            var agent = daemon.RequireAgent();
            var request = await call.BodyAsync(Default.DetachRequest, strict: true);
            await agent.Attachments.DetachAsync(request, call.Aborted);
            call.Context.Response.StatusCode = StatusCodes.Status204NoContent;
        }, Default.DetachRequest, Success: StatusCodes.Status204NoContent),
        CniRoute.For(daemon),
        .. HealthRoutes.Node(daemon),
        .. ReadableRoutes.For(daemon),
        .. PeerCalls.For(daemon),
        new(Get, "/v1/doctor", Access.Local, "What is wrong on this node, with evidence and remedy",
            call => call.AnswerAsync(daemon.Doctor(), Default.DoctorReport), null, Default.DoctorReport),
        new(Get, "/v1/firewall", Access.Local, "What the host's firewall has to allow for this node",
            call => call.AnswerAsync(daemon.Firewall(), FirewallJson.Default.FirewallReport), null, FirewallJson.Default.FirewallReport),
        new(Get, "/v1/tunnel", Access.Local, "This node's WireGuard tunnel and its peers",
            call => call.AnswerAsync(TunnelFindings.Report(daemon.RequireAgent()), Default.TunnelReport), null, Default.TunnelReport),
        new(Get, "/v1/peering", Access.Local, "Other data centres, and this node's ways to them",
            call => call.AnswerAsync(PeerFindings.Reports(daemon.RequireAgent()), FederationJson.Default.ListPeerReport), null,
            FederationJson.Default.ListPeerReport),
        new(Get, "/v1/downgrade", Access.Local, "What is in use that the release before this one does not have", call =>
        {
            daemon.RequireAgent();
            var known = daemon.Known ?? throw Refuse.Unavailable("this node has no copy of the registry yet");
            return call.AnswerAsync(NewCapabilities.Obstacles(NewCapabilities.All, known), DowngradeJson.Default.DowngradeReport);
        }, null, DowngradeJson.Default.DowngradeReport),
        new(Get, "/v1/endpoints/{ref}/connections", Access.Local,
            "Which instance each connection of a container of this node through a VIP went to",
            call =>
            {
                var agent = daemon.RequireAgent();
                return call.AnswerAsync(VipConnections.Of(agent.Follower.Current, agent.Membership.NodeId, call.Route("ref"),
                    call.Query("network")), Default.ListVipConnection);
            }, null, Default.ListVipConnection, Query: [new("network", "name or id of the network, where a name is on several")]),
        new(Post, "/v1/compare", Access.Local, "Compare everything with the kernel now, and mend it", call =>
        {
            daemon.RequireAgent().Reconciler.Mend();
            call.Context.Response.StatusCode = StatusCodes.Status204NoContent;
            return Task.CompletedTask;
        }, Success: StatusCodes.Status204NoContent),
        new(Get, "/v1/dns/upstreams", Access.Local, "Servers that names outside the cluster are asked of",
            call => call.AnswerAsync(DnsReports.Upstreams(daemon.RequireAgent()), Default.ListString), null, Default.ListString),
        new(Get, "/v1/events", Access.Local, "What happened: one JSON object a line",
            call => call.Flag("cluster")
                ? ClusterEvents.AnswerAsync(call, daemon)
                : EventStream.AnswerAsync(call, daemon.RequireAgent().Events),
            null, Default.ClusterEvent, ContentType: "application/x-ndjson",
            Query: [new("since", "a sequence number, or a duration such as 10m"), new("follow", "true: also what is to come", IsFlag: true),
                new("cluster", "true: of all managers as well, by time; since is a duration then", IsFlag: true)]),
        new(Get, "/v1/vip-explain", Access.Local, "What this node has to do with its floating VIPs, and why",
            call => call.AnswerAsync(VipExplainer.Explain(daemon.RequireAgent(), call.Query("vip")), Default.ListVipExplanation), null,
            Default.ListVipExplanation,
            Query: [new("vip", "name or id; absent: all")]),
        new(Get, "/v1/dns/query", Access.Local, "What this node would answer, and why", async call => await call.AnswerAsync(
            await DnsReports.QueryAsync(daemon.RequireAgent(), call.Query("name") ?? "", call.Query("type") ?? "A",
                call.Query("from") ?? ""),
            Default.DnsQueryReport), null, Default.DnsQueryReport,
            Query: [new("name", "the name asked for"), new("type", "record type; absent: A"),
                new("from", "name, id or address of the endpoint that asks; absent: the node")]),
        new(Get, "/v1/dns/table", Access.Local, "Every record this node owns",
            call => call.AnswerAsync(DnsReports.Table(daemon.RequireAgent(), call.Query("network") ?? ""), Default.ListDnsTableEntry), null,
            Default.ListDnsTableEntry,
            Query: [new("network", "name or id; absent: all")]),
        new(Get, "/v1/dns/cache", Access.Local, "Answers of upstreams that are kept",
            call => call.AnswerAsync(DnsReports.Cache(daemon.RequireAgent()), Default.ListDnsCacheEntry), null, Default.ListDnsCacheEntry),
        new(Post, "/v1/dns/flush", Access.Local, "Forget answers of upstreams", call =>
        {
            daemon.RequireAgent().Dns.FlushCache(call.Query("domain"));
            call.Context.Response.StatusCode = StatusCodes.Status204NoContent;
            return Task.CompletedTask;
        }, Success: StatusCodes.Status204NoContent, Query: [new("domain", "only at and below this domain")]),
    ];
}
