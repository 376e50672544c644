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
/// What every node answers to a <see cref="NodeProbe"/>. A valid certificate is enough: the two nodes' registries may disagree about
/// who is a member.
/// </summary>
internal static class ManagersViewRoute
{
    /// <param name="manager">Null on a worker.</param>
    public static ApiRoute For(NodeContext local, ManagerPart? manager, ManagerDirectory directory) =>
        NodeToNodeApi.ManagersView.Answer(call =>
        {
            if (call.Context.Connection is not { ClientCertificate: { } certificate, RemoteIpAddress: { } from })
                throw Refuse.Forbidden(call.By, "this request requires a cluster client certificate", "join the cluster first");
            var asker = CertificateSubject.Of(certificate);
            if (manager is { Store.IsEmbedded: true } && asker?.Role == NodeRole.Manager)
                directory.NoteCaller(from);
            return View(local, manager, asker?.NodeId ?? "");
        });

    private static ManagersView View(NodeContext local, ManagerPart? manager, string askerId)
    {
        var known = manager?.Registry?.Current ?? local.Follower.Committed;
        return new ManagersView
        {
            Node = local.Membership.NodeName,
            Position = known.Position,
            Managers = AddressBook.Of(known).Managers,
            Serving = manager is { IsWorking: true, StoreProblem: null },
            HasData = manager?.Store.HasData == true,
            BackupAt = manager is { IsWorking: false } ? manager.Backups.Newest?.TakenAt : null,
            StoreToken = manager?.Store.Record?.Token,
            AskerAddress = manager?.Registry?.Replica.State.Recovery.Expects(askerId) == false
                ? known.Nodes.GetValueOrDefault(askerId)?.Address
                : null,
        };
    }
}
