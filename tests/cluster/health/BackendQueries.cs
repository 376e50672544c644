using System.Text.Json.Nodes;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Health;

/// <summary>What a node thinks of a service's backends. What is timed with these does not contain the start of a process.</summary>
internal static class BackendQueries
{
    public static JsonArray Backends(this NodeApi api, string service) => api.Get($"/v1/services/{service}/backends").Body.AsArray();

    public static JsonNode Backend(this NodeApi api, string service, string endpoint) =>
        api.Backends(service).Single(backend => (string?)backend!["endpoint"] == endpoint)!;

    public static string State(this NodeApi api, string service, string endpoint) => (string)api.Backend(service, endpoint)["state"]!;

    /// <summary>
    /// Neither the kernel nor the names of this node lead to the endpoint. Names go first, and are cheap to ask for: whoever polls must not
    /// take the balancers' time (as counting flows does) while these have something to do.
    /// </summary>
    public static bool IsOut(this NodeApi api, string service, string endpoint, string address)
    {
        if (api.Get($"/v1/dns/query?name=tasks.{service}&type=A").Body["answers"]!.AsArray()
            .Any(answer => ((string)answer!).Contains(address, StringComparison.Ordinal)))
            return false;
        var (shown, revision) = api.Get($"/v1/endpoints/{endpoint}");
        return (string?)shown["state"] is not ("healthy" or "recovering") && api.AppliedRevision() >= revision;
    }

    public static long AppliedRevision(this NodeApi api) => (long)api.Get("/v1/status").Body["appliedRevision"]!;
}
