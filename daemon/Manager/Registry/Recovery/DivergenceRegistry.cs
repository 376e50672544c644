using System.Text;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.Daemon.Registry;

/// <summary>Keeps the list of nodes whose copies have diverged from the registry, until the operator chooses or removes them.</summary>
internal sealed class DivergenceRegistry(RegistryCore core)
{
    /// <inheritdoc cref="DivergenceReport.InOrder"/>
    public IReadOnlyList<DivergenceReport> Reports => [.. DivergenceReport.InOrder(Read(state => state.Diverged).Values)];

    public Lineage Lineage => Read(state => state.Lineage);

    /// <param name="content">Has at least the keys with <see cref="Keys.SecretPrefix"/>.</param>
    public static RegistryCopy Describe(Snapshot registry, IEnumerable<Put> content) =>
        new(registry.Position, ClusterConfiguration.DigestOf(registry))
        {
            Secrets = ClusterConfiguration.Digest(content.Where(put => put.Key.StartsWith(Keys.SecretPrefix, StringComparison.Ordinal))
                .OrderBy(put => put.Key, StringComparer.Ordinal).Select(put => Encoding.UTF8.GetString(put.Value.Span))),
        };

    /// <inheritdoc cref="IServedRegistry.HasDiverged"/>
    public bool Has(string? nodeId) =>
        Read(state => nodeId is null ? !state.Diverged.IsEmpty : state.Diverged.ContainsKey(Keys.Diverged(nodeId, isStore: false)));

    /// <summary>This registry, as another manager would compare it with its own.</summary>
    /// <exception cref="RegistryException">503: the store does not answer.</exception>
    public async Task<RegistryCopy> DescribeAsync(CancellationToken cancel)
    {
        try
        {
            var secrets = await core.Replica.Store.RangeAsync(Keys.SecretPrefix, cancel: cancel);
            return Describe(core.Current, secrets.Items.Select(item => new Put(item.Key, item.Value)));
        }
        catch (RegistryStoreException e)
        {
            throw Refuse.Unavailable(e);
        }
    }

    /// <summary>Judges a copy that is not ahead of this incarnation, and lists its node for as long as it is diverged.</summary>
    /// <param name="node">Need not be a member: it may have joined in the history that the registry lacks.</param>
    /// <param name="copy">Null: the node's store cannot be read.</param>
    public async Task<CopyVerdict> JudgeAsync(Node node, RegistryCopy? copy, CancellationToken cancel)
    {
        var key = Keys.Diverged(node.Id, copy?.IsStore ?? true);
        if (!Read(state => state.Diverged.ContainsKey(key) || (copy is not null && state.Lineage.Lacks(copy.Position))))
            return CopyVerdict.Earlier;
        var own = copy is { IsStore: true } ? await DescribeAsync(cancel)
            : new(core.Current.Position, ClusterConfiguration.DigestOf(core.Current));
        return (await core.WriteAsync(draft => Plan(draft, node, copy, own), cancel)).Value;
    }

    /// <summary>The operator's choice of this registry.</summary>
    public async Task KeepAsync(string by, CancellationToken cancel)
    {
        // The choice goes first: from then on nobody is listed again.
        var revision = (await core.WriteAsync(PlanChoice, cancel)).Revision;
        core.Record("registry", "converge", "keep", by, revision, "kept the managers' cluster state");
        while ((await core.WriteAsync(PlanCleanUp, cancel)).Value)
            cancel.ThrowIfCancellationRequested();
    }

    private static CopyVerdict Plan(Draft draft, Node node, RegistryCopy? copy, RegistryCopy own)
    {
        var key = Keys.Diverged(node.Id, copy?.IsStore ?? true);
        var verdict = copy is null || draft.State.WasRemoved(node.Id) ? CopyVerdict.Earlier : draft.State.Lineage.Judge(copy, own);
        draft.GuardUnchanged(Keys.Lineage);
        draft.GuardUnchanged(Keys.RemovedNodePrefix + node.Id);
        if (verdict != CopyVerdict.Diverged)
        {
            if (draft.State.Diverged.ContainsKey(key))
                draft.Release(key);
            return verdict;
        }
        var report = DivergenceReport.Of(node, copy!);
        if (draft.State.Diverged.GetValueOrDefault(key) is not { } listed
            || (listed.Copy.Digest, listed.Address) != (report.Copy.Digest, report.Address))
            draft.Mark(key, JsonSerializer.Serialize(report, RegistryJson.Default.DivergenceReport));
        // A record lets 'node rm' find it.
        if (!draft.Snapshot.Nodes.Values.Any(one => one.Id == node.Id || one.Name == node.Name || one.Address.Equals(node.Address)))
        {
            NodeRegistry.PlanNode(draft, ReportedNodes.Unadmitted(node));
            draft.WaitFor(node.Id, knowsMore: true);
        }
        return verdict;
    }

    private static bool PlanChoice(Draft draft)
    {
        var lineage = draft.State.Lineage.Chosen(draft.Snapshot.Incarnation, draft.State.Diverged.Values);
        draft.GuardUnchanged(Keys.Lineage);
        draft.Mark(Keys.Lineage, JsonSerializer.Serialize(lineage, RegistryJson.Default.Lineage));
        // What the discarded copies took away from peers stays taken away.
        draft.Mark(Keys.RolledBack, "1");
        return true;
    }

    /// <summary>Removes some reports, and leases of floating VIPs that only the discarded copies had.</summary>
    /// <returns>Whether there were any.</returns>
    private static bool PlanCleanUp(Draft draft)
    {
        var sets = draft.State.Leases.Leases.Keys.Where(set => FloatingVipRules.OfSet(draft.Snapshot, set).Count == 0);
        foreach (var key in draft.State.Diverged.Keys.Concat(sets.Select(Keys.Lease)).Take(Draft.MaxChunk))
            draft.Release(key);
        return !draft.IsEmpty;
    }

    // The state is empty for a moment while the store is read again.
    private T Read<T>(Func<RegistryState, T> read)
    {
        lock (core.Replica.Gate)
            return read(core.Replica.State);
    }
}
