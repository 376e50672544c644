using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Http;

/// <summary>
/// Refuses a query that its route would not honour, before the request is handled or forwarded. An ignored parameter is dangerous:
/// <c>DELETE ...?dry-run=true</c> would delete.
/// </summary>
internal static class QueryValidation
{
    private const string DryRun = "dry-run";

    /// <exception cref="RegistryException">400: a parameter is unknown or repeated, or a flag is neither true nor false.</exception>
    public static void Check(ApiRoute route, ApiCall call)
    {
        var request = call.Context.Request;
        foreach (var (name, values) in request.Query)
        {
            // ASP.NET Core looks parameters up without regard to case.
            var parameter = route.Query.FirstOrDefault(known => known.Name.Equals(name, StringComparison.OrdinalIgnoreCase));
            // As with fields of a body: a newer node must be able to read from this one during an upgrade.
            if (parameter is null && route.Method == "GET" && call.IsOfNewerNode)
                continue;
            if (parameter is null)
                throw Refuse.Invalid("unknown-parameter", "query", name, $"{route.Method} {route.Path} has no such query parameter",
                    Remedy(route, name));
            if (values.Count > 1)
                throw Refuse.Invalid("invalid-query", parameter.Name, values.ToString(), "the query parameter is repeated", "give it once");
            if (!parameter.IsFlag || values.ToString() is "true" or "false")
                continue;
            var isOn = Booleans.Parse(values) ?? throw Refuse.Invalid("invalid-query", parameter.Name, values.ToString(),
                "it is neither true nor false", $"write ?{parameter.Name}=true or ?{parameter.Name}=false");
            // The request may be forwarded to a manager of an earlier release, which takes every word but "true" for false.
            request.QueryString = QueryString.Create(request.Query.Where(other => other.Key != name)).Add(name, Booleans.Format(isOn));
        }
    }

    private static string Remedy(ApiRoute route, string unknown)
    {
        var names = route.Query.Select(parameter => parameter.Name).ToList();
        if (NearestWord.Of(unknown, names) is { } meant)
            return $"did you mean ?{meant}=";
        if (NearestWord.Of(unknown, [DryRun]) is not null)
            return "nothing was changed; for a dry run use GET /v1/KIND/{ref}/removal, or \"dryRun\":true in the body of POST /v1/apply";
        return names.Count == 0
            ? "remove the parameter; this route takes none"
            : $"remove the parameter; this route takes {string.Join(", ", names)}";
    }
}
