using System.Text.Json.Serialization.Metadata;
using OverlayNet.Contracts.Routes;

namespace OverlayNet.Daemon.Http;

/// <summary>A declared operation, with the handler that serves it.</summary>
internal sealed record ApiRoute : ApiOperation
{
    public ApiRoute(ApiOperation operation, Func<ApiCall, Task> handle, JsonTypeInfo? response = null) : base(operation) =>
        (Handle, Request, Response) = (handle, operation.Request, response ?? operation.Response);

    public Func<ApiCall, Task> Handle { get; init; }
    public override JsonTypeInfo? Request { get; }
    public override JsonTypeInfo? Response { get; }

    /// <summary>Runs a check of the caller before the body is read.</summary>
    public ApiRoute After(Action<ApiCall> check) => this with
    {
        Handle = call =>
        {
            check(call);
            return Handle(call);
        },
    };

    /// <summary>For a path whose <c>id</c> is a node's: a worker may give only its own.</summary>
    public ApiRoute ForOwnNode() => After(call => call.MayActFor(call.Route("id")));

    /// <param name="services">Asked at every request.</param>
    public void Map(IEndpointRouteBuilder app, Func<ApiServices> services) =>
        app.MapMethods(Path, [Method], context => RequestHandler.HandleAsync(context, this, services()));

    /// <summary>
    /// A change that somebody may want to follow. What nodes say all the time is none, nor is what begins or ends a membership: the work
    /// that starts there goes on for ever.
    /// </summary>
    public bool Traced => Method != "GET" && Untraced.All(part => !Path.Contains(part, StringComparison.Ordinal));

    /// <summary>
    /// It may be asked of another data centre. Not so membership, tokens, and floating VIPs, which have passwords.
    /// </summary>
    public bool CrossesDataCentres => (Method, Access, Path.Split('/')[2..]) is
        (_, Access.Read or Access.Manage, ["networks" or "services" or "endpoints", ..])
        or ("PATCH", _, ["endpoints" or "nodes", _])
        or ("GET", Access.Read, ["nodes" or "managers"] or ["nodes", _]);

    /// <summary>It reads one object, or changes it in a transaction that checks the request's precondition.</summary>
    public bool AcceptsIfMatch => ConditionalRequest.HasTag(Response?.Type)
        && (Method != "POST" || Path.StartsWith("/v1/nodes/{ref}/", StringComparison.Ordinal));

    private static readonly string[] Untraced =
        ["/heartbeat", "/health", "/vip-leases", "/managers", "/assert", "/certificate", "/v1/init", "/join", "/leave", "/restore",
            "/recover", "/converge", "/backup", "/dns/flush", "/tokens", "/check", "/peering"];
}
