using System.Globalization;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Http;

/// <summary>One request, with what its handler needs.</summary>
internal sealed class ApiCall(HttpContext context, ApiServices services, CallerIdentity caller)
{
    public ApiServices Services { get; } = services;

    public Snapshot Current => Services.Current;

    public CallerIdentity Caller { get; } = caller;

    public string By => Caller.Describe(Current);

    public HttpContext Context { get; } = context;

    public CancellationToken Aborted => Context.RequestAborted;

    public AuditTrail Audit => Context.Features.Get<AuditTrail>()!;

    /// <summary>The calling node has been removed or demoted since the request began.</summary>
    public bool IsRevoked => Caller.NodeId is { } id && (Current.Nodes.GetValueOrDefault(id) is not { Unadmitted: false } node
        || (Caller.Kind == CallerKind.Manager && node.Role != NodeRole.Manager));

    /// <summary>Every response that stays open must end with this.</summary>
    public StreamLifetime BeginStream() => new(this);

    /// <summary>Adds advice for the operator to a successful response.</summary>
    /// <param name="text">Printable ASCII without double quotes; null: none.</param>
    public void Warn(string? text)
    {
        if (text is not null)
            Context.Response.Headers.Append("Warning", $"{Names.Text(Protocol.OperatorWarning)} - \"{text}\"");
    }

    public string From => Context.Connection.RemoteIpAddress?.ToString() ?? "local";

    public string Route(string name) => (string)Context.Request.RouteValues[name]!;

    /// <returns>Null: absent or empty.</returns>
    public string? Query(string name) => Context.Request.Query[name] is [{ Length: > 0 } value, ..] ? value : null;

    /// <summary>The value of a parameter that its route declares with <see cref="QueryParameter.IsFlag"/>.</summary>
    public bool Flag(string name) => Booleans.Parse(Query(name)) is true;

    /// <summary>A duration, which can be negative; a number without a unit is seconds.</summary>
    public TimeSpan? Duration(string name) => Query(name) is not { } text ? null : Durations.Parse(text, Durations.Second)
        ?? throw Refuse.Invalid("invalid-query", name, text, "it is not a duration", $"write ?{name}=30s");

    public long? Number(string name)
    {
        if (Query(name) is not { } text)
            return null;
        return long.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var number)
            ? number
            : throw Refuse.Invalid("invalid-query", name, text, "it is not a whole number", $"write ?{name}=1");
    }

    /// <summary>The caller is a node of a newer release that asks on its own behalf.</summary>
    public bool IsOfNewerNode =>
        Caller.Kind is CallerKind.Worker or CallerKind.Manager
        && !Context.Request.Headers.ContainsKey(Protocol.ForwardedHeader)
        && Context.Request.Headers[Protocol.Header] is [{ } text, ..]
        && int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var version) && version > Protocol.Version;

    /// <summary>The refusal of what only a manager can do.</summary>
    public RegistryException NotManager() => Services.Starting is { } starting
        ? Refuse.NotOpen($"this manager's cluster database is not ready: {starting()}")
        : Refuse.Conflict("not-a-manager", "node", null, "this node is a worker", "run the command on a manager; see 'overlaynet node ls'");

    /// <summary>Refuses a body that is about another node than the path's <c>id</c>.</summary>
    public void RequireNodeOfPath(string nodeId)
    {
        if (nodeId != Route("id"))
            throw Refuse.Invalid("invalid-field", "nodeId", nodeId, $"the URL names a different node, {Route("id")}",
                "send the same node id in the URL and the body");
    }

    /// <summary>Refuses a worker that speaks for another node.</summary>
    /// <param name="nodeId">Empty: what it is about is on no node.</param>
    public void MayActFor(string nodeId)
    {
        if (Caller.Kind == CallerKind.Worker && Caller.NodeId != nodeId)
            throw Refuse.Forbidden(By, nodeId.Length == 0
                ? "the request changes a cluster-wide object, and a worker can change only objects on its own node"
                : $"the object belongs to node {nodeId}, and a worker can change only its own objects",
                nodeId.Length == 0 ? "run the command on a manager" : "run the command on a manager, or on the node that owns the object");
    }

    public Task AnswerAsync<T>(Written<T> written, JsonTypeInfo<T> type, int status = StatusCodes.Status200OK) =>
        AnswerAsync(written.Value, type, written.Revision, status);

    public Task AnswerAsync<T>(T value, JsonTypeInfo<T> type) => AnswerAsync(value, type, Current.Revision, StatusCodes.Status200OK);

    private Task AnswerAsync<T>(T value, JsonTypeInfo<T> type, long revision, int status)
    {
        // The path of a creation does not name the object.
        if (status == StatusCodes.Status201Created && NameOf(value) is { } name)
            Audit.Detail = $"name {name}";
        Context.Response.Headers[Protocol.RevisionHeader] = revision.ToString(CultureInfo.InvariantCulture);
        return WriteAsync(Context.Response, value, type, status);
    }

    private static string? NameOf(object? value) => value switch
    {
        Network network => network.Name,
        Service service => service.Name,
        Endpoint endpoint => endpoint.Name,
        FloatingVip vip => vip.Name,
        _ => null,
    };

    public static Task WriteAsync<T>(HttpResponse response, T value, JsonTypeInfo<T> type, int status)
    {
        response.StatusCode = status;
        response.ContentType = "application/json";
        var json = JsonSerializer.SerializeToUtf8Bytes(value, type);
        ConditionalRequest.Tag<T>(response, json);
        response.ContentLength = json.Length;
        return response.Body.WriteAsync(json).AsTask();
    }

    /// <exception cref="RegistryException">400: the peer is too old or too new.</exception>
    public static void CheckProtocol(HttpRequest request)
    {
        if (request.Headers[Protocol.Header] is not [{ } text, ..])
            return;
        if (!int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var version))
            throw Refuse.Invalid("protocol-version", Protocol.Header, text, "the protocol version must be a number",
                $"send {Protocol.Version}");
        if (!Protocol.Understands(version))
            throw ProtocolRefusal.Of(version);
    }
}
