using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Runtimes.Cni;

/// <summary>The plugin's way in. Refusals are CNI's own error objects: the plugin prints the body as it is.</summary>
internal static class CniRoute
{
    public static ApiRoute For(Func<IRuntimeNode> node) =>
        DaemonApi.Cni.Handle(call => HandleAsync(call, node));

    private static async Task HandleAsync(ApiCall call, Func<IRuntimeNode> node)
    {
        CniRequest? request = null;
        try
        {
            request = await DaemonApi.Cni.ReadAsync(call);
            await AnswerAsync(call, StatusCodes.Status200OK,
                await new CniHandler(node()).HandleAsync(request, call.Aborted));
        }
        catch (Exception e) when (e is CniException or RegistryException)
        {
            var error = e as CniException ?? Translate((RegistryException)e, request?.Command);
            await AnswerAsync(call, StatusCodes.Status422UnprocessableEntity,
                CniResult.WriteError(VersionOf(request), error.Code, error.Message, error.Details));
        }
    }

    /// <param name="command">Null: the request could not be read.</param>
    private static CniException Translate(RegistryException e, string? command) => new((command, e.Status, e.Error.Code) switch
    {
        (null, _, _) => CniErrorCode.Decode,
        ("STATUS", _, _) => CniErrorCode.NotAvailable,
        (_, _, "netns-invalid" or "netns-gone" or "invalid-interface") => CniErrorCode.InvalidEnvironment,
        (_, _, "address-taken" or "mac-taken" or "subnet-full" or "already-attached" or "interface-taken") => CniErrorCode.Refused,
        (_, _, "port-taken" or "port-held") => CniErrorCode.Refused,
        (_, _, "node-not-active" or "node-unknown" or "not-a-member") or (_, > 500, _) => CniErrorCode.TryAgain,
        (_, 500, _) => CniErrorCode.Io,
        _ => CniErrorCode.InvalidConfig,
    }, e.Error.Message, e.Error.Remedy ?? "");

    private static string VersionOf(CniRequest? request) =>
        CniConfig.Section(request?.Config ?? default, "cniVersion").ToString() is var text && CniVersions.Supported.Contains(text)
            ? text
            : CniVersions.Newest;

    private static async Task AnswerAsync(ApiCall call, int status, byte[] body)
    {
        call.Context.Response.StatusCode = status;
        call.Context.Response.ContentType = "application/json";
        call.Context.Response.ContentLength = body.Length;
        await call.Context.Response.Body.WriteAsync(body, call.Aborted);
    }
}
