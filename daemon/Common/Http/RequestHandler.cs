using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.Telemetry;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Http;

/// <summary>One request from its headers to its answer: who asks, whether they may, what is told of it to traces and the audit, and how
/// refusals look.</summary>
internal static partial class RequestHandler
{
    /// <summary>Says how far a read can be trusted, having waited for what was acknowledged before.</summary>
    private static async Task MarkReadAsync(HttpContext context, ApiRoute route, ApiServices services)
    {
        if (route.Access != Access.Read || route.Method != "GET")
            return;
        context.Response.Headers[Protocol.ReadHeader] = services.Registry switch
        {
            { } registry => await registry.ConfirmAsync(context.RequestAborted) ? "fresh" : "stale",
            null => services.CopyIsStale?.Invoke() == false ? "copy" : "stale",
        };
    }

    public static async Task HandleAsync(HttpContext context, ApiRoute route, ApiServices services)
    {
        context.Response.Headers[Protocol.Header] = Names.Text(Protocol.Version);
        using var span = route.Traced ? Traces.Request(context, route.Method, route.Path) : null;
        var audit = new AuditTrail(context, route, services);
        try
        {
            ApiCall.CheckProtocol(context.Request);
            // Who is a member cannot be said before the registry is up; the caller has other managers to ask.
            if (services is { Registry: null, Starting: { } starting } && context.Features.Get<LocalCallerFeature>() is null)
                throw Refuse.NotOpen(
                    $"the cluster database of the manager at {context.Connection.LocalIpAddress} is not ready: {starting()}");
            AgentGeneration.Announce(context, services);
            var known = services.Registry?.SeenRevision ?? 0;
            try
            {
                await AnswerAsync(context, route, services);
            }
            catch (RegistryException e) when (services.Registry is { } registry && !context.Response.HasStarted
                && e.Status is StatusCodes.Status404NotFound or StatusCodes.Status409Conflict or StatusCodes.Status410Gone)
            {
                // Refused by what this manager's memory has; another manager may have acknowledged what is missing in it.
                if (!await registry.ConfirmAsync(context.RequestAborted))
                {
                    // A read says for itself that it may be behind.
                    if (route.Method == "GET" && e.Status != StatusCodes.Status410Gone)
                        throw;
                    // Who lives is heard, not read.
                    if (e.Error.Code is Refuse.IdentityInUse or Refuse.IdentityCopied)
                        throw;
                    throw Refuse.Unavailable($"the managers have no quorum, so this error may be based on stale data: {e.Error.Message}");
                }
                if (registry.SeenRevision == known)
                    throw;
                await AnswerAsync(context, route, services);
            }
            audit.Record(context.Response.StatusCode);
        }
        catch (RegistryException e)
        {
            span?.SetStatus(System.Diagnostics.ActivityStatusCode.Error, e.Message);
            audit.Record(e.Status, e.Error.Code);
            var refusal = AgentGeneration.HandleUnknownNode(context, services, e);
            await RefuseAsync(context, refusal.Status, refusal.Error);
        }
        catch (BadHttpRequestException e)
        {
            await RefuseAsync(context, e.StatusCode, new ErrorBody
            {
                Code = "bad-request",
                Message = $"request: {e.Reason()}",
                Field = "request",
                Remedy = "send a well-formed HTTP request",
            });
        }
        catch (OperationCanceledException) when (context.RequestAborted.IsCancellationRequested)
        {
            // The caller has gone, so there is nobody to answer. Its change may have been made all the same.
            audit.Record(StatusCodes.Status499ClientClosedRequest, "interrupted");
        }
        catch (Exception e) when (!context.Response.HasStarted)
        {
            Log.Failed(services.Logger, route.Method, route.Path, e);
            audit.Record(StatusCodes.Status500InternalServerError, "internal");
            await RefuseAsync(context, StatusCodes.Status500InternalServerError, new ErrorBody
            {
                Code = "internal",
                Message = $"internal error in {route.Method} {route.Path}: {e.Reason()}",
                Field = "request",
                Remedy = "check the daemon's log ('journalctl -u overlaynetd') and run 'overlaynet doctor'",
            });
        }
    }

    private static async Task AnswerAsync(HttpContext context, ApiRoute route, ApiServices services)
    {
        var caller = route.Access == Access.Anyone
            ? new CallerIdentity(CallerKind.Anonymous, null)
            : CallerIdentity.Of(context, services.Current);
        if (caller.Kind == CallerKind.Anonymous && PeerSecrets.PeerOf(services.Current, context.Request.Headers.Authorization) is { } peer)
            caller = new CallerIdentity(CallerKind.Peer, null) { Peer = peer };
        var call = new ApiCall(context, services, caller);
        Authorize(route, call);
        AgentGeneration.Check(route, call);
        QueryValidation.Check(route, call);
        var precondition = ConditionalRequest.Parse(route, context.Request);
        if (route is { Method: not "GET", Request: null })
            await RequestBody.RequireNoneAsync(context.Request, call.Aborted);
        if (context.Request.Headers[Protocol.DcHeader] is [{ } dc, ..] && !IsOwn(services.Current, dc))
        {
            if (!route.CrossesDataCentres || caller.Kind == CallerKind.Peer)
                throw Refuse.Invalid("not-across", "dc", dc, "this request cannot be forwarded to another data centre",
                    "run the command on a node in that data centre");
            // A peer of an earlier release would ignore these.
            if (precondition is not null || call.Context.Request.Query.ContainsKey("label"))
                throw Refuse.Invalid("not-across", "dc", dc, "If-Match and ?label= cannot be forwarded to another data centre",
                    "send the request to a node in that data centre");
            if (caller.Kind == CallerKind.Worker && route.Method != "GET")
                throw Refuse.Forbidden(call.By, "a worker cannot make changes in another data centre", "run the command on a manager");
            // On a worker the route itself passes it on, to a manager.
            await (services.PassToPeer?.Invoke(call, dc) ?? (services.Starting is null ? route.Handle(call) : throw call.NotManager()));
            return;
        }
        AgentGeneration.CheckChange(route, call);
        if (caller.Peer is not null && route is { Method: not "GET", Access: not Access.Peer } && services.AdmitPeerChange is { } admit)
            await admit(caller.Peer, call.Aborted);
        await MarkReadAsync(context, route, services);
        await (caller.Peer is { } asking ? PeerRequestScope.RunAsync(asking.Name, RunAsync) : RunAsync());

        Task RunAsync() => precondition is null ? route.Handle(call) : ConditionalRequest.HandleAsync(route, call, precondition);
    }

    private static bool IsOwn(Snapshot snapshot, string dc) =>
        snapshot.PeerNamed(dc) is null && snapshot.Nodes.Values.Any(node => node.Dc == dc);

    private static void Authorize(ApiRoute route, ApiCall call)
    {
        var allowed = route.Access switch
        {
            Access.Anyone => true,
            Access.Peer => call.Caller.Peer is not null,
            _ when call.Caller.Peer is { } peer =>
                route.CrossesDataCentres && (peer.Allow == "manage" || (peer.Allow == "read" && route.Method == "GET")),
            Access.Read or Access.OwnNode => call.Caller.Kind != CallerKind.Anonymous,
            Access.Manage => call.Caller.Kind is CallerKind.Local or CallerKind.Manager,
            Access.Local => call.Caller.Kind == CallerKind.Local,
            _ => false,
        };
        if (allowed)
            return;
        if (route.Access == Access.Peer)
            throw Refuse.Forbidden(call.From, "the caller is not a peer of this cluster, or the peering was removed",
                "peer the clusters again, starting with 'overlaynet peer token create'");
        if (call.Caller.Peer is { } other)
            throw Refuse.Forbidden(call.By,
                $"the remote data centre refuses this request: it grants this cluster only '--allow {other.Allow}'",
                "run the command on a node in that data centre");
        Log.Forbidden(call.Services.Logger, call.By, call.From, route.Method, route.Path);
        throw call.Caller.Kind == CallerKind.Anonymous
            ? Refuse.Forbidden(call.By, "this request requires a cluster client certificate",
                "join the cluster first with 'overlaynet join'")
            : Refuse.Forbidden(call.By, "this command must run on a manager", "run the command on a manager; see 'overlaynet node ls'");
    }

    private static async Task RefuseAsync(HttpContext context, int status, ErrorBody error)
    {
        if (context.Response.HasStarted)
        {
            context.Abort();
            return;
        }
        await ApiCall.WriteAsync(context.Response, error, OverlayNetJson.Default.ErrorBody, status);
    }

    private static partial class Log
    {
        [LoggerMessage(Level = LogLevel.Error, Message = "API request {Method} {Path} failed")]
        public static partial void Failed(ILogger logger, string method, string path, Exception error);

        [LoggerMessage(Level = LogLevel.Warning, Message = "API request denied: {Caller} from {From} is not allowed to {Method} {Path}")]
        public static partial void Forbidden(ILogger logger, string caller, string from, string method, string path);
    }
}
