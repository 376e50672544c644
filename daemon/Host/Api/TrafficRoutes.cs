using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using static OverlayNet.Contracts.OverlayNetJson;

namespace OverlayNet.Daemon.Api;

/// <summary>A service's connections in the whole cluster. Each node balances for its own clients, so each is asked, on demand.</summary>
internal static class TrafficRoutes
{
    private const string NodePath = "/v1/peer/traffic";
    private const int MaxParallel = 64;
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(2);

    public static ApiRoute Local(INodeControl daemon) => new("GET", "/v1/services/{ref}/traffic", Access.Local,
        "Count the connections to a service's backends on every node", call => CollectAsync(call, daemon), null, Default.ListNodeTraffic,
        Query: [new("network", "network name or id; required if the name exists on several networks")]);

    /// <summary>Adds the route by which other nodes ask this one.</summary>
    public static void Map(IEndpointRouteBuilder app, Func<ApiServices> services, NodeContext local, DataPlane plane)
    {
        var route = new ApiRoute("GET", NodePath + "/{id}", Access.Read, "Count this node's connections to a service's backends",
            call => call.AnswerAsync(Read(local, plane, Resolve.Service(local.Follower.Current, call.Route("id"), null)),
                Default.NodeTraffic));
        app.MapMethods(route.Path, [route.Method], context => RequestHandler.HandleAsync(context, route, services()));
    }

    private static NodeTraffic Read(NodeContext local, DataPlane plane, Service service)
    {
        var flows = plane.ReadFlows(service.Id).ToLookup(entry => entry.EndpointId);
        return new NodeTraffic(local.Membership.NodeName,
        [
            .. from backend in local.Follower.Current.BackendsOf(service).All
               let paths = flows[backend.Endpoint.Id]
               where paths.Any()
               select new BackendTraffic(
                   backend.Name, paths.Sum(path => path.LiveFlows), HealthRoutes.Counted(paths.Select(path => path.Connections))),
        ]);
    }

    private static async Task CollectAsync(ApiCall call, INodeControl daemon)
    {
        var local = daemon.RequireMember();
        var snapshot = local.Follower.Current;
        var service = Resolve.Service(snapshot, call.Route("ref"), call.Query("network"));
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(call.Aborted);
        timeout.CancelAfter(Timeout);
        var nodes = snapshot.DataNodes.Where(node => LocalNetworks.Builds(snapshot, node.Id, snapshot.Networks[service.NetworkId]))
            .OrderBy(node => node.Name, StringComparer.Ordinal).ToList();
        var answers = new NodeTraffic[nodes.Count];
        await Parallel.ForAsync(0, nodes.Count, new ParallelOptions { MaxDegreeOfParallelism = MaxParallel }, async (index, _) =>
            answers[index] = nodes[index] is var node && node.Id == local.Membership.NodeId ? Read(local, daemon.Services.Plane, service)
                : new(node.Name, node.State == NodeState.Ready ? await AskAsync(daemon.NodeHttp, node, service, timeout.Token) : null));
        await call.AnswerAsync([.. answers], Default.ListNodeTraffic);
    }

    private static async Task<IReadOnlyList<BackendTraffic>?> AskAsync(HttpClient http, Node node, Service service, CancellationToken stop)
    {
        try
        {
            var answer = await http.GetByteArrayAsync(HostPort.Of(node).ToUri($"{NodePath}/{service.Id}"), stop);
            return JsonSerializer.Deserialize(answer, Default.NodeTraffic)?.Backends;
        }
        catch (Exception e) when (e is HttpRequestException or IOException or OperationCanceledException or JsonException)
        {
            return null;
        }
    }
}
