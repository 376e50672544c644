using OverlayNet.Daemon.Managers;

namespace OverlayNet.Daemon.Api;

/// <summary>The API of a manager: the registry over HTTP, for the unix socket and for other nodes alike.</summary>
public static class ManagerApi
{
    /// <summary>Maps every route of <see cref="ManagerRoutes"/>.</summary>
    public static void Map(IEndpointRouteBuilder app, ManagerApiServices services) => Map(app, () => services);

    /// <param name="services">Asked at every request: a manager's registry comes up after its listener.</param>
    public static void Map(IEndpointRouteBuilder app, Func<ManagerApiServices> services)
    {
        foreach (var route in ManagerRoutes.All)
            route.Map(app, services);
    }
}
