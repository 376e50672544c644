using System.Net;
using System.Text.Json.Serialization.Metadata;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Http;

namespace OverlayNet.Daemon.Api;

/// <summary>The names of generated clients' methods, such as <c>listNetworks</c>. Rewording a summary does not change them.</summary>
internal static class OperationIds
{
    public static string Of(ApiRoute route)
    {
        var verb = route.Method switch
        {
            "GET" when route.Response?.Kind == JsonTypeInfoKind.Enumerable => "list",
            "POST" when route.Success == HttpStatusCode.Created => "create",
            "PATCH" => "update",
            _ => route.Method.ToLowerInvariant(),
        };
        var segments = Segments(route);
        // A collection before a parameter stands for one of its objects.
        var words = segments.Select((word, i) => verb == "create" || segments.ElementAtOrDefault(i + 1) is ['{', ..]
            ? word.TrimEnd('s')
            : word).Where(word => word[0] != '{').SelectMany(word => word.Split('-', '.'));
        return verb + string.Concat(words.Select(word => char.ToUpperInvariant(word[0]) + word[1..]));
    }

    /// <summary>The group that documentation and generated clients put the operation in.</summary>
    public static string TagOf(ApiRoute route) => route.Summary.StartsWith("Internal:", StringComparison.Ordinal) ? "internal"
        : Segments(route)[0] is ("networks" or "services" or "endpoints" or "nodes" or "vips" or "tokens" or "peering" or "dns") and var tag
            ? tag
            : route.Access == Access.Local ? "local" : "cluster";

    private static string[] Segments(ApiRoute route) => [.. route.Path.Split('/').Where(segment => segment is not ("" or "v1"))];
}
