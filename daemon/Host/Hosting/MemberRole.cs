using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.Sync;

namespace OverlayNet.Daemon.Hosting;

/// <summary>
/// Makes this node what the registry says it is. Promoted, it gets a manager's certificate and a place in the store; demoted or removed,
/// it gives both up.
/// </summary>
internal sealed partial class MemberRole(string state, IdentityHolder identity, NodeContext local, RegistryClient registry,
    Heartbeat heartbeat, ILogger logger)
{
    private volatile bool _isLeaving;

    /// <summary>Held by whatever replaces the identity.</summary>
    public SemaphoreSlim Gate { get; } = new(1, 1);

    /// <summary>Null on a worker.</summary>
    public ManagerPart? Manager { get; set; }

    /// <summary>The node follows a manager that has a majority.</summary>
    public bool IsConnected => heartbeat.Trouble is null && local.Follower is { Stale: false, IsFollowing: true };

    /// <summary>The CAs that all of this node trusts: its etcd has them from its start.</summary>
    public NodeTrust Trust => new(
        Manager?.Store is { Record: not null, Process: { IsRunning: true } etcd } ? etcd.Trust : identity.Current.TrustHash,
        identity.Current.Issuer);

    /// <summary>As <see cref="Node.Store"/>.</summary>
    public string? StoreState => Manager is not { } manager ? null
        : manager.StoreProblem is not null ? ManagerStores.Closed
        : manager.Store.IsExternal ? ManagerStores.External
        : null;

    private Membership Self => identity.Current.Membership;

    /// <summary>Its certificate still opens the other managers' etcd, from which it would keep reading every change.</summary>
    private bool IsRemovedManager => Manager is { } manager && heartbeat.Rejection is { Code: not ErrorCodes.NodeUnadmitted }
        && (manager.StoreProblem is not null || manager.Registry?.Current.Nodes.ContainsKey(Self.NodeId) == false);

    /// <returns>The new role, whose listener and manager the caller starts; null: no change.</returns>
    public async Task<NodeRole?> FollowAsync(CancellationToken stop)
    {
        // A change of the role has failed halfway, and may not be wanted any more.
        if (Self.Role == NodeRole.Manager && Manager is null && !_isLeaving)
            return NodeRole.Manager;
        if (IsRemovedManager)
            return await ChangeAsync(() => EndRemovedManagerAsync(stop), stop);
        // What an earlier run had on disk may be from before the last change of the role.
        if (local.Follower is { SinceContact: not null, Stale: false } && !heartbeat.IsNodeRemoved
            && local.Follower.Current.Nodes.TryGetValue(Self.NodeId, out var self) && self.Role != Self.Role)
            return await ChangeAsync(() => TakeRoleAsync(self.Role, stop), stop);
        return null;
    }

    /// <summary>Gives up this node's store for <c>leave</c>.</summary>
    /// <param name="force">Also if the other managers still need it, with a backup.</param>
    /// <returns>False: they still need it, and nothing has changed.</returns>
    public async Task<bool> TryLeaveStoreAsync(bool force, CancellationToken cancel)
    {
        _isLeaving = true;
        await Gate.WaitAsync(cancel);
        try
        {
            return await TryRemoveManagerAsync("leave", force, cancel);
        }
        finally
        {
            Gate.Release();
        }
    }

    private async Task<NodeRole?> ChangeAsync(Func<Task<NodeIdentity?>> change, CancellationToken stop)
    {
        await Gate.WaitAsync(stop);
        try
        {
            if (await change() is not { } changed)
                return null;
            identity.Replace(changed);
            return (local.Membership = changed.Membership).Role;
        }
        finally
        {
            Gate.Release();
        }
    }

    private async Task<NodeIdentity?> TakeRoleAsync(NodeRole role, CancellationToken stop)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var answer = await registry.CertificateAsync(Self.NodeId, NodeKeys.CreateRequest(key, Self.NodeName), stop);
        if (answer.Role != role || (role == NodeRole.Worker && !await TryRemoveManagerAsync("demotion", force: false, stop)))
            return null;
        var changed = NodeIdentity.Replace(state, Self with { Role = role }, answer.Certificate, key);
        Log.Role(logger, role);
        local.Events.Append("node", role == NodeRole.Manager ? "promote" : "demote", Self.NodeName,
            "the node's daemon has switched to its new role (manager or worker)");
        return changed;
    }

    private async Task<NodeIdentity?> EndRemovedManagerAsync(CancellationToken stop)
    {
        if (!await TryRemoveManagerAsync("removal", force: false, stop))
            return null;
        var certificate = identity.Current.Certificate;
        using var key = certificate.GetECDsaPrivateKey()!;
        return NodeIdentity.Replace(state, Self with { Role = NodeRole.Worker }, certificate.ExportCertificatePem(), key);
    }

    /// <summary>The caller holds the gate.</summary>
    /// <param name="occasion">Names the backup, if one is needed.</param>
    /// <returns>False: the other managers still need this node's store.</returns>
    private async Task<bool> TryRemoveManagerAsync(string occasion, bool force, CancellationToken cancel)
    {
        if (Manager is not { } manager)
            return true;
        // A copy of a manager's host has the name of the original's etcd member, and must not remove that.
        var disposal = registry.Session is { IsCopy: true } ? StoreDisposal.BackUpAndDelete : await manager.DecideDisposalAsync(cancel);
        if (disposal == StoreDisposal.Keep && !force)
            return false;
        Manager = null;
        await manager.RemoveAsync(disposal == StoreDisposal.Delete ? null : occasion);
        return true;
    }

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Information, "this node is now a {Role}")]
        public static partial void Role(ILogger logger, NodeRole role);
    }
}
