using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Api;

/// <summary>Liveness and readiness of this node. Anyone who reaches <c>metrics.listen</c> may ask, so errors give no details.</summary>
internal static class ProbeRoutes
{
    public static IReadOnlyList<ApiRoute> For(INodeControl daemon) =>
    [
        Probe(DaemonApi.Alive, "not-alive", () => WhyNotAlive(daemon)),
        Probe(DaemonApi.Ready, "not-ready", () => WhyNotAlive(daemon) ?? WhyNotReady(daemon)),
    ];

    /// <summary>Load balancers and <c>wget --spider</c> probe with HEAD.</summary>
    public static string[] MethodsOf(ApiRoute route) =>
        route.Response?.Type == typeof(ProbeAnswer) ? [route.Method, "HEAD"] : [route.Method];

    private static string? WhyNotAlive(INodeControl daemon) => daemon.Alive ? null : "the daemon is stuck in an update of the kernel";

    private static string? WhyNotReady(INodeControl daemon) =>
        daemon.Known is null || daemon.Services.Reconciler.AppliedRevision <= 0
            ? "this node is not a member of a cluster, or has not applied the cluster state yet"
            : daemon.Parts().Where(part => part.HasFailed()).Select(part => part.Name).ToList() is [_, ..] failed
                ? $"parts of this node have failed: {string.Join(", ", failed)}"
                : null;

    private static ApiRoute Probe(ApiOperation<NoBody, ProbeAnswer> operation, string code, Func<string?> problem) =>
        operation.Answer(_ => problem() is not { } message
            ? new ProbeAnswer("ok")
            : throw new RegistryException(StatusCodes.Status503ServiceUnavailable,
                new ErrorBody { Code = code, Message = message, Field = "node", Remedy = "run 'overlaynet status' on this node" }));
}
