using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Api;

/// <summary>A service's connections in the whole cluster. Each node balances for its own clients, so each is asked, on demand.</summary>
internal static class TrafficRoutes
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(2);

    public static ApiRoute Local(INodeControl daemon) => ServicesApi.Traffic.Answer(call => CollectAsync(call, daemon));

    /// <summary>Adds the route by which other nodes ask this one.</summary>
    public static void Map(IEndpointRouteBuilder app, Func<ApiServices> services, NodeContext local, DataPlane plane)
    {
        var route =
            NodeToNodeApi.Traffic.Answer(call => Read(local, plane, Resolve.Service(local.Follower.Current, call.Route("id"), null)));
        route.Map(app, services);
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

    private static async Task<List<NodeTraffic>> CollectAsync(ApiCall call, INodeControl daemon)
    {
        var local = daemon.RequireMember();
        var snapshot = local.Follower.Current;
        var service = Resolve.Service(snapshot, call.Route("ref"), call.Query("network"));
        var nodes = snapshot.DataNodes.Where(node => LocalNetworks.Builds(snapshot, node.Id, snapshot.Networks[service.NetworkId]));
        var answers = await AllNodes.AskAsync(daemon, nodes, NodeToNodeApi.Traffic.For(service.Id),
            () => Read(local, daemon.Services.Plane, service), Timeout, call.Aborted);
        return [.. answers.Select(one => new NodeTraffic(one.Node.Name, one.Answer?.Backends))];
    }
}
