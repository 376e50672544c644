using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Metrics;

namespace OverlayNet.Daemon.Api;

/// <summary>What monitoring reads of a node: on the unix socket, and over TCP where an operator has opened a port for it
/// (metrics.listen).</summary>
internal static class ReadableRoutes
{
    public static IReadOnlyList<ApiRoute> For(INodeControl daemon) =>
    [
        .. ProbeRoutes.For(daemon),
        DaemonApi.Metrics.Handle(call => MetricsAsync(call.Context, daemon)),
        new(DaemonApi.PrometheusTargets, call => TargetsAsync(call.Context, daemon), ReadableJson.Default.ListTargetGroup),
    ];

    /// <summary>The same without a caller's identity: whoever reaches the listener may read.</summary>
    public static void Map(IEndpointRouteBuilder app, INodeControl daemon, ILogger logger)
    {
        var services = new ApiServices(null) { Logger = logger };
        foreach (var route in For(daemon).Select(route => route with { Access = Access.Anyone }))
            app.MapMethods(route.Path, ProbeRoutes.MethodsOf(route), context => RequestHandler.HandleAsync(context, route, services));
    }

    private static Task MetricsAsync(HttpContext context, INodeControl daemon)
    {
        context.Response.ContentType = ContentTypes.Prometheus;
        return context.Response.WriteAsync(daemon.Metrics(), context.RequestAborted);
    }

    /// <summary>Prometheus keeps the targets it has when the answer is an error, and drops them when it is empty: unknown must not look
    /// empty.</summary>
    private static Task TargetsAsync(HttpContext context, INodeControl daemon)
    {
        var query = context.Request.Query;
        if (daemon.Known is not { } snapshot)
        {
            context.Response.StatusCode = StatusCodes.Status500InternalServerError;
            context.Response.ContentType = "text/plain";
            return context.Response.WriteAsync("this node has not yet received the cluster state\n", context.RequestAborted);
        }
        var groups = PrometheusTargets.Of(snapshot, query["service"].FirstOrDefault(), query["network"].FirstOrDefault(),
            query["port"].FirstOrDefault());
        return ApiCall.WriteAsync(context.Response, groups, ReadableJson.Default.ListTargetGroup, StatusCodes.Status200OK);
    }
}
