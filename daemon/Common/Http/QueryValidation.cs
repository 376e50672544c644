using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Http;

/// <summary>
/// Checks a query before its request is handled or forwarded. An unknown parameter is dropped with a warning, unless it was meant to
/// limit the request: <c>DELETE ...?dry-run=true</c> must not delete.
/// </summary>
internal static class QueryValidation
{
    private const int MaxWarnings = 10, MaxNameLength = 64;
    private static readonly string[] DryRuns = ["dry-run"], Selectors = ["label", "labels", "labelselector", "filter", "filters"];

    /// <exception cref="RegistryException">400: a parameter cannot be ignored or is repeated, or a flag is no boolean.</exception>
    public static void Check(ApiRoute route, ApiCall call)
    {
        var request = call.Context.Request;
        foreach (var (name, values) in request.Query)
        {
            // ASP.NET Core looks parameters up without regard to case.
            var parameter = route.Query.FirstOrDefault(known => known.Name.Equals(name, StringComparison.OrdinalIgnoreCase));
            if (parameter is null)
            {
                Drop(call.Context, name, "unknown");
                if (RemedyIfUnsafe(route, call, name) is { } remedy)
                    throw Refuse.Invalid("unknown-parameter", "query", name, $"{route.Method} {route.Path} has no such query parameter",
                        remedy);
            }
            else if (values.Count > 1 && !parameter.IsList)
            {
                throw Refuse.Invalid("invalid-query", parameter.Name, values.ToString(), "the query parameter is repeated", "give it once");
            }
            else if (parameter.IsFlag && values.ToString() is not ("true" or "false"))
            {
                var isOn = Booleans.Parse(values) ?? throw Refuse.Invalid("invalid-query", parameter.Name, values.ToString(),
                    "it is neither true nor false", $"write ?{parameter.Name}=true or ?{parameter.Name}=false");
                // The request may be forwarded to a manager of an earlier release, which takes every word but "true" for false.
                request.QueryString = Without(request, name).Add(name, Booleans.Format(isOn));
            }
            else if (values is [""] && !parameter.IsList)
            {
                Drop(call.Context, name, "empty");
            }
        }
    }

    /// <summary>Removes a parameter, so that the warning also holds for a node that the request is forwarded to.</summary>
    private static void Drop(HttpContext context, string name, string why)
    {
        if (context.Response.Headers.Warning.Count == MaxWarnings)
            throw Refuse.Invalid("invalid-query", "query", name, $"more than {MaxWarnings} query parameters are unknown or empty",
                "remove them; GET /v1/openapi.json lists the parameters of each route");
        context.Request.QueryString = Without(context.Request, name);
        // RFC 7234 section 5.5, as Kubernetes uses it. A header can hold only printable ASCII.
        var shown = Uri.EscapeDataString(name[..Math.Min(name.Length, MaxNameLength)]);
        context.Response.Headers.Append("Warning", $"299 - \"{why} query parameter '{shown}' has no effect\"");
    }

    private static QueryString Without(HttpRequest request, string name) =>
        QueryString.Create(request.Query.Where(other => other.Key != name));

    /// <returns>Null: the request can go on without the parameter.</returns>
    private static string? RemedyIfUnsafe(ApiRoute route, ApiCall call, string unknown)
    {
        // Clients write lists and maps as label[]= and label[tier]=.
        var word = string.Concat(unknown.Split('[')[0].Where(char.IsLetterOrDigit)).ToLowerInvariant();
        var (isDryRun, isSelector) = (NearestWord.Of(word, DryRuns) is not null, Selectors.Contains(word));
        var isWrite = route.Method != "GET";
        if ((isWrite || isSelector) && NearestWord.Of(word, route.Query.Select(parameter => parameter.Name)) is { } meant)
            return $"did you mean ?{meant}=";
        if (isDryRun)
            return "nothing was changed; for a dry run use GET /v1/KIND/{ref}/removal, or \"dryRun\":true in the body of POST /v1/apply";
        if (isSelector)
            return "nothing was changed; list the objects with GET /v1/KIND?label=KEY=VALUE, then send a request for each";
        if (route.Request?.Properties.FirstOrDefault(one => one.Name.Equals(word, StringComparison.OrdinalIgnoreCase)) is { } field)
            return $"nothing was changed; give \"{field.Name}\" in the body";
        // A daemon reads no warnings.
        return isWrite && call.IsOfNewerNode ? "upgrade this node" : null;
    }
}
