using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using static OverlayNet.Contracts.OverlayNetJson;

namespace OverlayNet.Daemon.Api;

/// <summary>The routes by which a node manages its address reserve, and commits the endpoints that it created from it.</summary>
internal static class ReserveRoutes
{
    public static IReadOnlyList<ApiRoute> All { get; } =
    [
        new("POST", "/v1/nodes/{id}/reserve", Access.OwnNode, "Internal: release or reserve addresses for a node's stopped containers",
            async call =>
            {
                call.MayActFor(call.Route("id"));
                var request = await call.BodyAsync(Default.ReserveRequest, strict: false);
                await call.AnswerAsync(await call.Registry.Reserves.ChangeAsync(call.Route("id"), request, call.Aborted),
                    Default.ListReservation);
            }, Default.ReserveRequest, Default.ListReservation),
        new("POST", "/v1/nodes/{id}/endpoints", Access.OwnNode, "Internal: store an endpoint that a node created from its reserve",
            async call =>
            {
                call.MayActFor(call.Route("id"));
                var endpoint = await call.BodyAsync(Default.Endpoint, strict: false);
                if (endpoint.NodeId != call.Route("id"))
                    throw Refuse.Invalid("invalid-field", "nodeId", endpoint.NodeId, $"the URL names a different node, {call.Route("id")}",
                        "send the same node id in the URL and the body");
                await call.AnswerAsync(await call.Registry.Endpoints.CommitAsync(endpoint, call.By, call.Aborted), Default.Endpoint);
            }, Default.Endpoint, Default.Endpoint),
    ];
}
