using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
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
    public static IReadOnlyList<ApiRoute> For(INodeControl daemon) =>
    [
        DaemonApi.Status.Answer(_ => daemon.Status()),
        DaemonApi.Health.Answer(_ => SummaryView.Of(daemon.RequireMember().Follower)),
        DaemonApi.Init.Answer(async (call, request) =>
        {
            OwnAddress.Check(request.Address);
            var changed = await daemon.InitAsync(request, call.Aborted);
            return daemon.Status() with { Changed = changed };
        }),
        DaemonApi.Join.Answer(async (call, request) =>
        {
            OwnAddress.Check(request.Address);
            var changed = await daemon.JoinAsync(request, call.Aborted);
            // The first heartbeat tells the managers this host's MTU and routes, and its answer reveals a NAT.
            await daemon.Services.Heartbeat.FirstAnswer.WaitAsync(TimeSpan.FromSeconds(changed ? 5 : 0), call.Services.Time, call.Aborted)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            return daemon.Status() with { Changed = changed, Warning = daemon.Services.Host.Nat().FirstOrDefault() };
        }),
        DaemonApi.Leave.Handle(async call =>
        {
            if (await daemon.LeaveAsync(call.Flag("force"), call.Warn, call.Aborted) is { } left)
                await ApiCall.WriteAsync(call.Context.Response, left, Default.ErrorBody, StatusCodes.Status200OK);
            else
                call.Context.Response.StatusCode = StatusCodes.Status204NoContent;
        }),
        DaemonApi.Reload.Answer(call => daemon.ReloadAsync(call.Aborted)),
        DaemonApi.Backup.Answer(call => daemon.RequireManager().Recovery.BackupAsync(call.Query("file"), call.Aborted)),
        DaemonApi.Restore.Answer((call, request) =>
        {
            call.Audit.Detail = $"{(request.DryRun ? "dry run of " : "")}file {request.File}";
            return daemon.RestoreAsync(request, call.Aborted);
        }),
        DaemonApi.Recover.Answer((call, request) => daemon.RequireManager().Recovery.RecoverAsync(request, call.Aborted)),
        DaemonApi.Converge.Answer((call, request) =>
        {
            call.Audit.Detail = $"{(request.DryRun ? "dry run of " : "")}{(request.Keep ? "keep" : $"take {request.Take}")}";
            return daemon.RequireManager().Convergence.RunAsync(request, call.By, call.Aborted);
        }),
        DaemonApi.Attach.Answer((call, request) => daemon.Services.Runtimes.Attachments.AttachAsync(
                request, call.Aborted, call.Context.Features.Get<LocalCallerFeature>()?.Pid))
            .After(_ => daemon.RequireMember()),
        DaemonApi.CheckAttach.Answer((_, request) => daemon.Services.Runtimes.Attachments.RequireNetwork(request)),
        DaemonApi.Detach.Accept((_, request) => daemon.Services.Runtimes.Attachments.DetachAsync(request))
            .After(_ => daemon.RequireMember()),
        CniRoute.For(() => daemon.Services.Runtimes),
        TrafficRoutes.Local(daemon),
        .. PolicyRoutes.Local(daemon),
        .. HealthRoutes.Node(daemon),
        .. ReadableRoutes.For(daemon),
        .. RemoteDiagnosisCalls.For(daemon),
        DaemonApi.Doctor.Answer(_ => daemon.Doctor()),
        DaemonApi.Firewall.Answer(_ => daemon.Firewall()),
        DaemonApi.Tunnel.Answer(_ => daemon.Services.Tunnel.Report()),
        DaemonApi.ComposeProject.Answer((call, query) => daemon.Services.Projects.OnAllNodesAsync(query, call.Aborted))
            .After(_ => daemon.RequireMember()),
        PeeringApi.List.Answer(_ => daemon.Services.Peers.Reports()),
        DaemonApi.CachedState.Handle(call => CachedStateStream.AnswerAsync(call, daemon)),
        DaemonApi.Downgrade.Answer(call => CheckDowngradeAsync(daemon, call.Aborted))
            .After(_ => daemon.RequireMember()),
        EndpointsApi.Connections.Answer(call =>
        {
            var local = daemon.RequireMember();
            return VipConnections.Of(local.Follower.Current, local.Membership.NodeId, call.Route("ref"), call.Query("network"));
        }),
        DaemonApi.Resync.Accept((_, _) => daemon.Services.Reconciler.Repair()),
        DnsApi.Upstreams.Answer(_ => daemon.Services.Dns.Upstreams()),
        DaemonApi.Events.Handle(call => call.Flag("cluster")
                ? ClusterEvents.AnswerAsync(call, daemon)
                : EventStream.AnswerAsync(call, daemon.RequireMember().Events)),
        VipsApi.Explain.Answer(call => daemon.Services.Vips.Explain(call.Query("vip"))),
        DnsApi.Query.Answer(call =>
            daemon.Services.Dns.QueryAsync(call.Query("name") ?? "", call.Query("type") ?? "A", call.Query("from") ?? "")),
        DnsApi.Table.Answer(call => daemon.Services.Dns.Table(call.Query("network") ?? "")),
        DnsApi.Cache.Answer(_ => daemon.Services.Dns.Cache()),
        DnsApi.Flush.Accept((call, _) => daemon.Services.Dns.Flush(call.Query("domain"))),
    ];

    private static async Task<DowngradeReport> CheckDowngradeAsync(INodeControl daemon, CancellationToken cancellation)
    {
        var known = daemon.Known ?? throw Refuse.Unavailable("this node has not yet received the cluster state");
        (IEnumerable<string> Diverged, TokenInfo[] Tokens) found = ([], []);
        try
        {
            if (daemon.RequireManager().Services is { OwnRegistry: { } registry, Secrets: { } secrets })
                found = (registry.Divergence.Reports.Select(report => report.Node), [.. await secrets.ListTokensAsync(cancellation)]);
        }
        catch (RegistryException)
        {
            // Only a manager with a quorum knows those.
        }
        return NewCapabilities.Obstacles([.. NewCapabilities.All, NewCapabilities.Divergence(found.Diverged)], known, found.Tokens);
    }
}
