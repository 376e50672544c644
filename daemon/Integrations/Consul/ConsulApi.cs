using System.Text.Json;
using Microsoft.AspNetCore.Http.Features;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Telemetry;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Consul;

/// <summary>
/// Consul's read API and the agent's registrations, over this node's copy of the registry, on listeners of their own (consul.listen,
/// <see cref="ContainerApi"/>): clients expect them at the root of a host and port, where paths such as <c>/v1/services</c> are not ours.
/// See docs/reference/consul-api.md.
/// </summary>
/// <param name="runtime">Null: the node has no cluster state yet.</param>
/// <param name="tokenFile">Null: the host's requests need no token.</param>
internal sealed partial class ConsulApi(Func<ConsulRuntime?> runtime, string? tokenFile, TimeProvider time, ILogger logger)
{
    private readonly BlockingQueries _queries = new(time);

    private ConsulRuntime Runtime => runtime() ?? throw ConsulException.NoLeader();

    public void Map(IEndpointRouteBuilder app) => app.Map("{**path}", context => GuardAsync(context, () => HandleAsync(context)));

    private async Task HandleAsync(HttpContext context)
    {
        var (token, networkId) = (ConsulTokens.Of(context.Request), context.Features.Get<NetworkFeature>()?.NetworkId);
        var isReadOnly = networkId is not null || token.StartsWith(CatalogToken.Prefix, StringComparison.Ordinal);
        if (isReadOnly)
            Runtime.Tokens.RequireReadOnly(token, Runtime.Agent.Cluster.Committed);
        else if (tokenFile is not null)
            ConsulTokens.RequireFileToken(token, tokenFile);
        var target = context.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget;
        var (method, path) = (context.Request.Method, target[0] == '/' ? target.Split('?')[0] : context.Request.Path.ToUriComponent());
        var route = ConsulRoutes.All.FirstOrDefault(one => one.Method == method && one.Match(path) is not null)
            ?? throw ConsulRoutes.Refusal(method, path);
        var call = new ConsulCall(context, Runtime, route.Match(path)!, HasToken: !isReadOnly && tokenFile is not null)
        {
            ReadOnlyToken = isReadOnly ? token : null,
            NetworkId = networkId,
        };
        if (route is not WriteRoute write)
        {
            await _queries.AnswerAsync(call, (ReadRoute)route);
            return;
        }
        if (isReadOnly)
            throw ConsulException.Denied("the token is read-only");
        ConsulWriteQuery.Check(context.Request.Query);
        // Heartbeats of TTL checks are too frequent to trace.
        using var span = route.Path.Contains("/check/", StringComparison.Ordinal) ? null : Traces.Request(context, method, route.Path);
        await write.Act(new ConsulAgent(call), call);
    }

    private async Task GuardAsync(HttpContext context, Func<Task> act)
    {
        try
        {
            await act();
        }
        catch (ConsulException e)
        {
            await RefuseAsync(context, e.Status, e.Message);
        }
        catch (RegistryException e)
        {
            // Consul's clients try again after a 500; what is wrong with the request itself stays what it is.
            await RefuseAsync(context, e.Status >= 500 ? StatusCodes.Status500InternalServerError : e.Status,
                e.Error.Code is "no-manager" or "no-store"
                    ? $"No cluster leader: {e.Message}"
                    : $"{e.Message}{(e.Error.Remedy is { Length: > 0 } remedy ? $"; {remedy}" : "")}");
        }
        catch (JsonException e)
        {
            await RefuseAsync(context, StatusCodes.Status400BadRequest, $"Request decode failed: {e.Reason()}");
        }
        catch (OperationCanceledException)
        {
            // The caller has gone, or the daemon stops.
            context.Abort();
        }
        catch (Exception e) when (!context.Response.HasStarted)
        {
            Log.Failed(logger, context.Request.Path, e);
            await RefuseAsync(context, StatusCodes.Status500InternalServerError, e.Reason());
        }
    }

    private static Task RefuseAsync(HttpContext context, int status, string text)
    {
        context.Response.StatusCode = status;
        context.Response.ContentType = "text/plain; charset=utf-8";
        return context.Response.WriteAsync(text, context.RequestAborted);
    }

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Error, "consul: API request {Path} failed")]
        public static partial void Failed(ILogger logger, string path, Exception error);
    }
}
