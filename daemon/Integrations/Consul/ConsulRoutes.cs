using OverlayNet.Contracts;
using static OverlayNet.Daemon.Consul.ConsulJson;
using static OverlayNet.Daemon.Consul.ReadResult;

namespace OverlayNet.Daemon.Consul;

/// <summary>The part of Consul's HTTP API that a node serves, and the reasons for the rest. See docs/reference/consul-api.md.</summary>
internal static class ConsulRoutes
{
    public static IReadOnlyList<ConsulRoute> All { get; } = [.. AgentReads(), .. CatalogReads(), .. Writes()];

    /// <summary>Many clients take 404 for an empty result, and retry after 500, so a missing feature has its own status.</summary>
    public static ConsulException Refusal(string method, string path)
    {
        var reason = path.Split('/')[1..] switch
        {
            ["v1", "kv" or "txn", ..] => "has no key-value store: reads find no keys, and writes are not supported",
            ["v1", "session", ..] => "does not support sessions or locks",
            ["v1", "connect" or "config" or "discovery-chain", ..] or ["v1", _, "connect" or "ingress", ..] =>
                "does not support Connect (Consul's service mesh)",
            ["v1", "acl", ..] => "does not support ACLs; see consul.tokenFile and 'overlaynet catalog-token'",
            ["v1", "catalog", "register" or "deregister"] => "does not support writes to the catalog; use /v1/agent/service/register",
            ["v1", "query" or "event" or "operator" or "snapshot" or "coordinate", ..] => "does not support this part of Consul's API",
            _ => null,
        };
        return reason is not null ? new(StatusCodes.Status501NotImplemented, $"OverlayNet {reason}")
            : All.LastOrDefault(route => route.Match(path) is not null) is { } other
                ? new(StatusCodes.Status405MethodNotAllowed, $"method {method} not allowed; use {other.Method}")
                : new(StatusCodes.Status404NotFound, "OverlayNet's Consul API has no such route; see docs/reference/consul-api.md");
    }

    private static IEnumerable<ReadRoute> AgentReads() => new ReadRoute[]
    {
        new("/v1/agent/services", view => Json(view.Catalog.ServicesOn(view.Self), Default.DictionaryStringConsulService)),
        new("/v1/agent/service/{id}", view => Json(view.Catalog.ServicesOn(view.Self).GetValueOrDefault(view.Call.Argument)
            ?? throw new ConsulException(StatusCodes.Status404NotFound, $"unknown service ID: {view.Call.Argument}"),
            Default.ConsulService)),
        new("/v1/agent/checks", view => Json(AgentAnswers.Checks(view), Default.DictionaryStringConsulCheck)),
        new("/v1/agent/health/service/id/{id}", view => AgentAnswers.Health(view, byName: false)),
        new("/v1/agent/health/service/name/{name}", view => AgentAnswers.Health(view, byName: true)),
    }.Select(route => route with { IsLocal = true });

    private static ReadRoute[] CatalogReads() =>
    [
        new("/v1/agent/self", view => Json(AgentAnswers.Self(view.Self), Default.ConsulSelf)),
        new("/v1/agent/members", view => Json([.. view.Catalog.Members.Select(AgentAnswers.Member)], Default.ListConsulMember)),
        new("/v1/status/leader", view => Json(view.HasLeader ? view.Peers.FirstOrDefault("") : "", Default.String)),
        new("/v1/status/peers", view => Json(view.Peers, Default.ListString)),
        new("/v1/catalog/datacenters", view => Json([.. view.Catalog.Datacenters], Default.ListString)),
        new("/v1/catalog/nodes", view => Json([.. view.Catalog.Nodes.Select(ConsulEntries.NodeOf)], Default.ListConsulNode)),
        new("/v1/catalog/services", view => Json(view.Catalog.Services(), Default.SortedDictionaryStringListString)),
        new("/v1/catalog/service/{name}",
            view => Json(view.Catalog.Flat(view.Call.Argument, view.Call.All("tag")), Default.ListConsulCatalogService)),
        new("/v1/catalog/node/{name}", view => Json(view.Catalog.Node(view.Call.Argument)!, Default.ConsulNodeServices)),
        new("/v1/health/service/{name}", view =>
            Json(view.Catalog.Instances(view.Call.Argument, view.Call.All("tag"), view.Call.Flag("passing")), Default.ListConsulEntry)),
        new("/v1/health/node/{name}", view => Json(view.Catalog.ChecksOnNode(view.Call.Argument), Default.ListConsulCheck)),
        new("/v1/health/checks/{name}", view => Json(view.Catalog.ChecksOf(view.Call.Argument), Default.ListConsulCheck)),
        new("/v1/health/state/{state}", view => view.Call.Argument is "any" or "passing" or "warning" or "critical"
            ? Json(view.Catalog.ChecksIn(view.Call.Argument), Default.ListConsulCheck)
            : throw ConsulBody.Bad($"state: '{view.Call.Argument}' is unknown; use any, passing, warning or critical")),
        new("/v1/kv/{key}", view => EmptyStore(view.Call)) { IsConstant = true },
    ];

    private static WriteRoute[] Writes() =>
    [
        new("/v1/agent/service/register", (agent, _) => agent.RegisterAsync()),
        new("/v1/agent/service/deregister/{id}", (agent, call) => agent.DeregisterAsync(call.Argument)),
        new("/v1/agent/service/maintenance/{id}", (agent, call) => agent.SetMaintenanceAsync(call.Argument)),
        new("/v1/agent/maintenance", (agent, _) => agent.SetMaintenanceAsync(Registration.NodeChecks)),
        new("/v1/agent/check/register", (agent, _) => agent.RegisterCheckAsync()),
        new("/v1/agent/check/deregister/{id}", (agent, call) => agent.DeregisterCheckAsync(call.Argument)),
        new("/v1/agent/check/update/{id}", (agent, call) => agent.UpdateCheckAsync(call.Argument)),
        new("/v1/agent/check/pass/{id}", (agent, call) => agent.ReportAsync(call.Argument, RegisteredCheck.Passing, call.Query("note"))),
        new("/v1/agent/check/warn/{id}", (agent, call) => agent.ReportAsync(call.Argument, RegisteredCheck.Warning, call.Query("note"))),
        new("/v1/agent/check/fail/{id}", (agent, call) => agent.ReportAsync(call.Argument, RegisteredCheck.Critical, call.Query("note"))),
    ];

    private static ReadResult EmptyStore(ConsulCall call) =>
        call.Argument.Length == 0 && call.Has("keys") ? Json([], Default.ListString)
        : call.Argument.Length > 0 || call.Has("recurse") ? new ReadResult([], StatusCodes.Status404NotFound, ContentType: null)
        : throw ConsulBody.Bad("Missing key name");
}
