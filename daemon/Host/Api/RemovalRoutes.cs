using OverlayNet.Contracts;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using static OverlayNet.Contracts.OverlayNetJson;

namespace OverlayNet.Daemon.Api;

/// <summary>
/// What would speak against a removal, without removing anything: a command on several objects asks for each before it touches the
/// first.
/// </summary>
internal static class RemovalRoutes
{
    private static readonly QueryParameter Network = new("network", "network name or id; required if the name exists on several networks"),
        Force = new("force", "true: check whether removal with force=true would succeed", IsFlag: true);

    public static IReadOnlyList<ApiRoute> All { get; } =
    [
        new("GET", "/v1/networks/{ref}/removal", Access.Manage, "Check whether a network can be removed, without removing it",
            call => call.AnswerAsync(call.Registry.Networks.CheckRemoval(call.Route("ref")), Default.Network), null, Default.Network),
        new("GET", "/v1/services/{ref}/removal", Access.Manage, "Check whether a service can be removed, without removing it",
            call => call.AnswerAsync(call.Registry.Services.CheckRemoval(call.Route("ref"), call.Query("network"), call.Flag("force")),
                Default.Service), null, Default.Service, Query: [Network, Force]),
        new("GET", "/v1/nodes/{ref}/removal", Access.Manage, "Check whether a node can be removed, without removing it",
            call => call.AnswerAsync(call.Registry.Nodes.CheckRemoval(call.Route("ref"), call.Flag("force")), Default.Node), null,
                Default.Node,
            Query: [Force]),
        new("GET", "/v1/vips/{ref}/removal", Access.Manage, "Check whether a floating VIP can be removed, without removing it",
            call => call.AnswerAsync(Resolve.Vip(call.Registry.Current, call.Route("ref")), Default.FloatingVip), null,
            Default.FloatingVip),
        new("GET", "/v1/endpoints/{ref}/removal", Access.OwnNode,
            "Check whether an endpoint can be changed or removed, without changing it", call =>
            {
                var endpoint = Resolve.Server(call.Registry.Current, call.Route("ref"), call.Query("network"));
                call.MayActFor(endpoint.NodeId);
                return call.AnswerAsync(endpoint, Default.Endpoint);
            }, null, Default.Endpoint, Query: [Network]),
    ];
}
