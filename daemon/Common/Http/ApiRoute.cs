using System.Text.Json.Serialization.Metadata;

namespace OverlayNet.Daemon.Http;

/// <summary>Who may use a route.</summary>
internal enum Access
{
    /// <summary>Without a certificate too.</summary>
    Anyone,

    /// <summary>Every member.</summary>
    Read,

    /// <summary>A worker for what is about itself (the handler checks), managers and local callers for all.</summary>
    OwnNode,

    /// <summary>Managers and local callers.</summary>
    Manage,

    /// <summary>Only at the node's own unix socket.</summary>
    Local,

    /// <summary>Managers of a cluster that is a peer.</summary>
    Peer,
}

/// <param name="Path">In ASP.NET Core's and OpenAPI's common form: <c>/v1/networks/{ref}</c>.</param>
/// <param name="Quiet">Too frequent for the audit log, and no news: heartbeats.</param>
/// <param name="Query">The query parameters that it accepts; see <see cref="QueryValidation"/> for any other.</param>
/// <param name="Request">Null: no body.</param>
/// <param name="Response">Null: not JSON of one type.</param>
internal sealed record ApiRoute(
    string Method,
    string Path,
    Access Access,
    string Summary,
    Func<ApiCall, Task> Handle,
    JsonTypeInfo? Request = null,
    JsonTypeInfo? Response = null,
    int Success = StatusCodes.Status200OK,
    string ContentType = "application/json",
    bool Quiet = false,
    params QueryParameter[] Query)
{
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
            "/recover", "/backup", "/dns/flush", "/tokens", "/check", "/peering"];
}
