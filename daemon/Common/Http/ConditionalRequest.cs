using Microsoft.Net.Http.Headers;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Http;

/// <summary>ETag and If-Match (RFC 9110 section 13.1.1). A condition on a write is honoured or refused, never ignored.</summary>
internal static class ConditionalRequest
{
    private static readonly Type[] Tagged =
        [typeof(Network), typeof(Service), typeof(Endpoint), typeof(Node), typeof(FloatingVip), typeof(Peer)];

    public static bool HasTag(Type? response) => Array.IndexOf(Tagged, response) >= 0;

    /// <returns>Null: the request has no condition.</returns>
    /// <exception cref="RegistryException">400: the condition is malformed, or the route cannot honour it.</exception>
    public static Precondition? Parse(ApiRoute route, HttpRequest request)
    {
        if (route.Method != "GET"
            && Array.Find([HeaderNames.IfNoneMatch, HeaderNames.IfUnmodifiedSince], request.Headers.ContainsKey) is { } other)
            throw Refuse.Invalid(ErrorCodes.UnsupportedPrecondition, other, request.Headers[other], "this header is not supported",
                "use If-Match with the object's ETag");
        if (!request.Headers.TryGetValue(HeaderNames.IfMatch, out var values))
            return null;
        if (!route.AcceptsIfMatch)
            throw Unsupported($"{route.Method} {route.Path} cannot be made conditional",
                "remove the header; POST /v1/apply takes \"revision\" in its body instead");
        if (!System.Text.Ascii.IsValid(values.ToString()) || !EntityTagHeaderValue.TryParseStrictList(values, out var tags)
            || (tags.Count > 1 && tags.Contains(EntityTagHeaderValue.Any)))
            throw Refuse.Invalid("invalid-precondition", HeaderNames.IfMatch, values.ToString(), "this is neither * nor a list of ETags",
                "send the object's ETag header unchanged, with its double quotes");
        // A weak tag keeps its W/, and so matches nothing.
        return new Precondition(route.Response!.Type, [.. tags.Select(tag => tag.ToString())]);
    }

    public static async Task HandleAsync(ApiRoute route, ApiCall call, Precondition precondition)
    {
        // The client may have its tag from a manager that is ahead of this one.
        if (route.Method != "GET" && call.Services.Registry is { } registry && !await registry.ConfirmAsync(call.Aborted))
            throw Refuse.Unavailable("the managers have no quorum, so changes are refused");
        await precondition.RunAsync(() => route.Handle(call));
    }

    /// <summary>Gives the response its ETag, and checks the condition of a read.</summary>
    public static void Tag<T>(HttpResponse response, byte[] json)
    {
        var method = response.HttpContext.Request.Method;
        if (!HasTag(typeof(T)) || method == "DELETE")
            return;
        var tag = Precondition.TagOf(json);
        if (method == "GET")
            Precondition.For<T>()?.CheckTag(tag);
        response.Headers.ETag = tag;
    }

    /// <summary>Copies the condition to the request that a worker sends to a manager.</summary>
    /// <exception cref="RegistryException">400: a manager would ignore it.</exception>
    public static void Forward(HttpRequest from, HttpRequestMessage to, Snapshot snapshot)
    {
        if (from.Headers.IfMatch.Count == 0)
            return;
        if (snapshot.Managers.FirstOrDefault(node => !node.Features.Contains(NewCapabilities.IfMatchFeature)) is { } older)
            throw Unsupported($"manager '{older.Name}' has not reported that it supports this header",
                "upgrade that manager, or send the request to an upgraded manager");
        to.Headers.TryAddWithoutValidation(HeaderNames.IfMatch, from.Headers.IfMatch.ToString());
    }

    public static RegistryException Unsupported(string problem, string remedy) =>
        Refuse.Invalid(ErrorCodes.UnsupportedPrecondition, HeaderNames.IfMatch, null, problem, remedy);
}
