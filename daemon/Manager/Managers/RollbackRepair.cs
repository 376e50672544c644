using System.Collections.Concurrent;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.Daemon.Managers;

/// <summary>Treats a rollback of the registry as a restore, once a node has shown changes that the registry has lost.</summary>
internal sealed class RollbackRepair(ManagerStore store, ManagerPeers peers, OtherManagers others, TimeProvider time)
{
    // A node asks again every few seconds for as long as no manager has its changes.
    private static readonly TimeSpan EvidenceLife = TimeSpan.FromSeconds(15);

    // Longer than a report counts: the manager that made the newer generation may have agreed with this one a moment ago.
    private static readonly TimeSpan NewerGenerationDelay = ManagerPeers.Fresh + TimeSpan.FromSeconds(2);

    private readonly ConcurrentDictionary<string, Evidence> _evidence = new();
    private readonly ConcurrentDictionary<string, (LostNode Node, long At)> _lost = new();

    /// <param name="Incarnation">Of this registry when the node asked.</param>
    private sealed record Evidence(long Incarnation, RegistryPosition Copy, IReadOnlyList<string> Managers, long FirstAt, long LastAt);

    /// <inheritdoc cref="ClusterRegistryOptions.IsRolledBack"/>
    public bool IsPending(long incarnation) =>
        others.NewerSeen is not null || _evidence.Any(entry => IsCurrent(entry.Value, incarnation));

    /// <param name="managers">The names of the managers in the node's copy.</param>
    public void Notice(long incarnation, string nodeId, RegistryPosition copy, IReadOnlyList<string> managers)
    {
        var now = time.GetTimestamp();
        var first = _evidence.TryGetValue(nodeId, out var before) && IsCurrent(before, incarnation) ? before.FirstAt : now;
        _evidence[nodeId] = new Evidence(incarnation, copy, managers, first, now);
    }

    public void Notice(LostNode caller) => _lost[caller.Node.Id] = (caller, time.GetTimestamp());

    /// <summary>A node that joined after the snapshot reveals a rollback too. In the next generation, it is listed.</summary>
    public async Task TakeLostNodesAsync(ClusterRegistry registry, CancellationToken cancel)
    {
        foreach (var (id, (caller, at)) in _lost)
        {
            var current = registry.Current;
            if (time.GetElapsedTime(at) > EvidenceLife || current.Nodes.ContainsKey(id))
                _lost.TryRemove(id, out _);
            else if (await registry.History.HasLostAsync(caller.Copy, cancel))
                Notice(current.Incarnation, id, caller.Copy, caller.Managers);
            else if (caller.Copy.Incarnation < current.Incarnation)
                await registry.Reports.WaitForLostAsync(caller.Node, cancel);
        }
    }

    /// <summary>Managers outside this store that may still have the lost changes. Their store must win, so the repair waits.</summary>
    public IReadOnlyList<string> WaitsFor(ClusterRegistry registry) => store.IsExternal ? [] :
        [.. Current(registry).SelectMany(one => one.Managers.Where(name => !SharesStore(registry, name, one))).Distinct()];

    /// <param name="destroyed">Managers that the operator has declared lost.</param>
    /// <returns>Whether a new generation was begun.</returns>
    public async Task<bool> TryAsync(ClusterRegistry registry, IReadOnlyList<string> destroyed, CancellationToken cancel)
    {
        var current = registry.Current.Incarnation;
        if (Current(registry).MaxBy(one => one.Copy.Incarnation) is not { } evidence || others.NewestElsewhere > current
            || (destroyed.Count == 0 && evidence.Copy.Incarnation > current && time.GetElapsedTime(evidence.FirstAt) < NewerGenerationDelay)
            || WaitsFor(registry).Except(destroyed).Any())
            return false;
        var next = StoreIdentity.Next(Math.Max(current, evidence.Copy.Incarnation), time.GetUtcNow());
        var recovery = registry.History.RecoveryFrom(evidence.Copy);
        await store.RaiseIncarnationAsync(current, next, [recovery.ToPut(), new Put(Keys.RolledBack, "1"u8.ToArray())], cancel);
        await registry.Reports.NoteAsync(store.Place.Name, RestoreConflicts.Of("registry",
            "the cluster state was rolled back, for example with a disk snapshot; running containers were kept, but other changes " +
            "since the snapshot are lost",
            "make those changes again, above all removals of nodes and peers, and rotations of tokens, keys and the CA"), cancel);
        return true;
    }

    /// <summary>Restores on several managers within one second give separate stores one incarnation. The lowest token wins.</summary>
    public Task BreakTieAsync(ClusterRegistry registry, CancellationToken cancel)
    {
        var (current, own, recovery) = (registry.Current, store.Record?.Token, registry.Replica.State.Recovery);
        var rivals = others.Serving.Where(other => other.Incarnation >= current.Incarnation && other.Token is not null && other.Token != own)
            .ToList();
        return own is not null && rivals.Count > 0 && store.Record?.Incarnation == current.Incarnation
            && rivals.TrueForAll(rival => rival.Incarnation == current.Incarnation && string.CompareOrdinal(own, rival.Token) < 0)
                ? store.RaiseIncarnationAsync(current.Incarnation, StoreIdentity.Next(current.Incarnation, time.GetUtcNow()),
                    [RecoveryRecord.Of(current, recovery.Base ?? current.Position, recovery.History).ToPut()], cancel)
                : Task.CompletedTask;
    }

    private IEnumerable<Evidence> Current(ClusterRegistry registry) =>
        _evidence.Values.Where(one => IsCurrent(one, registry.Current.Incarnation))
            .Concat(others.NewerSeen is { } newer ? [new(registry.Current.Incarnation, new(newer.Incarnation, 0), [newer.Manager], 0, 0)] : []);

    private bool IsCurrent(Evidence evidence, long incarnation) =>
        evidence.Incarnation == incarnation && time.GetElapsedTime(evidence.LastAt) < EvidenceLife;

    private bool SharesStore(ClusterRegistry registry, string name, Evidence evidence)
    {
        if (registry.Current.Nodes.Values.FirstOrDefault(node => node.Name == name) is not { } node)
            return false;
        if (node.Id == store.Place.Name)
            return true;
        // It was rolled back too, to before its promotion.
        if (node.Role == NodeRole.Worker)
            return registry.Heartbeats.SinceHeard(node.Id) < ManagerPeers.Fresh && !_evidence.ContainsKey(node.Id);
        return store.Etcd?.Client.Members.Any(member => IPAddress.Parse(member.Host).Equals(node.Address)) == true
            && (evidence.Copy.Incarnation == evidence.Incarnation
                || peers.Reports.Any(report => report.NodeId == node.Id && report.Incarnation == evidence.Incarnation));
    }
}
