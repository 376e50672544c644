using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Api;

/// <summary>
/// What would speak against a removal, without removing anything: a command on several objects asks for each before it touches the
/// first.
/// </summary>
internal static class RemovalRoutes
{
    public static IReadOnlyList<ApiRoute> All { get; } =
    [
        NetworksApi.CheckRemoval.Answer(call => call.Registry.Networks.CheckRemoval(call.Route("ref"))),
        ServicesApi.CheckRemoval.Answer(call =>
            call.Registry.Services.CheckRemoval(call.Route("ref"), call.Query("network"), call.Flag("force"))),
        NodesApi.CheckRemoval.Answer(call => call.Registry.Nodes.CheckRemoval(call.Route("ref"), call.Flag("force"))),
        VipsApi.CheckRemoval.Answer(call => Resolve.Vip(call.Registry.Current, call.Route("ref"))),
        EndpointsApi.CheckRemoval.Answer(call =>
        {
            var endpoint = Resolve.Server(call.Registry.Current, call.Route("ref"), call.Query("network"));
            call.MayActFor(endpoint.NodeId);
            return endpoint;
        }),
    ];
}
