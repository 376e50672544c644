using System.Collections.Concurrent;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.Daemon.Managers;

/// <summary>
/// When a copy shows that the registry was rolled back, this begins a new generation with the same content, so that leases and revisions
/// are unique again. It discards no configuration.
/// </summary>
internal sealed class RollbackRepair(ManagerStore store, ManagerPeers peers, OtherManagers others, TimeProvider time)
{
    /// <summary>A node asks again every few seconds for as long as no manager has its changes.</summary>
    public static readonly TimeSpan EvidenceLife = TimeSpan.FromSeconds(15);

    // Longer than a report counts: the manager that made the newer generation may have agreed with this one a moment ago.
    private static readonly TimeSpan NewerGenerationDelay = ManagerPeers.Fresh + TimeSpan.FromSeconds(2);

    private readonly ConcurrentDictionary<(string NodeId, bool IsStore), Evidence> _evidence = new();
    private readonly ConcurrentDictionary<string, long> _offeredAt = new();

    /// <param name="Incarnation">Of this registry when the node asked.</param>
    /// <param name="Node">Null: no node has the copy, which is a lease or another manager's newer store.</param>
    private sealed record Evidence(long Incarnation, Node? Node, RegistryCopy Copy, long FirstAt, long LastAt);

    /// <inheritdoc cref="ClusterRegistryOptions.IsRolledBack"/>
    public bool IsPending(long incarnation) =>
        others.NewerSeen is not null || _evidence.Any(entry => IsCurrent(entry.Value, incarnation));

    /// <summary>A copy has changes that this incarnation of the registry lacks.</summary>
    public void Notice(long incarnation, Node? node, RegistryCopy copy)
    {
        var (now, key) = (time.GetTimestamp(), (node?.Id ?? "", copy.IsStore));
        var first = _evidence.TryGetValue(key, out var before) && IsCurrent(before, incarnation) ? before.FirstAt : now;
        _evidence[key] = new Evidence(incarnation, node, copy, first, now);
    }

    /// <summary>A manager has asked for a place in this store.</summary>
    public void NoticeOffer(string nodeId) => _offeredAt[nodeId] = time.GetTimestamp();

    public void NoticeLostLease(RegistryPosition lease) => Notice(lease.Incarnation, null, new(lease, null));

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
