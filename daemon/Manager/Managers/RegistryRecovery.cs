using OverlayNet.Contracts;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Discovery;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Managers;

/// <summary>The operator's commands that save or replace the registry: <c>backup</c>, <c>restore</c> and <c>recover</c>.</summary>
internal sealed class RegistryRecovery(ManagerPart manager, DaemonOptions options, IdentityHolder identity, IManagersNode node,
    ManagerDirectory directory, ManagerHost host)
{
    private static readonly TimeSpan LookForRegistry = TimeSpan.FromMilliseconds(50), RenewalTimeout = TimeSpan.FromSeconds(30);

    private volatile BackupFile? _restoring;
    private bool _isBeingReplaced;

    /// <inheritdoc cref="IServedRegistry.IsBeingReplaced"/>
    public bool IsBeingReplaced => Volatile.Read(ref _isBeingReplaced);

    private ManagerStore Store => manager.Store;

    private Snapshot Snapshot => manager.Known;

    private Membership Self => identity.Current.Membership;

    private string NodeId => Self.NodeId;

    /// <summary>Writes a backup and tries it out.</summary>
    /// <param name="path">Null: among this manager's own.</param>
    /// <exception cref="RegistryException">Nothing can be read, or the file cannot be written.</exception>
    public async Task<StepsReport> BackupAsync(string? path, CancellationToken cancel)
    {
        var backup = await ExportAsync(cancel);
        try
        {
            path ??= BackupSchedule.NewPath(options.State, BackupSchedule.Kind, backup.Header);
            FileOps.CreateDirectory(Path.GetDirectoryName(path)!, FileOps.PrivateDirectory);
            backup.Save(path);
            var tried = BackupFile.Load(path).Try();
            manager.Events.Append("registry", "backup", path,
                $"wrote a backup of {backup.Content.Count} keys (cluster state generation {backup.Header.Incarnation})",
                backup.Header.Revision);
            return new StepsReport
            {
                Incarnation = backup.Header.Incarnation,
                Revision = backup.Header.Revision,
                Steps =
                [
                    $"read {backup.Content.Count} keys at revision {backup.Header.Revision} of cluster state generation " +
                        $"{backup.Header.Incarnation}, " +
                        $"{(backup.Header.Confirmed ? "confirmed by a majority" : "possibly stale: the managers have no majority")}",
                    $"wrote {path} ({new FileInfo(path).Length} bytes, mode 0600 because it contains the cluster's CA key)",
                    $"verified the backup with a test restore: {tried.Nodes.Count} nodes, {tried.Networks.Count} networks, " +
                        $"{tried.Services.Count} services, {tried.Endpoints.Count} endpoints",
                    .. ObjectSize.Problem(backup.Content) is { } problem
                        ? [$"this backup can be restored only on a single manager (SQLite), not into etcd: {problem}"]
                        : (string[])[],
                ],
            };
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or InvalidDataException)
        {
            throw Refuse.Unavailable($"the backup failed: {e.Reason()}",
                "give --output the path of a file, on a writable file system with free space");
        }
    }

    /// <summary>From one surviving manager to a working cluster of one, which others can join again.</summary>
    /// <exception cref="RegistryException">A majority lives, or it is not said that the others are destroyed.</exception>
    public async Task<StepsReport> RecoverAsync(RecoverRequest request, CancellationToken cancel)
    {
        ExternalStore.RefuseRestore(options);
        if (manager is { IsWorking: true, Registry: { } outdated } && manager.Rollback.WaitsFor(outdated) is [_, ..] missing)
            return await RunAloneAsync(isDryRun: false, () => RecoverRolledBackAsync(outdated, missing, request, cancel));
        if (Store.Record is null)
            throw Refuse.Conflict("embedded", "registry", null,
                "this cluster has a single manager (SQLite), so there is no majority to recover",
                "if the cluster database is damaged, run 'overlaynet restore FILE'");
        var others = Snapshot.Managers.Where(n => n.Id != NodeId).ToList();
        foreach (var unknown in request.Destroyed.Where(name => others.All(n => n.Name != name)))
            throw Refuse.Invalid("unknown-manager", "destroyed", unknown, "there is no other manager with this name",
                $"choose from the other managers: {string.Join(", ", others.Select(n => n.Name))}");
        await RefuseWhileAMajorityLivesAsync(request, others, cancel);
        return await RunAloneAsync(isDryRun: false, () => RecoverOwnStoreAsync(request, others, cancel));
    }

    private async Task<StepsReport> RecoverOwnStoreAsync(RecoverRequest request, List<Node> others, CancellationToken cancel)
    {
        var steps = new StepLog(manager.Events, "recover", Self.NodeName);
        steps.Add($"the {others.Count + 1} managers have no majority; recovering from this manager" +
            (request.Destroyed.Count > 0 ? $"; declared destroyed: {string.Join(", ", request.Destroyed)}" : ""));

        var backup = await ExportAsync(cancel);
        // The read has shown this store's position, and has taken long enough for an election.
        await RefuseBesideBetterManagerAsync(cancel);
        steps.Add($"read {backup.Content.Count} keys at revision {backup.Header.Revision}, cluster state generation " +
            $"{backup.Header.Incarnation}, from the local etcd member");
        var kept = Keep("recover", backup);
        steps.Add($"saved a backup of the current cluster state to {kept}");
        var lost = others.Where(n => request.Destroyed.Contains(n.Name)).Select(n => n.Id).ToHashSet();
        var state = backup.ToState();
        var recovery = RecoveryRecord.Of(state.Snapshot, state.Snapshot.Position, backup.Header.History);
        recovery = recovery with { Waiting = [.. recovery.Waiting.Except(lost)], Destroyed = [.. recovery.Waiting.Intersect(lost)] };
        var next = NextAfter(backup.Header.Incarnation, Snapshot.Incarnation);
        var notice = new Draft(state, host.Time.GetUtcNow().ToUnixTimeMilliseconds(), TimeSpan.Zero);
        if (state.Snapshot.Nodes.ContainsKey(NodeId))
            NodeReports.Note(notice, NodeId, RestoreConflicts.OlderSecrets);
        var content = StoreReplacement.With(backup.Content.Where(put => put.Key != Keys.RolledBack),
            [recovery.ToPut(), backup.LineageOf(next.Incarnation, state).ToPut(), .. notice.ToTransaction().Puts]);
        steps.Add("changes that only the other managers had are lost, revocations included");
        return await ReplaceRegistryAsync(next, content, kept, steps, cancel);
    }

    private async Task<StepsReport> RecoverRolledBackAsync(
        ClusterRegistry registry, IReadOnlyList<string> missing, RecoverRequest request, CancellationToken cancel)
    {
        if (ProbedNode.ViewsOf(await directory.AskManagersAsync(cancel)).FirstOrDefault(view => view.HasData && missing.Contains(view.Node))
            is { } living)
            throw Refuse.Conflict("not-destroyed", "destroyed", living.Node, "this manager is reachable, and has newer cluster state",
                "see 'overlaynet status' on that manager");
        if (!missing.ToHashSet().SetEquals(request.Destroyed))
            throw Refuse.Conflict("say-destroyed", "destroyed", string.Join(", ", missing),
                "this manager was rolled back, and these managers may have newer cluster state",
                $"{RecoveryAdvice.CheckFirst(string.Join(' ', missing))}, run: overlaynet recover --destroyed {string.Join(' ', missing)}");
        try
        {
            if (!await manager.Rollback.TryAsync(registry, missing, cancel))
                throw Refuse.Unavailable("another manager has newer cluster state", "wait until this manager has joined it");
        }
        catch (RegistryStoreException e)
        {
            throw Refuse.Unavailable(e);
        }
        return new StepsReport
        {
            Steps = ["continued from this manager's rolled-back cluster state; all nodes report their running containers"],
            Incarnation = registry.Current.Incarnation,
            Revision = registry.Current.Revision,
        };
    }

    /// <summary>Puts a backup in the place of the registry.</summary>
    /// <exception cref="RegistryException">Not a backup of this cluster, or the registry works and it is not said that it shall
    /// go.</exception>
    public async Task<StepsReport> RestoreAsync(RestoreRequest request, CancellationToken cancel)
    {
        ExternalStore.RefuseRestore(options);
        var (backup, restored) = LoadBackup(request.File);
        Self.RefuseOther(request.NodeName, request.Address);
        if (Store.Record is not null && ObjectSize.Problem(backup.Content) is { } problem)
            throw Refuse.Conflict("too-large", "file", request.File,
                $"the backup has an object that is too large for etcd, which a cluster with several managers uses: {problem}",
                "restore the backup on a host that is not in a cluster, make the object smaller, then add the managers again");
        if (backup.Header.ClusterId != Self.ClusterId)
            throw Refuse.Conflict("other-cluster", "file", request.File,
                $"the backup is from cluster {backup.Header.ClusterId}, " +
                    $"but this node belongs to cluster {Self.ClusterId}",
                "restore the backup on a manager of that cluster, or on a host that is not in a cluster");
        if (!request.Force && !request.DryRun && Store.IsWorking)
        {
            // A manager that has just been cut off has a recent confirmation, although 'status' already reports its problem.
            if (manager.StoreProblem is not null)
            {
                NewerManager.RefuseRestore(ProbedNode.ViewsOf(await directory.AskManagersAsync(cancel)), manager.Position,
                    hasMajority: false);
            }
            throw Refuse.Conflict("registry-works", "registry", null,
                "the cluster database is healthy, and a restore would discard all changes made since the backup",
                "add --dry-run to list the changes, or --force to restore anyway");
        }
        return await RunAloneAsync(request.DryRun, () => MergeAndReplaceAsync(request, backup, restored, cancel));
    }

    /// <summary>Runs a command that replaces the registry. Two at once would plan from one state, and choose one generation.</summary>
    /// <exception cref="RegistryException">Another is running.</exception>
    public async Task<StepsReport> RunAloneAsync(bool isDryRun, Func<Task<StepsReport>> replace)
    {
        if (isDryRun)
            return await replace();
        if (Interlocked.Exchange(ref _isBeingReplaced, true))
            throw Refuse.Unavailable("a restore, 'recover' or 'converge' is running on this manager", "see its result first");
        try
        {
            return await replace();
        }
        finally
        {
            Volatile.Write(ref _isBeingReplaced, false);
        }
    }

    /// <param name="restored">The registry in the backup.</param>
    private async Task<StepsReport> MergeAndReplaceAsync(RestoreRequest request, BackupFile backup, Snapshot restored,
        CancellationToken cancel)
    {
        var steps = new StepLog(manager.Events, "restore", Self.NodeName);
        var (stored, unreadable) = await TryExportAsync(cancel);
        var present = stored?.Try() ?? Snapshot;
        // The agent may have followed another manager while this one's etcd was cut off.
        if (stored is { Header.Confirmed: false } && node.Committed is var followed
            && followed.Position.IsAfter(present.Position))
            present = followed;
        // The agent's cache has no tokens and no CA, so any manager that has data knows more.
        var own = stored is null && !Store.HasData ? present.Position with { Revision = 0 } : manager.Position;
        var others = await directory.AskManagersAsync(cancel);
        NewerManager.RefuseRestore(ProbedNode.ViewsOf(others), own, Store.IsWorking);
        if (Array.Find(others, other => other.IsRenewedManager) is { } renewed)
            throw Refuse.Conflict("manager-behind", "registry", null,
                $"this manager's certificate has expired, and the manager at {renewed.Address.Authority} may have the cluster state",
                "see 'overlaynet status' there");
        var membership = Self;
        var self = present.Nodes.GetValueOrDefault(NodeId) ?? restored.Nodes.GetValueOrDefault(NodeId) ?? new Node
        {
            Id = NodeId,
            Name = membership.NodeName,
            Dc = membership.Dc,
            Address = membership.Address,
            ApiPort = options.ApiPort,
        };
        List<string> changes = [];
        var source = backup;
        if (request.KeepNewer && present.Position.IsAfter(restored.Position))
        {
            source = CachedCopy.ToBackup(present, backup, membership.NodeName, host.Time.GetUtcNow(), changes);
            changes.Add("this node's copy is newer than the backup, so networks, services, floating VIPs and members stay as they are");
        }
        var plan = new RestorePlan(source, present, stored, self, host.Time.GetUtcNow(), keepsNewer: request.KeepNewer);
        var preview = backup.Preview(request.File, [.. changes, .. plan.Changes]);
        if (request.DryRun)
            return preview;
        steps.Add(preview.Steps[0]);
        var kept = stored is null ? null : Keep("restore", stored);
        steps.Add(kept is null ? $"could not back up the current cluster state before the restore, so its files are kept: {unreadable}"
            : $"saved a backup of the current cluster state to {kept}");
        var next = NextAfter(restored.Incarnation, present.Incarnation);
        await WaitForCertificateAsync(backup with { Content = plan.Content }, cancel);
        var report = await ReplaceRegistryAsync(next, plan.ContentOf(next.Incarnation), kept, steps, cancel);
        return report with { Changes = preview.Changes };
    }

    /// <summary>The identity of a registry that supersedes these incarnations, and all others that this manager has heard of.</summary>
    public StoreIdentity NextAfter(params long[] incarnations) => new(Self.ClusterId, StoreIdentity.Next(
        Enumerable.Max([.. incarnations, node.Committed.Incarnation, manager.Others.NewestElsewhere, manager.Others.NewerSeen?.Incarnation
            ?? 0]),
        host.Time.GetUtcNow()));

    /// <summary>A new etcd needs a valid certificate. Renewal, which keeps trying, gets the CA key from what is being restored.</summary>
    private async Task WaitForCertificateAsync(BackupFile restored, CancellationToken cancel)
    {
        _restoring = restored;
        try
        {
            var begun = host.Time.GetTimestamp();
            while (identity.Current.Certificate.NotAfter < host.Time.GetUtcNow() && host.Time.GetElapsedTime(begun) < RenewalTimeout)
                await Task.Delay(LookForRegistry, host.Time, cancel);
        }
        finally
        {
            _restoring = null;
        }
    }

    private async Task<(BackupFile? Stored, string? Problem)> TryExportAsync(CancellationToken cancel)
    {
        try
        {
            var stored = await ExportAsync(cancel);
            stored.Try();
            return (stored, null);
        }
        catch (Exception e) when (e is InvalidDataException || (e is RegistryException && !Store.IsWorking))
        {
            return (null, e.Message);
        }
    }

    /// <summary>Signs a certificate for this manager with the CA key in its own store, which needs no valid certificate.</summary>
    /// <returns>The certificate and the CAs to trust, as PEM.</returns>
    /// <exception cref="RegistryException">503: the store cannot be read. 403: this node was demoted. 410: it was removed.</exception>
    /// <exception cref="InvalidDataException">A record is damaged.</exception>
    public async Task<(string Certificate, string Authorities)> SignOwnAsync(string csr, CancellationToken cancel)
    {
        var (stored, self) = (_restoring ?? await ExportAsync(cancel, isPolled: true), Self);
        var member = stored.Try().Nodes.GetValueOrDefault(NodeId) ?? throw Refuse.NodeUnknown(NodeId);
        if (member.Role != NodeRole.Manager)
            throw Refuse.Forbidden(self.NodeName, "this node was demoted, and only a manager signs its own certificate",
                "join it again with a worker token");
        var record = stored.Authority;
        using var authority = CertificateAuthority.Load(record.CertificatePem, record.KeyPem, host.Time, options.CertificateLife);
        return (authority.Sign(csr, new CertificateSubject(NodeId, NodeRole.Manager, self.ClusterId), self.NodeName, self.Address),
            record.TrustPem);
    }

    /// <returns>The file, and the registry that it gives.</returns>
    /// <exception cref="RegistryException">400: it cannot be read, or gives none.</exception>
    public static (BackupFile File, Snapshot Registry) LoadBackup(string path)
    {
        try
        {
            var backup = BackupFile.Load(path);
            return (backup, backup.Try());
        }
        catch (Exception e) when (e is InvalidDataException or RegistryStoreException)
        {
            throw Refuse.Invalid("invalid-backup", "file", path, e.Message, "choose a file that 'overlaynet backup' wrote");
        }
    }

    /// <param name="kept">The file that has the present registry; it goes when nothing comes of it.</param>
    public async Task<StepsReport> ReplaceRegistryAsync(StoreIdentity next, IReadOnlyList<Put> content, string? kept, StepLog steps,
        CancellationToken cancel)
    {
        try
        {
            await Store.ReplaceAsync(new NextRegistry(next, content, IsBackedUp: kept is not null, steps.Add), cancel);
        }
        catch (Exception e) when (e is RegistryStoreException or IOException)
        {
            // The registry that was kept is still in its place, and the disk may lack the room.
            if (kept is not null)
                File.Delete(kept);
            throw Refuse.Unavailable($"{e.Reason()}; the cluster state is unchanged");
        }
        await manager.Ready.WaitAsync(cancel);
        // The new registry may be at the revision that the old one had, so a change of that tells nothing.
        while (manager.Registry!.Current.Incarnation < next.Incarnation)
            await Task.Delay(LookForRegistry, host.Time, cancel);
        // The other managers may still have a majority. Once they have this report, they accept no more changes in the old store.
        await manager.Peers.ExchangeWithOthersAsync(NodeId, cancel);
        steps.Add("no addresses are allocated until every remaining node has reported its endpoints, " +
            "and floating VIP leases are granted only after the old leases have expired");
        steps.Add("managers that are still running rejoin automatically; remove destroyed nodes with 'overlaynet node rm --force NAME', " +
            "and replace lost managers");
        return new StepsReport { Steps = steps.All, Incarnation = next.Incarnation, Revision = manager.Registry.Current.Revision };
    }

    private async Task RefuseWhileAMajorityLivesAsync(RecoverRequest request, List<Node> others, CancellationToken cancel)
    {
        var alive = await Task.WhenAll(others.Select(other => AnswersAsync(other, cancel)));
        var reachable = others.Where((_, i) => alive[i]).ToList();
        if (reachable.FirstOrDefault(n => request.Destroyed.Contains(n.Name)) is { } living)
            throw Refuse.Conflict("not-destroyed", "destroyed", living.Name, "this manager is still reachable",
                "leave the manager out of --destroyed, or shut it down permanently first");
        await RefuseBesideBetterManagerAsync(cancel);
        var voters = others.Count + 1;
        if ((reachable.Count + 1) * 2 > voters && !manager.IsStuck)
            throw Refuse.Conflict("majority-lives", "registry", null,
                $"{reachable.Count + 1} of {voters} managers are reachable (this manager and " +
                    $"{string.Join(", ", reachable.Select(n => n.Name))}), which is a majority; they elect a leader automatically",
                "wait a few seconds, then check with 'overlaynet node ls --managers'; if that does not help, see 'overlaynet status'");
        var unsaid = others.Except(reachable).Where(n => !request.Destroyed.Contains(n.Name)).Select(n => n.Name).ToList();
        if (unsaid.Count > 0)
            throw Refuse.Conflict("say-destroyed", "destroyed", string.Join(", ", unsaid),
                "these managers are unreachable, but may only be cut off by a network partition; if they are still running, " +
                    "a recovery would create two separate clusters (split brain)",
                "make sure that these managers are permanently off, then run: " +
                    $"overlaynet recover {string.Join(' ', others.Except(reachable).Select(n => $"--destroyed {n.Name}"))}");
    }

    private async Task RefuseBesideBetterManagerAsync(CancellationToken cancel)
    {
        var others = Store.IsWorking ? [] : await directory.AskManagersAsync(cancel);
        if (Store.IsWorking)
            throw NewerManager.MajorityLives();
        if (NewerManager.WithNewerAuthority(others, Snapshot) is { } newer)
            throw Refuse.Conflict("manager-behind", "registry", null,
                $"manager {newer.Name} has a newer CA, so this manager has missed changes",
                "see 'overlaynet status' there; if it works, join it with 'overlaynet join', without 'leave'");
        NewerManager.RefuseRecovery([.. ProbedNode.ViewsOf(others)], manager.Position);
    }

    private async Task<bool> AnswersAsync(Node other, CancellationToken cancel)
    {
        if (manager.Peers.Last(other.Id) is { Age: var age } && age < ManagerPeers.Fresh)
            return true;
        using var timeout = cancel.WithTimeout(TimeSpan.FromSeconds(2), host.Time);
        foreach (var port in new[] { other.ApiPort, options.EtcdClientPort, options.EtcdPeerPort })
        {
            if (await host.Transport.IsListeningAsync(other.Address, port, timeout.Token))
                return true;
        }
        return false;
    }

    public async Task<BackupFile> ExportAsync(CancellationToken cancel, bool isPolled = false)
    {
        try
        {
            return await Store.ExportAsync(cancel, isPolled);
        }
        catch (RegistryStoreException e)
        {
            throw Refuse.Unavailable(e);
        }
    }

    /// <returns>The file that has it now.</returns>
    /// <exception cref="RegistryException">It cannot be written.</exception>
    public string Keep(string occasion, BackupFile present)
    {
        try
        {
            return Store.Archive.Save(occasion, present);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or InvalidDataException)
        {
            throw Refuse.Unavailable($"cannot back up the current cluster state before replacing it: {e.Message}");
        }
    }
}
