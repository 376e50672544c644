using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Federation;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.Daemon.Api;

/// <summary>A manager's routes about other data centres.</summary>
internal static class FederationRoutes
{
    public static IReadOnlyList<ApiRoute> All { get; } =
    [
        PeeringApi.CreateToken.Answer((call, request) => Invitations(call).CreateTokenAsync(request, call.Aborted)).UsingStore(),
        PeeringApi.RevokeToken.Accept((call, _) => Invitations(call).RevokeTokenAsync(call.Route("name"), call.Aborted)).UsingStore(),
        PeeringApi.Add.Answer((call, request) => Invitations(call).AddAsync(request, call.By, call.Aborted)).UsingStore(),
        PeeringApi.Show.Answer(call => PeeringRules.Named(call.Current, call.Route("name"))),
        PeeringApi.Update.Answer((call, request) => request.Token is not null && Precondition.For<Peer>() is not null
            ? throw ConditionalRequest.Unsupported("a token changes the other cluster before this one", "send the token without If-Match")
            : Invitations(call).UpdateAsync(call.Route("name"), request, call.By, call.Aborted)).UsingStore(),
        PeeringApi.Remove.Answer(call => call.Registry.Peers.RemoveAsync(call.Route("name"), call.By, call.Aborted)),
        PeeringApi.Accept.Answer((call, request) => Invitations(call).AcceptAsync(request, call.From, call.Aborted)).UsingStore(),
        PeeringApi.Exchange.Answer((call, request) => Federation(call).AnswerAsync(call.Caller.Peer!, request, call.Aborted)),
        PeeringApi.Trust.Answer((call, request) => Federation(call).AnswerAsync(request, call.From, call.Aborted)),
        ClusterApi.RenameDc.Answer((call, request) => call.Registry.DataCentres.RenameAsync(request, call.By, call.Aborted)),
    ];

    /// <summary>Before a request that names what a peer exports: that may have been exported a moment ago.</summary>
    public static Task RefreshAsync(ApiCall call, string? import, string? failover) =>
        import + failover != "" && call.Manager.Federation is { } peers ? peers.RefreshAsync(call.Aborted) : Task.CompletedTask;

    private static PeerFollower Federation(ApiCall call) => call.Manager.Federation ?? throw call.NotManager();

    private static PeerInvitations Invitations(ApiCall call) => new(call.Registry, call.Secrets, call.Services.Time);

    /// <summary>Invitations use the store directly, not through the registry's transactions.</summary>
    private static ApiRoute UsingStore(this ApiRoute route) => new(route, async call =>
    {
        try
        {
            await route.Handle(call);
        }
        catch (RegistryStoreException e)
        {
            throw Refuse.Unavailable(e);
        }
    });
}
