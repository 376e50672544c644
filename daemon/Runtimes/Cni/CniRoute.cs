using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Runtimes.Cni;

/// <summary>The plugin's way in. Refusals are CNI's own error objects: the plugin prints the body as it is.</summary>
internal static class CniRoute
{
    public static ApiRoute For(ILocalNode daemon) =>
        new("POST", "/v1/cni", Access.Local,
            "Handle a CNI plugin call; results and errors use the CNI format", call => HandleAsync(call, daemon),
            OverlayNetJson.Default.CniRequest);

    private static async Task HandleAsync(ApiCall call, ILocalNode daemon)
    {
        var version = CniVersions.Newest;
        try
        {
            var request = await call.BodyAsync(OverlayNetJson.Default.CniRequest, strict: false);
            version = VersionOf(request);
            await AnswerAsync(call, StatusCodes.Status200OK,
                await new CniHandler(AgentFor(daemon, request)).HandleAsync(request, call.Aborted));
        }
        catch (CniException e)
        {
            await AnswerAsync(call, StatusCodes.Status422UnprocessableEntity, CniResult.WriteError(version, e.Code, e.Message, e.Details));
        }
        catch (RegistryException e)
        {
            await AnswerAsync(call, StatusCodes.Status422UnprocessableEntity,
                CniResult.WriteError(version, CniErrorCode.Decode, e.Error.Message, e.Error.Remedy ?? ""));
        }
    }

    private static NodeAgent AgentFor(ILocalNode daemon, CniRequest request)
    {
        try
        {
            return daemon.RequireAgent();
        }
        catch (RegistryException e)
        {
            throw new CniException(request.Command == "STATUS" ? CniErrorCode.NotAvailable : CniErrorCode.TryAgain, e.Error.Message,
                e.Error.Remedy ?? "");
        }
    }

    private static string VersionOf(CniRequest request) =>
        request.Config.ValueKind == System.Text.Json.JsonValueKind.Object && request.Config.TryGetProperty("cniVersion", out var version)
        && version.GetString() is { } text && CniVersions.Supported.Contains(text) ? text : CniVersions.Newest;

    private static async Task AnswerAsync(ApiCall call, int status, byte[] body)
    {
        call.Context.Response.StatusCode = status;
        call.Context.Response.ContentType = "application/json";
        call.Context.Response.ContentLength = body.Length;
        await call.Context.Response.Body.WriteAsync(body, call.Aborted);
    }
}
