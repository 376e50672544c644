using System.Net;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace OverlayNet.Contracts.Routes;

/// <summary>One route of the API. The server's tables, the OpenAPI document and the clients all use this declaration.</summary>
/// <param name="Path">In ASP.NET Core's and OpenAPI's common form: <c>/v1/networks/{ref}</c>.</param>
public abstract record ApiOperation(string Method, string Path, Access Access, string Summary)
{
    /// <summary>Searched in this order for the metadata of a body's type.</summary>
    private static readonly Func<JsonSerializerContext>[] Contexts =
    [
        () => OverlayNetJson.Default, () => ManagersJson.Default, () => FederationJson.Default, () => ProbeJson.Default,
        () => FirewallJson.Default, () => DowngradeJson.Default,
    ];

    public HttpStatusCode Success { get; init; } = HttpStatusCode.OK;
    public string ContentType { get; init; } = ContentTypes.Json;
    public QueryParameter[] Query { get; init; } = [];

    /// <summary>Too frequent for the audit log, and no news: heartbeats.</summary>
    public bool Quiet { get; init; }

    /// <summary>Other daemons send the body, and may be of a newer release.</summary>
    public bool AllowsUnknownFields { get; init; }

    /// <summary>It changes nothing that the operator has to choose after a divergence, ends one, or checks that itself.</summary>
    public bool IsAllowedWhileDiverged { get; init; }

    /// <summary>Null: the server's default.</summary>
    public int? MaxBodyBytes { get; init; }

    /// <summary>What a client asks for: the path and the query, as far as they are filled in.</summary>
    public string Target { get; init; } = Path;

    /// <summary>The ETag that the object must still have; null: any.</summary>
    public string? IfMatch { get; init; }

    /// <summary>Null: no body.</summary>
    public abstract JsonTypeInfo? Request { get; }

    /// <summary>Null: not JSON of one type.</summary>
    public abstract JsonTypeInfo? Response { get; }

    public HttpRequestMessage ToRequest(HttpContent? body = null)
    {
        var request = new HttpRequestMessage(HttpMethod.Parse(Method), Target) { Content = body };
        if (IfMatch is not null)
            request.Headers.IfMatch.ParseAdd(IfMatch);
        return request;
    }

    protected static JsonTypeInfo? MetadataOf(Type type) => type == typeof(NoBody) ? null
        : Contexts.Select(context => context().GetTypeInfo(type)).First(metadata => metadata is not null);
}

public sealed record ApiOperation<TBody, TAnswer>(string Method, string Path, Access Access, string Summary)
    : ApiOperation(Method, Path, Access, Summary)
{
    public override JsonTypeInfo<TBody>? Request => (JsonTypeInfo<TBody>?)MetadataOf(typeof(TBody));
    public override JsonTypeInfo<TAnswer>? Response => (JsonTypeInfo<TAnswer>?)MetadataOf(typeof(TAnswer));

    public HttpRequestMessage ToRequest(TBody body) => ToRequest(JsonBody.Of(body, Request!));
}

/// <summary>In place of a request's or an answer's type: there is no JSON.</summary>
public abstract class NoBody;

/// <summary>The routes that every kind of named object has.</summary>
public sealed record ObjectOperations(ApiOperation List, ApiOperation Show, ApiOperation Remove, ApiOperation CheckRemoval);
