using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Discovery;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Api;

/// <summary>
/// What a node shows others of the registry that it knows. The caller's certificate alone decides, because the two nodes' registries may
/// disagree about who is a member.
/// </summary>
internal static class DiscoveryRoutes
{
    /// <param name="manager">Null on a worker.</param>
    public static ApiRoute[] For(NodeContext local, ManagerPart? manager, ManagerDirectory directory) =>
    [
        NodeToNodeApi.ManagersView.Answer(call =>
        {
            if (call.Context.Connection is not { ClientCertificate: { } certificate, RemoteIpAddress: { } from })
                throw Refuse.Forbidden(call.By, "this request requires a cluster client certificate", "join the cluster first");
            var asker = CertificateSubject.Of(certificate);
            if (manager is { Store.IsEmbedded: true } && asker?.Role == NodeRole.Manager)
                directory.NoteCaller(from);
            return View(local, manager, asker?.NodeId ?? "");
        }),
        NodeToNodeApi.DivergedCopy.Answer(_ =>
            local.Follower.Divergence is null ? throw NotDiverged() : local.Follower.Committed.ToContract())
            .After(RequireManager),
        NodeToNodeApi.DivergedStore.Handle(async call =>
        {
            using var backup = new MemoryStream();
            (manager?.Store.DivergedData ?? throw NotDiverged()).Write(backup);
            call.Context.Response.ContentType = ContentTypes.JsonLines;
            await call.Context.Response.Body.WriteAsync(backup.GetBuffer().AsMemory(0, (int)backup.Length), call.Aborted);
        }).After(RequireManager),
    ];

    private static void RequireManager(ApiCall call)
    {
        if (call.Context.Connection.ClientCertificate is not { } certificate
            || CertificateSubject.Of(certificate)?.Role != NodeRole.Manager)
            throw Refuse.Forbidden(call.By, "this request requires a manager's certificate", "run 'overlaynet converge' on a manager");
    }

    private static RegistryException NotDiverged() =>
        Refuse.Conflict("not-diverged", "registry", null, "this node's cluster state has not diverged", "see 'overlaynet status'");

    private static ManagersView View(NodeContext local, ManagerPart? manager, string askerId)
    {
        var known = manager?.Registry?.Current ?? local.Follower.Committed;
        return new ManagersView
        {
            Node = local.Membership.NodeName,
            Position = manager?.Position ?? known.Position,
            Managers = AddressBook.Of(known).Managers,
            Serving = manager is { IsWorking: true, StoreProblem: null },
            RolledBack = manager?.Registry?.IsRolledBack == true,
            HasData = manager?.Store.HasData == true,
            Stalled = manager?.IsStalled == true,
            BackupAt = manager is { IsWorking: false } ? manager.Backups.Newest?.TakenAt : null,
            StoreToken = manager?.Store.Record?.Token,
            AskerAddress = manager?.Registry?.Replica.State.Recovery.Expects(askerId) == false
                ? known.Nodes.GetValueOrDefault(askerId)?.Address
                : null,
        };
    }
}
