using OverlayNet.Contracts;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using static OverlayNet.Contracts.OverlayNetJson;

namespace OverlayNet.Daemon.Api;

/// <summary>Liveness and readiness of this node. Anyone who reaches <c>metrics.listen</c> may ask, so errors give no details.</summary>
internal static class ProbeRoutes
{
    public static IReadOnlyList<ApiRoute> For(INodeControl daemon) =>
    [
        Probe("/healthz", "Check that this daemon is not hung, with or without managers", "not-alive", () => WhyNotAlive(daemon)),
        Probe("/readyz", "Check that this node has applied the cluster state and has no failed part", "not-ready",
            () => WhyNotAlive(daemon) ?? WhyNotReady(daemon)),
    ];

    /// <summary>Load balancers and <c>wget --spider</c> probe with HEAD.</summary>
    public static string[] MethodsOf(ApiRoute route) => route.Path is "/healthz" or "/readyz" ? [route.Method, "HEAD"] : [route.Method];

    private static string? WhyNotAlive(INodeControl daemon) => daemon.Alive ? null : "the daemon is stuck in an update of the kernel";

    private static string? WhyNotReady(INodeControl daemon) =>
        daemon.Known is null || daemon.Services.Reconciler.AppliedRevision <= 0
            ? "this node is not a member of a cluster, or has not applied the cluster state yet"
            : daemon.Parts().Where(part => part.HasFailed()).Select(part => part.Name).ToList() is [_, ..] failed
                ? $"parts of this node have failed: {string.Join(", ", failed)}"
                : null;

    private static ApiRoute Probe(string path, string summary, string code, Func<string?> problem) => new("GET", path, Access.Local,
        summary, call => problem() is not { } message
            ? call.AnswerAsync(new ProbeAnswer("ok"), Default.ProbeAnswer)
            : throw new RegistryException(StatusCodes.Status503ServiceUnavailable,
                new ErrorBody { Code = code, Message = message, Field = "node", Remedy = "run 'overlaynet status' on this node" }),
        null, Default.ProbeAnswer);
}
