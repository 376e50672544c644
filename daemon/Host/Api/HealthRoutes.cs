using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Api;

/// <summary>Routes of health: the nodes' reports and probe tasks, applications' TTL checks, drains and backends.</summary>
internal static class HealthRoutes
{
    // Below the 8 s for which an agent waits for any answer: after those it takes the manager for failed, and connects again.
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(6),
        MaxWait = TimeSpan.FromSeconds(30), DrainPoll = TimeSpan.FromMilliseconds(100);

    public static IReadOnlyList<ApiRoute> Manager { get; } =
    [
        .. RemovalRoutes.All,
        AgentsApi.ReportHealth.Answer(Report),
        ManagersApi.ShareHealth.Accept((call, shared) =>
        {
            foreach (var report in shared.Reports)
                call.Health.Report(report, isDirect: false);
        }),
        AgentsApi.ProbeTasks.Answer(ProbesAsync).ForOwnNode(),
        EndpointsApi.Drain.Answer(DrainAsync),
    ];

    public static IReadOnlyList<ApiRoute> Node(INodeControl daemon) =>
    [
        EndpointsApi.ReportCheck.Accept((call, result) => daemon.Services.Health.Say(call.Route("ref"), result)),
    ];

    public static List<BackendReport> Backends(ApiCall call)
    {
        var (current, views) = (call.Current, call.Manager.HealthViews);
        var service = Resolve.Service(current, call.Route("ref"), call.Query("network"));
        var backends = call.Manager.Observe(current.BackendsOf(service, call.Manager.PeerRoutes?.Invoke()));
        var now = call.Services.Time.GetUtcNow();
        var total = backends.All.Sum(backend => (long)backends.WeightOf(backend, now));
        var flows = call.Manager.Flows?.Invoke(service.Id).ToLookup(entry => entry.EndpointId);
        return [.. backends.All.OrderBy(backend => backend.Name, StringComparer.Ordinal).Select(backend => new BackendReport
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
            Misplaced = backend.IsMisplaced,
            Path = backend.Path == PathState.Up ? null : backend.Path,
            MissingIpVersion = backend.MissingIpVersion == 0 ? null : backend.MissingIpVersion,
        })];
    }

    /// <summary>Null when no path counts them.</summary>
    public static long? Counted(IEnumerable<long?>? connections) =>
        connections?.OfType<long>().ToList() is { Count: > 0 } counted ? counted.Sum() : null;

    /// <summary>How long a request asks to wait for a drain.</summary>
    public static TimeSpan WaitOf(ApiCall call) =>
        TimeSpan.FromSeconds(Math.Clamp(call.Duration("wait")?.TotalSeconds ?? 0, 0, MaxWait.TotalSeconds));

    private static ProbeTasks Report(ApiCall call, HealthReport report)
    {
        call.RequireNodeOfPath(report.NodeId);
        call.MayActFor(report.NodeId);
        call.Manager.Part?.Health.Pass(report);
        return call.Health.Report(report);
    }

    private static async Task<ProbeTasks> ProbesAsync(ApiCall call)
    {
        // An open wait must not hold up the daemon's stop.
        using var ends = call.BeginStream();
        try
        {
            return await call.Health.TasksAsync(call.Route("id"), call.Number("after") ?? -1, Timeout, ends.Token);
        }
        catch (OperationCanceledException) when (!call.Aborted.IsCancellationRequested)
        {
            throw Refuse.Unavailable(call.IsRevoked ? "the node was removed or demoted" : "this manager is stopping");
        }
    }

    private static async Task<DrainReport> DrainAsync(ApiCall call)
    {
        var until = call.Services.Time.GetTimestamp() +
            (long)(WaitOf(call).TotalSeconds * call.Services.Time.TimestampFrequency);
        var health = call.Health;
        while (true)
        {
            var report = health.Drain(Resolve.Server(call.Current, call.Route("ref"), call.Query("network")));
            if (report.Done || call.Services.Time.GetTimestamp() >= until)
                return report;
            await Task.Delay(DrainPoll, call.Services.Time, call.Aborted);
        }
    }
}
