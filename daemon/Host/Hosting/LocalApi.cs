using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Api;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;

namespace OverlayNet.Daemon.Hosting;

/// <summary>
/// A node's unix socket: its own routes, and the registry's. A manager answers the latter itself; a worker answers
/// reads from its copy and passes the rest on to a manager, which decides what a worker may do.
/// </summary>
internal static class LocalApi
{
    /// <summary>Reads of what managers know beside the registry: a worker's copy has it not.</summary>
    private static readonly string[] OnlyAtManagers =
        [ManagersApi.List.Path, EndpointsApi.Drain.Path, NetworksApi.Propagation.Path, ClusterApi.Reachability.Path];

    /// <param name="member">Null: the node is a member of nothing.</param>
    public static void Map(IEndpointRouteBuilder app, INodeControl daemon, Func<Member?> member, EventLog audit, ILogger logger)
    {
        // Before the node is a member its own routes work on nothing.
        var alone = new ApiServices(null) { Audit = audit, Logger = logger };
        var own = NodeRoutes.For(daemon);
        var document = new Lazy<string>(() => OpenApiDocument.Build([.. own, .. ManagerRoutes.All]).ToJsonString());
        foreach (var route in own)
            app.MapMethods(route.Path, ProbeRoutes.MethodsOf(route), context => RequestHandler.HandleAsync(context, route, alone));
        foreach (var route in ManagerRoutes.All)
        {
            if (route.Path == ClusterApi.Document.Path)
                app.MapMethods(route.Path, [route.Method],
                    context => RequestHandler.HandleAsync(
                        context, route with { Handle = call => DocumentAsync(call.Context, document.Value) }, alone));
            else
                app.MapMethods(route.Path, [route.Method], context => RegistryAsync(context, route, member(), alone));
        }
        app.MapFallback("{**path}", context => ApiCall.WriteAsync(context.Response, new ErrorBody
        {
            Code = ErrorCodes.UnknownRoute,
            Message = $"there is no API route {context.Request.Method} {context.Request.Path}",
            Remedy = $"list the routes with GET {ClusterApi.Document.Path}",
        }, OverlayNetJson.Default.ErrorBody, StatusCodes.Status404NotFound));
    }

    /// <summary>Who answers is known only when somebody asks: membership and role change.</summary>
    private static Task RegistryAsync(HttpContext context, ApiRoute route, Member? member, ApiServices alone)
    {
        var isCopied = route.Method == "GET" && route.Access == Access.Read && !OnlyAtManagers.Contains(route.Path)
            && !context.Request.Headers.ContainsKey(Protocol.DcHeader);
        return member is not null && (member.Manager is not null || isCopied)
            ? RequestHandler.HandleAsync(context, route, member.Services)
            : RequestHandler.HandleAsync(context,
                route with { Handle = call => ElsewhereAsync(call, route, member ?? throw NodeDaemon.NotMember()) }, alone);
    }

    private static Task ElsewhereAsync(ApiCall call, ApiRoute route, Member member)
    {
        if (route.Access != Access.Manage)
            return PassOnAsync(call.Context, member, HealthRoutes.WaitOf(call));
        // As in Swarm. A manager would refuse it as well; said here it also holds while none answers.
        var managers = member.Services.Current.Managers.Select(node => $"{node.Name} ({node.Address})");
        throw Refuse.Conflict("not-a-manager", "node", member.Local.Membership.NodeName,
            "this node is a worker, and this command must run on a manager",
            $"run the command on a manager: {string.Join(", ", managers)}");
    }

    private static Task DocumentAsync(HttpContext context, string text)
    {
        context.Response.ContentType = "application/json";
        return context.Response.WriteAsync(text, context.RequestAborted);
    }

    private static async Task PassOnAsync(HttpContext context, Member member, TimeSpan wait)
    {
        var body = await RequestBody.BytesAsync(context.Request, context.RequestAborted);
        using var response = await member.Agent.Registry.ForwardAsync(
            () =>
            {
                var request = new HttpRequestMessage(new(context.Request.Method), context.Request.Path + context.Request.QueryString);
                request.Content = body.Length > 0 ? new ByteArrayContent(body) : null;
                if (context.Request.Headers[Protocol.DcHeader] is [{ } dc, ..])
                    request.Headers.Add(Protocol.DcHeader, dc);
                ConditionalRequest.Forward(context.Request, request, member.Services.Current);
                return request;
            },
            context.RequestAborted, wait);
        context.Response.StatusCode = (int)response.StatusCode;
        context.Response.ContentType = response.Content.Headers.ContentType?.ToString();
        foreach (var name in (string[])[Protocol.RevisionHeader, Protocol.ReadHeader, "ETag"])
        {
            // These describe the manager's answer, so they replace this node's.
            context.Response.Headers[name] = response.Headers.TryGetValues(name, out var values) ? values.ToArray() : [];
        }
        if (response.Headers.TryGetValues("Warning", out var warnings))
            context.Response.Headers.Append("Warning", warnings.ToArray());
        await response.Content.CopyToAsync(context.Response.Body, context.RequestAborted);
    }
}
