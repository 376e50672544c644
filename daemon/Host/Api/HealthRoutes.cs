using OverlayNet.Contracts;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using static OverlayNet.Contracts.OverlayNetJson;

namespace OverlayNet.Daemon.Api;

/// <summary>Routes of health: reports of agents, what managers ask of them, an application's own word, drains, backends.</summary>
internal static class HealthRoutes
{
    private const string Get = "GET", Post = "POST";
    // Below the 8 s for which an agent waits for any answer: after those it takes the manager for failed, and connects again.
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(6),
        MaxWait = TimeSpan.FromSeconds(30), DrainLook = TimeSpan.FromMilliseconds(100);

    public static IReadOnlyList<ApiRoute> Manager { get; } =
    [
        .. RemovalRoutes.All,
        new(Post, "/v1/nodes/{id}/health", Access.OwnNode, "Internal: report a node's health check results", ReportAsync,
            Default.HealthReport, Default.ProbeTasks, Quiet: true),
        new(Post, "/v1/managers/health", Access.Manage, "Internal: accept health reports forwarded by another manager", async call =>
        {
            foreach (var report in (await call.BodyAsync(Default.HealthReports, strict: false)).Reports)
                call.Desk.Report(report, direct: false);
            call.Context.Response.StatusCode = StatusCodes.Status204NoContent;
        }, Default.HealthReports, Success: StatusCodes.Status204NoContent, Quiet: true),
        new(Get, "/v1/nodes/{id}/probes", Access.OwnNode, "Internal: wait for new health checks assigned to a node", ProbesAsync,
            null, Default.ProbeTasks,
            Query: [new("after", "version of the list of health checks that the node already has")]),
        new(Get, "/v1/endpoints/{ref}/drain", Access.Read, "Show the progress of an endpoint's drain", DrainAsync, null,
            Default.DrainReport,
            Query: [new("network", "network name or id; required if the name exists on several networks"),
                new("wait", "time to wait for the drain to finish, in seconds or with a unit, at most 30s; default: 0")]),
    ];

    public static IReadOnlyList<ApiRoute> Node(INodeControl daemon) =>
    [
        new(Post, "/v1/endpoints/{ref}/check", Access.Local, "Report the result of a TTL health check for an endpoint on this node",
            async call =>
            {
                var word = await call.BodyAsync(Default.CheckWord, strict: true);
                daemon.Services.Health.Say(call.Route("ref"), word);
                call.Context.Response.StatusCode = StatusCodes.Status204NoContent;
            }, Default.CheckWord, Success: StatusCodes.Status204NoContent),
    ];

    public static Task BackendsAsync(ApiCall call)
    {
        var (current, views) = (call.Current, call.Manager.HealthViews);
        var service = Resolve.Service(current, call.Route("ref"), call.Query("network"));
        var backends = current.BackendsOf(service, call.Manager.PeerRoutes?.Invoke());
        var now = call.Services.Time.GetUtcNow();
        var total = backends.All.Sum(backend => (long)backends.WeightOf(backend, now));
        var flows = call.Manager.Flows?.Invoke(service.Id).ToLookup(entry => entry.EndpointId);
        return call.AnswerAsync(
            [.. backends.All.OrderBy(backend => backend.Name, StringComparer.Ordinal).Select(backend => new BackendReport
            {
                Endpoint = backend.Name,
                Node = backend.NodeName,
                Origin = backend.Origin,
                Address4 = backend.Address4,
                Address6 = backend.Address6,
                State = backend.Health,
                Runtime = backend.Runtime,
                Weight = backend.Weight,
                Share = total == 0 ? 0 : (double)backends.WeightOf(backend, now) / total,
                LiveFlows = flows?[backend.Endpoint.Id].Sum(entry => entry.LiveFlows),
                Connections = Counted(flows?[backend.Endpoint.Id].Select(entry => entry.Connections)),
                Balanced = backends.WeightOf(backend, now),
                Check = HealthTargets.CheckOf(current, backend) is { } check ? HealthSpecs.Describe(check) : null,
                Probers = views?.Probers(backend.Id) ?? [],
                Held = backends.IsForced(backend)
                    ? "panic mode: too few backends pass their health checks, so all backends receive traffic"
                    : views?.Held(backend.Id),
                MissingIpVersion = backend.MissingIpVersion == 0 ? null : backend.MissingIpVersion,
            })],
            Default.ListBackendReport);
    }

    /// <summary>Null when no path counts them.</summary>
    public static long? Counted(IEnumerable<long?>? connections) =>
        connections?.OfType<long>().ToList() is { Count: > 0 } counted ? counted.Sum() : null;

    /// <summary>How long a request asks to wait for a drain.</summary>
    public static TimeSpan WaitOf(ApiCall call) =>
        TimeSpan.FromSeconds(Math.Clamp(call.Duration("wait")?.TotalSeconds ?? 0, 0, MaxWait.TotalSeconds));

    private static async Task ReportAsync(ApiCall call)
    {
        var report = await call.BodyAsync(Default.HealthReport, strict: false);
        if (report.NodeId != call.Route("id"))
            throw Refuse.Invalid("invalid-field", "nodeId", report.NodeId, $"the URL names a different node, {call.Route("id")}",
                "send the same node id in the URL and the body");
        call.MayActFor(report.NodeId);
        call.Manager.Part?.Health.Pass(report);
        await call.AnswerAsync(call.Desk.Report(report), Default.ProbeTasks);
    }

    private static async Task ProbesAsync(ApiCall call)
    {
        call.MayActFor(call.Route("id"));
        // An open wait must not hold up the daemon's stop.
        using var ends = call.BeginStream();
        ProbeTasks tasks;
        try
        {
            tasks = await call.Desk.TasksAsync(call.Route("id"), call.Number("after") ?? -1, Timeout, ends.Token);
        }
        catch (OperationCanceledException) when (!call.Aborted.IsCancellationRequested)
        {
            throw Refuse.Unavailable(call.IsRevoked ? "the node was removed or demoted" : "this manager is stopping");
        }
        await call.AnswerAsync(tasks, Default.ProbeTasks);
    }

    private static async Task DrainAsync(ApiCall call)
    {
        var until = call.Services.Time.GetTimestamp() +
            (long)(WaitOf(call).TotalSeconds * call.Services.Time.TimestampFrequency);
        var desk = call.Desk;
        while (true)
        {
            var report = desk.Drain(Resolve.Server(call.Current, call.Route("ref"), call.Query("network")));
            if (report.Done || call.Services.Time.GetTimestamp() >= until)
            {
                await call.AnswerAsync(report, Default.DrainReport);
                return;
            }
            await Task.Delay(DrainLook, call.Services.Time, call.Aborted);
        }
    }
}
