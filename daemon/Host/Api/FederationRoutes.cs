using OverlayNet.Contracts;
using OverlayNet.Daemon.Federation;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using static OverlayNet.Contracts.FederationJson;

namespace OverlayNet.Daemon.Api;

/// <summary>A manager's routes about other data centres.</summary>
internal static class FederationRoutes
{
    private const string Post = "POST", Delete = "DELETE";

    public static IReadOnlyList<ApiRoute> All { get; } =
    [
        new(Post, "/v1/peering/tokens", Access.Manage, "Create a token that lets another cluster peer with this cluster",
            Inviting(async (call, invitations) => await call.AnswerAsync(
                await invitations.CreateTokenAsync(await call.BodyAsync(Default.PeerTokenRequest, strict: true), call.Aborted),
                Default.PeerToken)), Default.PeerTokenRequest, Default.PeerToken),
        new(Delete, "/v1/peering/tokens/{name}", Access.Manage, "Revoke an unused peer token", Inviting(async (call, invitations) =>
        {
            await invitations.RevokeTokenAsync(call.Route("name"), call.Aborted);
            call.Context.Response.StatusCode = StatusCodes.Status204NoContent;
        }), Success: StatusCodes.Status204NoContent),
        new(Post, "/v1/peering/peers", Access.Manage, "Peer with the cluster that issued a peer token",
            Inviting(async (call, invitations) => await call.AnswerAsync(
                await invitations.AddAsync(await call.BodyAsync(Default.PeerAddRequest, strict: true), call.By, call.Aborted),
                OverlayNetJson.Default.Peer)), Default.PeerAddRequest, OverlayNetJson.Default.Peer),
        new("GET", "/v1/peering/peers/{name}", Access.Read, "Show a peer cluster",
            call => call.AnswerAsync(PeeringRules.Named(call.Current, call.Route("name")), OverlayNetJson.Default.Peer),
            null, OverlayNetJson.Default.Peer),
        new("PATCH", "/v1/peering/peers/{name}", Access.Manage, "Change a peer cluster's addresses, access level or secret",
            Inviting(UpdatePeerAsync), Default.PeerUpdateRequest, OverlayNetJson.Default.Peer),
        new(Delete, "/v1/peering/peers/{name}", Access.Manage, "Remove a peer cluster", async call => await call.AnswerAsync(
            await call.Registry.Peers.RemoveAsync(call.Route("name"), call.By, call.Aborted), OverlayNetJson.Default.Peer),
            null, OverlayNetJson.Default.Peer),
        new(Post, PeerInvitations.AcceptPath, Access.Anyone, "Internal: redeem a peer token (called by the other cluster)",
            Inviting(async (call, invitations) => await call.AnswerAsync(
                await invitations.AcceptAsync(await call.BodyAsync(Default.PeerAcceptRequest, strict: false), call.From, call.Aborted),
                Default.PeerAcceptResponse)), Default.PeerAcceptRequest, Default.PeerAcceptResponse),
        new(Post, PeerFollower.ExchangePath, Access.Peer, "Internal: exchange exported services with a peer cluster",
            async call => await call.AnswerAsync(
                await (call.Manager.Federation ?? throw call.NotManager())
                    .AnswerAsync(call.Caller.Peer!, await call.BodyAsync(Default.PeerExchange, strict: false), call.Aborted),
                Default.PeerExchange), Default.PeerExchange, Default.PeerExchange, Quiet: true),
        new(Post, PeerTrust.Path, Access.Anyone, "Internal: prove this cluster's current CAs to a peer cluster",
            async call => await call.AnswerAsync(
                await (call.Manager.Federation ?? throw call.NotManager())
                    .AnswerAsync(await call.BodyAsync(Default.PeerTrustRequest, strict: false), call.From, call.Aborted),
                Default.PeerTrustResponse), Default.PeerTrustRequest, Default.PeerTrustResponse, Quiet: true),
        new(Post, "/v1/cluster/rename-dc", Access.Manage, "Rename a data centre of this cluster, and list its nodes",
            async call => await call.AnswerAsync(
                await call.Registry.DataCentres.RenameAsync(await call.BodyAsync(Default.DcRenameRequest, strict: true), call.By,
                    call.Aborted),
                OverlayNetJson.Default.ListNode), Default.DcRenameRequest, OverlayNetJson.Default.ListNode),
    ];

    /// <summary>Before a request that names what a peer exports: that may have been exported a moment ago.</summary>
    public static Task RefreshAsync(ApiCall call, string? import, string? failover) =>
        import + failover != "" && call.Manager.Federation is { } peers ? peers.RefreshAsync(call.Aborted) : Task.CompletedTask;

    private static async Task UpdatePeerAsync(ApiCall call, PeerInvitations invitations)
    {
        var request = await call.BodyAsync(Default.PeerUpdateRequest, strict: true);
        if (request.Token is not null && Precondition.For<Peer>() is not null)
            throw ConditionalRequest.Unsupported("a token changes the other cluster before this one", "send the token without If-Match");
        await call.AnswerAsync(await invitations.UpdateAsync(call.Route("name"), request, call.By, call.Aborted),
            OverlayNetJson.Default.Peer);
    }

    private static Func<ApiCall, Task> Inviting(Func<ApiCall, PeerInvitations, Task> handle) => async call =>
    {
        try
        {
            await handle(call, new PeerInvitations(call.Registry, call.Secrets, call.Services.Time));
        }
        catch (RegistryStoreException e)
        {
            throw Refuse.Unavailable(e);
        }
    };
}
