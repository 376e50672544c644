using System.Collections.Concurrent;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.Daemon.Managers;

/// <summary>
/// Decides whether a node may give up its copy for the registry. When a copy shows that the registry was rolled back, this begins a new
/// generation with the same content, so that leases and revisions are unique again. It discards no configuration.
/// </summary>
internal sealed class RollbackRepair(ManagerStore store, ManagerPeers peers, OtherManagers others, TimeProvider time)
{
    // A node asks again every few seconds for as long as no manager has its changes.
    private static readonly TimeSpan EvidenceLife = TimeSpan.FromSeconds(15);

    // Longer than a report counts: the manager that made the newer generation may have agreed with this one a moment ago.
    private static readonly TimeSpan NewerGenerationDelay = ManagerPeers.Fresh + TimeSpan.FromSeconds(2);

    private readonly ConcurrentDictionary<(string NodeId, bool IsStore), Evidence> _evidence = new();
    private readonly ConcurrentDictionary<string, long> _offeredAt = new();
    private readonly ConcurrentDictionary<string, (LostNode Node, long At)> _lost = new();

    /// <param name="Incarnation">Of this registry when the node asked.</param>
    /// <param name="Node">Null: no node has the copy, which is a lease or another manager's newer store.</param>
    private sealed record Evidence(long Incarnation, Node? Node, RegistryCopy Copy, long FirstAt, long LastAt);

    /// <inheritdoc cref="ClusterRegistryOptions.IsRolledBack"/>
    public bool IsPending(long incarnation) =>
        others.NewerSeen is not null || _evidence.Any(entry => IsCurrent(entry.Value, incarnation));

    /// <summary>Lets a node follow the registry, unless it would lose what it serves.</summary>
    /// <exception cref="RegistryException">The node has to keep its copy for now.</exception>
    public async Task AdmitAsync(ClusterRegistry registry, Node node, RegistryCopy copy, CancellationToken cancel)
    {
        if (registry.History.IsDeadEnd(node.Id, copy.Position))
        {
            // The copy is one of that manager's own store, and has the same fate.
            if (node.Role == NodeRole.Manager && node.Id != store.Place.Name && !others.IsServing(node.Id))
                throw Refuse.Unavailable("this manager's store has to join the others' first");
        }
        else if (await JudgeAsync(registry, node, copy, cancel) == CopyVerdict.Diverged)
        {
            // An earlier release would take any other refusal for a contact with the managers.
            throw copy.Configuration is null ? Refuse.Outdated() : Refuse.Diverged(ManagerName(registry));
        }
    }

    /// <summary>Lets a manager give up its own store for a place in this one, unless changes would be lost.</summary>
    /// <exception cref="RegistryException">It has to keep its store.</exception>
    public async Task AdmitAsync(ClusterRegistry registry, Node node, StoreJoinRequest request, CancellationToken cancel)
    {
        _offeredAt[node.Id] = time.GetTimestamp();
        var verdict = request.Data is { IsStore: true } data ? await JudgeAsync(registry, node, data, cancel)
            : await registry.Divergence.JudgeAsync(node, null, cancel);
        if (verdict == CopyVerdict.Diverged)
            throw Refuse.Diverged(ManagerName(registry));
        if (verdict == CopyVerdict.Earlier && request.OnlyIfContradicted)
            throw Refuse.Conflict(ErrorCodes.MemberIntact, "registry", null,
                "this manager's etcd data is intact, and only has to catch up", "open the etcd ports between the managers");
    }

    public void Notice(LostNode caller) => _lost[caller.Node.Id] = (caller, time.GetTimestamp());

    public void NoticeLostLease(RegistryPosition lease) => Notice(lease.Incarnation, null, new(lease, null));

    /// <summary>A node that joined after the snapshot reveals a rollback too. In the next generation, it is listed.</summary>
    public async Task TakeLostNodesAsync(ClusterRegistry registry, CancellationToken cancel)
    {
        foreach (var (id, (caller, at)) in _lost)
        {
            var current = registry.Current;
            if (time.GetElapsedTime(at) > EvidenceLife || current.Nodes.GetValueOrDefault(id) is { Unadmitted: false })
                _lost.TryRemove(id, out _);
            else if (await registry.History.HasLostAsync(caller.Copy.Position, cancel))
                Notice(current.Incarnation, caller.Node, caller.Copy);
            else if (caller.Copy.Position.Incarnation < current.Incarnation
                && await registry.Divergence.JudgeAsync(caller.Node, caller.Copy, cancel) != CopyVerdict.Diverged)
                await registry.Reports.WaitForLostAsync(caller.Node, cancel);
        }
    }

    /// <summary>Managers outside this store that may still have the lost changes. Their store must win, so the repair waits.</summary>
    public IReadOnlyList<string> WaitsFor(ClusterRegistry registry) => store.IsExternal ? [] :
    [
        .. Current(registry).SelectMany(one => one.Copy.Managers.Where(name => !SharesStore(registry, name, one))).Distinct()
            .Where(name => !others.IsBehind(name, registry.Current.Incarnation)),
    ];

    /// <summary>Whether a copy with lost changes has a node as a manager.</summary>
    public bool IsNamedAsManager(ClusterRegistry registry, string name) => Current(registry).Any(one => one.Copy.Managers.Contains(name));

    /// <param name="destroyed">Managers that the operator has declared lost.</param>
    /// <returns>Whether a new generation was begun.</returns>
    public async Task<bool> TryAsync(ClusterRegistry registry, IReadOnlyList<string> destroyed, CancellationToken cancel)
    {
        var (current, all) = (registry.Current.Incarnation, Current(registry).ToList());
        if (all.MaxBy(one => one.Copy.Position.Incarnation) is not { Copy.Position: var newest } evidence
            || others.NewestElsewhere > current
            || (destroyed.Count == 0 && newest.Incarnation > current && time.GetElapsedTime(evidence.FirstAt) < NewerGenerationDelay)
            || WaitsFor(registry).Except(destroyed).Any()
            // A manager that has outlived the rollback still has the lost history in memory.
            || !await registry.Replica.CatchUpAsync(cancel))
            return false;
        var next = StoreIdentity.Next(Math.Max(current, newest.Incarnation), time.GetUtcNow());
        var (recovery, own) = (registry.History.RecoveryFrom(newest), await registry.Divergence.DescribeAsync(cancel));
        // A rollback that restarted no manager left no mark on the timelines, and a few changes may come before the mark.
        var isVisible = (newest.Incarnation != current || recovery.SurvivingTimeline is not null)
            && all.TrueForAll(one => one.Node is null || recovery.History!.Lacks(one.Copy.Position));
        var from = isVisible ? recovery.History! : recovery.History! with { Revision = recovery.Base!.Revision };
        var lineage = registry.Divergence.Lineage.Then(next, from, own);
        // Further nodes are listed when they ask again. These few keep the configuration from being changed until then.
        var reports = all.Where(one => one.Node is not null && lineage.Judge(one.Copy, own) == CopyVerdict.Diverged).Take(Draft.MaxChunk)
            .Select(one => DivergenceReport.Of(one.Node!, one.Copy).ToPut());
        await store.RaiseIncarnationAsync(current, next,
            new Transaction { Puts = [recovery.ToPut(), lineage.ToPut(), new Put(Keys.RolledBack, "1"u8.ToArray()), .. reports] }, cancel);
        await registry.Reports.NoteAsync(store.Place.Name, RestoreConflicts.Of(RestoreConflicts.Registry,
            "the cluster state was rolled back, for example with a disk snapshot; running containers were kept, but changes that " +
            "only managers knew are lost",
            "repeat the revocations and rotations of tokens and the CA that were made since the snapshot"), cancel);
        return true;
    }

    /// <summary>Restores on several managers within one second give separate stores one incarnation. The lowest token wins.</summary>
    public async Task BreakTieAsync(ClusterRegistry registry, CancellationToken cancel)
    {
        var (current, token, recovery) = (registry.Current, store.Record?.Token, registry.Replica.State.Recovery);
        var rivals = others.Serving.Where(other =>
            other.Incarnation >= current.Incarnation && other.Token is not null && other.Token != token)
            .ToList();
        if (token is null || rivals.Count == 0 || store.Record?.Incarnation != current.Incarnation
            || !rivals.TrueForAll(rival => rival.Incarnation == current.Incarnation && string.CompareOrdinal(token, rival.Token) < 0))
            return;
        var (next, own) = (StoreIdentity.Next(current.Incarnation, time.GetUtcNow()), await registry.Divergence.DescribeAsync(cancel));
        var lineage = registry.Divergence.Lineage.Then(next, registry.History.Summary, own);
        await store.RaiseIncarnationAsync(current.Incarnation, next, new Transaction
        {
            Puts = [RecoveryRecord.Of(current, recovery.Base ?? current.Position, recovery.History).ToPut(), lineage.ToPut()],
        }, cancel);
    }

    /// <exception cref="RegistryException">503: the copy is ahead of the registry, or contradicts it.</exception>
    private async Task<CopyVerdict> JudgeAsync(ClusterRegistry registry, Node node, RegistryCopy copy, CancellationToken cancel)
    {
        var before = registry.Current.Incarnation;
        // A first manager's own store needs no new generation: it holds no lease that the registry has not seen.
        if (registry.History.IsDeadEnd(node.Id, copy.Position))
            return await registry.Divergence.JudgeAsync(node, copy, cancel);
        if (await registry.History.HasLostAsync(copy.Position, cancel))
            Notice(before, node, copy);
        else if (copy.Position.Incarnation <= registry.Current.Incarnation && !registry.History.Contradicts(copy.Position))
            return await registry.Divergence.JudgeAsync(node, copy, cancel);
        throw Refuse.Outdated();
    }

    private string ManagerName(ClusterRegistry registry) => registry.Current.Nodes.GetValueOrDefault(store.Place.Name)?.Name ?? "a manager";

    private void Notice(long incarnation, Node? node, RegistryCopy copy)
    {
        var (now, key) = (time.GetTimestamp(), (node?.Id ?? "", copy.IsStore));
        var first = _evidence.TryGetValue(key, out var before) && IsCurrent(before, incarnation) ? before.FirstAt : now;
        _evidence[key] = new Evidence(incarnation, node, copy, first, now);
    }

    private IEnumerable<Evidence> Current(ClusterRegistry registry)
    {
        var incarnation = registry.Current.Incarnation;
        return _evidence.Values.Where(one => IsCurrent(one, incarnation)).Concat(others.NewerSeen is { } newer
            ? [new(incarnation, null, new(new(newer.Incarnation, 0), null) { Managers = [newer.Manager] }, 0, 0)]
            : []);
    }

    private bool IsCurrent(Evidence evidence, long incarnation) =>
        evidence.Incarnation == incarnation && time.GetElapsedTime(evidence.LastAt) < EvidenceLife;

    private bool SharesStore(ClusterRegistry registry, string name, Evidence evidence)
    {
        if (registry.Current.Nodes.Values.FirstOrDefault(node => node.Name == name) is not { } node)
            return false;
        // A manager that offers its store has stopped serving it.
        if (node.Id == store.Place.Name || (_offeredAt.TryGetValue(node.Id, out var at) && time.GetElapsedTime(at) < EvidenceLife))
            return true;
        // It was rolled back too, to before its promotion.
        if (node.Role == NodeRole.Worker)
            return registry.Heartbeats.SinceHeard(node.Id) < ManagerPeers.Fresh && !_evidence.ContainsKey((node.Id, false));
        return store.Etcd?.Client.Members.Any(member => IPAddress.Parse(member.Host).Equals(node.Address)) == true
            && (evidence.Copy.Position.Incarnation == evidence.Incarnation
                || peers.Reports.Any(report => report.NodeId == node.Id && report.Incarnation == evidence.Incarnation));
    }
}
