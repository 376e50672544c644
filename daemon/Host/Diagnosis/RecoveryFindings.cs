using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Discovery;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>
/// What keeps this node from converging with the cluster, for <c>status</c> and <c>doctor</c> alike. A remedy that ends with
/// "run: overlaynet ..." names a command for this node.
/// </summary>
/// <param name="manager">Null on a worker.</param>
/// <param name="signingFailure">Why this manager could not sign its own certificate; null: it has not failed to.</param>
internal sealed class RecoveryFindings(
    NodeContext local, Heartbeat heartbeat, OwnSession? session, NodeIdentity identity, ManagerDirectory directory,
    ManagerPart? manager, Exception? signingFailure)
{
    private static readonly TimeSpan MaxSilence = TimeSpan.FromSeconds(10);

    private Snapshot Known => manager?.Registry?.Current ?? local.Follower.Committed;

    private bool HasOtherManager => directory.Recent.All.Any(node => node.OtherAuthoritySince is not null);

    private string Name => identity.Membership.NodeName;

    public IEnumerable<Finding> All()
    {
        var lockout = Lockout();
        // Joining again comes first, and usually repairs the store as well.
        var joinsAgain = (lockout is not null && (HasOtherManager || manager?.Store.HasData == true))
            || heartbeat.IsNodeRemoved || session is { IsCopy: true };
        return [.. new[] { lockout ?? Expiry(), manager is null ? null : Departing() ?? Store(manager, joinsAgain), Report(), Diverged() }
            .OfType<Finding>(), .. manager is null || joinsAgain ? [] : OfCluster(manager), .. Conflicts().Distinct()];
    }

    public IEnumerable<PartStatus> Parts(long revision) => All().Select(finding => new PartStatus
    {
        Name = finding.Check.Split('.')[0],
        Revision = revision,
        Ok = finding.Severity != Severity.Error,
        Detail = finding.Severity == Severity.Error ? "" : $"{finding.Message}; {finding.Remedy}",
        LastError = finding.Severity == Severity.Error ? $"{finding.Message}; {finding.Remedy}" : null,
    });

    /// <summary>The managers cannot use this node's certificate.</summary>
    private Finding? Lockout()
    {
        var (role, end) = (identity.Membership.Role, identity.Certificate.NotAfter.ToUniversalTime());
        var other = directory.Recent.All.Where(node => node.OtherAuthoritySince is not null)
            .MaxBy(node => (HasNewerData(node), node.OtherAuthoritySince));
        if (end < local.Time.GetUtcNow())
            return DoctorChecks.CertificateExpired.Found(Name, $"this node's certificate expired at {end:u}", null,
                Renewal(other?.Address));
        var isOutdated = manager is { IsWorking: true }
            ? other?.OtherAuthoritySince > identity.Authorities[0].NotBefore || HasNewerData(other)
            : local.Follower.Stale || heartbeat.Trouble is not null;
        return other is null || !isOutdated ? null : DoctorChecks.CertificateAuthority.Found(Name,
            $"the manager at {other.Address.Authority} has another CA than this node, after a restore or rollback across a CA rotation",
            null, Rejoin.Remedy(role, other.Address.Authority));
    }

    /// <summary>This manager was rolled back, and waits for that node's store.</summary>
    private bool HasNewerData(ProbedNode? other) => manager?.Registry is { } registry
        && Known.Nodes.GetValueOrDefault(other?.ShownId ?? "") is { } node && manager.Rollback.WaitsFor(registry).Contains(node.Name);

    /// <param name="working">Another manager that works; null: none was found.</param>
    private string Renewal(Uri? working) => (manager, signingFailure) switch
    {
        (null, _) => Rejoin.Remedy(identity.Membership.Role, working?.Authority),
        (_, null) => "this manager renews it by itself, as soon as it can read the CA key from its store",
        (_, IOException) => $"this manager renews it by itself, as soon as it can write to its disk ({signingFailure.Reason()})",
        (_, RegistryException { Status: StatusCodes.Status410Gone }) =>
            "this node was removed from the cluster; use 'overlaynet leave --force', then join it as a new node",
        (_, RegistryException { Status: StatusCodes.Status403Forbidden }) => "this node was demoted, so it cannot renew it by itself; " +
            Rejoin.Remedy(NodeRole.Worker, working?.Authority),
        _ => $"this manager cannot read the CA key from its store to renew it ({signingFailure.Reason()}); " +
            (working is null ? "repair the store, or start the other managers" : Rejoin.Remedy(NodeRole.Manager, working.Authority)),
    };

    /// <summary>Renewal begins when a third of the validity is left, so it has been failing for some time.</summary>
    private Finding? Expiry() =>
        identity.Certificate.NotAfter - local.Time.GetUtcNow() > CertificateAuthority.LifeOf(identity.Certificate) / 10 ? null
            : DoctorChecks.CertificateExpiring.Found(Name,
                $"this node's certificate expires at {identity.Certificate.NotAfter.ToUniversalTime():u} and has not been renewed",
                null, "restore the connection to a majority of the managers; the node then renews it by itself");

    private Finding? Report() => local.Follower.ReportRejection is not { } reason ? null : DoctorChecks.RecoveryWaiting.Found(Name,
        $"this node gets no updates, because the managers reject the report of its containers: {reason}",
        null, "upgrade the managers to this node's release; if they run it, stop the containers with the largest labels on this node");

    /// <summary>A manager that lists the divergence has more to say about it.</summary>
    private Finding? Diverged() => local.Follower.Divergence is not { } refusal || manager?.Registry?.HasDiverged() == true ? null
        : DoctorChecks.RecoveryDiverged.Found(Name, refusal.Message, null, refusal.Remedy ?? "");

    private Finding? Departing() =>
        Known.Nodes.IsEmpty || Known.Nodes.GetValueOrDefault(identity.Membership.NodeId)?.Role == NodeRole.Manager
        || manager is not { Store.HasFiles: true, StoreProblem: null } ? null
            : DoctorChecks.StoreDeparting.Found(Name,
                "this node is no longer a manager, and keeps its store until the other managers have a quorum without it",
                null, "keep this host running; if this persists, see 'overlaynet node ls --managers' for the manager that is missing");

    private Finding? Store(ManagerPart own, bool joinsAgain)
    {
        if (own.StoreProblem is not { } problem)
            return own.Compaction.Finding;
        var state = local.Events.StateDirectory;
        var disk = StateDisk.Problem(state);
        return DoctorChecks.StoreUnavailable.Found(Name, $"this manager has no working store: {disk ?? problem}",
            null, disk is not null ? StateDisk.Remedy(state)
            : own.Store.DivergedData is not null ? "run the command of your choice on that manager"
            : joinsAgain ? "repair this node's certificate or membership first"
            : !own.Store.IsExternal && !own.Store.Process.HasAddress ? WithoutAddress(own)
            : own.Store.IsExternal ? "check that etcd and the settings store and etcd.*; if it lost data, restore it from its snapshot, " +
                $"or use 'overlaynet restore' with a file from {state}/backups on a host without the store setting"
            : own.Others.Serve ? "the other managers work, and lost or outdated data is rebuilt from them automatically; after two " +
                $"minutes, check {state}/etcd.log and that the etcd ports are open between the managers; if they are, " +
                "'overlaynet status' on another manager names the repair"
            : !own.IsStuck && (own.Store.Record is not null || Known.Managers.Count() != 1 || own.Store.Trouble.Length == 0)
                ? "start any manager that is off; if the managers do not recover within a minute, this line names the repair"
            : WithoutMajority(own));
    }

    private string WithoutAddress(ManagerPart own)
    {
        const string first = "etcd listens on this node's address, so repair that first";
        var others = string.Join(' ', Known.Managers.Select(node => node.Name).Except([Name]));
        return own.Others.Serve || !own.IsStuck || own.Store.Record is null ? first
            : $"{first}; to continue at a new address" + (others.Length == 0 ? "" : " if the other managers are lost for good") +
                $", run: overlaynet recover{(others.Length == 0 ? "" : $" --destroyed {others}")}";
    }

    private string WithoutMajority(ManagerPart own)
    {
        if (directory.Recent.All.FirstOrDefault(node => node.IsRenewedManager) is { } renewed)
            return own.Store.HasData ? "wait until this manager has renewed its certificate"
                : $"this manager has no data; 'overlaynet status' on the one at {renewed.Address.Authority} names the repair";
        List<string> Shown(Func<ProbedNode, bool> matches) =>
        [
            .. Known.Managers.Where(node => directory.Recent.All.Any(one => one.ShownId == node.Id && matches(one)))
                .Select(node => node.Name),
        ];
        if (NewerManager.WithNewerAuthority(directory.Recent.All, Known) is { } rotated)
            return $"manager {rotated.Name} has a newer CA, and 'overlaynet status' there names the repair";
        var expired = Shown(one => one.HasExpired && one.UntrustedId is not null);
        var views = ProbedNode.ViewsOf(directory.Recent.All).ToList();
        var position = own.Position;
        var best = views.Where(view => view.HasData).Select(view => (view.Position.Incarnation, view.Position.Revision, view.Node))
            .Concat(own.Store.HasData ? [(position.Incarnation, position.Revision, Name)] : []).DefaultIfEmpty().Max().Item3;
        var backup = own.Backups.Newest;
        var chosen = best ?? views.Where(view => view.BackupAt is not null).Select(view => (view.BackupAt, view.Node))
            .Append((backup?.TakenAt, Name)).Max().Item2;
        if (chosen != Name)
            return $"manager {chosen} has the newest data, and 'overlaynet status' there names the repair";
        string[] running = [Name, .. Shown(_ => true), .. views.Select(view => view.Node)];
        var missing = string.Join(' ', Known.Managers.Select(node => node.Name).Except(running));
        var command = best is null ? $"restore --force --keep-newer {backup?.File.FullName ?? "BACKUP"}"
            : missing.Length > 0 ? $"recover --destroyed {missing}" : "recover";
        var withData = views.Count(view => view.HasData) + (own.Store.HasData ? 1 : 0);
        return (missing.Length > 0 ? RecoveryAdvice.CheckFirst(missing)
            : withData * 2 > Known.Managers.Count() ? "the managers run and have their data, so a firewall may block etcd's ports " +
                "between them, which 'overlaynet doctor' tests; only if those are open"
            : "too few managers have usable data") +
            (best is null && backup is not null ? $", and unless you have a backup from after {backup.TakenAt:u}" : "") +
            (expired.Count > 0 ? $", and if 'overlaynet status' on {string.Join(", ", expired)} (expired) says it has no data" : "") +
            $", run: overlaynet {command}";
    }

    private IEnumerable<Finding> OfCluster(ManagerPart own)
    {
        if (own.Backups.Failure is { } failure)
            yield return DoctorChecks.BackupFailed.Found(Name, failure, null, "fix the cause; the manager tries again every minute");
        if (own.Registry is not { } registry || !own.IsWorking)
            yield break;
        if (own.Rollback.WaitsFor(registry) is [_, ..] newer)
            yield return RolledBack(newer);
        foreach (var probed in directory.Probed)
        {
            if (Known.Nodes.GetValueOrDefault(probed.UntrustedId ?? "") is not { Name: var name, Role: var role })
                continue;
            yield return probed.HasExpired
                ? DoctorChecks.CertificateExpired.Found(name, $"the certificate of node {name} has expired", null,
                    "see 'overlaynet status' there")
                    .WarningIf(role != NodeRole.Manager)
                : DoctorChecks.CertificateAuthority.Found(name,
                    $"node {name} has another CA; it or this manager went back to before a CA rotation",
                    null, "if this manager did, start no containers and restore a backup from after the rotation; " +
                    $"without one, or if the node did, see 'overlaynet status' on {name}");
        }
        // Nodes can neither report nor join until the operator has chosen.
        if (own.Copies.Histories(registry).Select(one => DivergenceFindings.Of(one, Known.Managers)).ToList() is [_, ..] choices)
        {
            foreach (var choice in choices)
                yield return choice;
            yield break;
        }
        if (registry.Nodes.WaitingFor is [_, ..] waiting)
            yield return Waiting(registry, waiting);
        foreach (var node in Known.Nodes.Values.Where(node => node.Unadmitted))
            yield return DoctorChecks.RecoveryUnadmitted.Found(node.Name,
                $"node {node.Name} lost its membership in a restore or rollback; its containers keep their traffic, but it gets no updates",
                null, "readmit it with the 'overlaynet join' command that 'overlaynet status' prints there; if it will not return, " +
                    $"run: overlaynet node rm --force {node.Name}");
        foreach (var finding in Known.Networks.Values.Where(network => network.Encrypted).SelectMany(WithoutWireGuard))
            yield return finding;
        foreach (var clash in NodeAddressClashes.Of(Known))
            yield return DoctorChecks.RecoveryConflict.Found(clash.Object, clash.Message, null, clash.Remedy).AsWarning();
        foreach (var node in Known.Managers.Where(node => node.Store == ManagerStores.Closed && node.Name != Name))
            yield return DoctorChecks.StoreManager.Found(node.Name, $"manager {node.Name} has no working store, so it does not vote",
                null, "see 'overlaynet status' there" + (IsStalled(node)
                    ? "; if that names no repair and its etcd ports are open, replace its store: demote it, and promote it again; " +
                        $"changes that only it has are lost, revocations included; first run: overlaynet node demote {node.Name}"
                    : ""));
    }

    private bool IsStalled(Node node) => ProbedNode.ViewsOf(directory.Recent.All).Any(view => view.Node == node.Name && view.Stalled);

    private Finding RolledBack(IReadOnlyList<string> newer)
    {
        var names = string.Join(' ', newer);
        return DoctorChecks.RecoveryRolledBack.Found(Name, "this manager's cluster state is older than that of other nodes",
            null, ProbedNode.ViewsOf(directory.Recent.All).FirstOrDefault(view => view.HasData && newer.Contains(view.Node)) is { } running
                ? $"manager {running.Node} has newer data; if this persists, 'overlaynet status' there names the repair"
                : $"{RecoveryAdvice.CheckFirst(names)}, run: overlaynet recover --destroyed {names}");
    }

    /// <summary>A restore can encrypt a network again, and a node can lose WireGuard in a kernel upgrade.</summary>
    private IEnumerable<Finding> WithoutWireGuard(Network network) =>
        from node in Known.DataNodes
        where node.Features.Count > 0 && NodeTunnel.Of(node) is null && Known.NodeEndpoint(node.Id, network.Id) is not null
        select DoctorChecks.TunnelMissing.Found(network.Name,
            $"network {network.Name} is encrypted, and node {node.Name} has no WireGuard, so its containers are disconnected from it",
            null, $"on {node.Name}, {EncryptionRules.WireGuardRemedy}, then restart its daemon; or, if the network's traffic may be " +
                $"unencrypted, run: overlaynet network update --encrypted=false {network.Name}");

    private Finding Waiting(ClusterRegistry registry, IReadOnlyList<string> waiting)
    {
        var silent = Known.Nodes.Values
            .Where(node => waiting.Contains(node.Name) && node.Name != Name && registry.Heartbeats.Silence(node.Id) > MaxSilence)
            .OrderBy(node => node.Name, StringComparer.Ordinal)
            .ToLookup(node => directory.Probed.Any(one => one.View?.Node == node.Name || one.UntrustedId == node.Id), node => node.Name);
        var (running, off) = (string.Join(", ", silent[true]), string.Join(' ', silent[false]));
        // A registry in SQLite has one manager, so it was restored in the place of the others.
        var replaced = string.Join(", ", silent[false].Intersect(Known.Managers.Select(node => node.Name))
            .Where(_ => manager!.Store.IsEmbedded));
        return DoctorChecks.RecoveryWaiting.Found(string.Join(", ", waiting),
            $"no addresses are allocated until these nodes have reported their containers: {string.Join(", ", waiting)}",
            null, (running.Length == 0 ? "" : $"for those that are running ({running}), use 'overlaynet join --token TOKEN " +
                $"{HostPort.Format(identity.Membership.Address, identity.Membership.ApiPort)}' there, without 'leave'; ")
            + (replaced.Length == 0 ? "start any that are off" : $"keep the replaced managers ({replaced}) off; start other nodes")
            + " and see 'overlaynet status' there"
            + (off.Length > 0 ? $"; if they will not return, run: overlaynet node rm --force {off}" : ""));
    }

    /// <summary>A worker lists its own, and a manager those of all nodes.</summary>
    private IEnumerable<Finding> Conflicts() =>
        from node in Known.Nodes.Values
        where manager is not null || node.Name == Name
        from conflict in node.Conflicts ?? []
        where (node.Name == Name && conflict.Netns is not null) || conflict.IsRecent(local.Time.GetUtcNow().ToUnixTimeMilliseconds())
        where !IsResolved(node, conflict)
        select conflict.Netns is null
            ? DoctorChecks.RecoveryConflict.Found(conflict.Object, conflict.Message, null, conflict.Remedy).AsWarning()
            : node.Name == Name ? DoctorChecks.RecoveryConflict.Found(conflict.Object, conflict.Message, null, conflict.Remedy)
            : DoctorChecks.RecoveryConflict.Found(conflict.Object, conflict.Message, null, $"see 'overlaynet status' on {node.Name}")
                .AsWarning();

    private bool IsResolved(Node node, RestoreConflict conflict) => conflict.Netns is not { } netns
        ? conflict.NetworkId is { } network && !Known.Networks.ContainsKey(network)
        : (node.Name == Name && !File.Exists(netns)) || ConflictUpkeep.IsReattached(Known, node, conflict);
}
