using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Managers;

/// <summary>The command <c>converge</c>, which ends a divergence as the operator has chosen.</summary>
internal sealed class Convergence(ManagerPart manager, Membership self, TimeProvider time)
{
    /// <exception cref="RegistryException">Nothing has diverged, or the node does not show its copy.</exception>
    public async Task<StepsReport> RunAsync(ConvergeRequest request, string by, CancellationToken cancel)
    {
        if (request.Keep == request.Take is not null)
            throw Refuse.Invalid("invalid-field", "take", request.Take, "exactly one choice is required",
                "give either --keep or --take NODE");
        if (manager.Registry is not { IsRolledBack: false } registry || !await registry.ConfirmAsync(cancel))
            throw Refuse.Unavailable("this manager has no working store", "see 'overlaynet status' for the manager to run this on");
        if (registry.Divergence.Reports is not [_, ..] reports)
            throw Refuse.Conflict("not-diverged", "registry", null, "no node reports a divergence", "nothing has to be chosen");
        if (request.Take is null)
            return await KeepAsync(registry, request.DryRun, by, cancel);
        var chosen = reports.FirstOrDefault(report => report.Node == request.Take)
            ?? throw Refuse.Invalid("not-diverged", "take", request.Take, "this node reports no divergence",
                $"choose from {Names.Some([.. reports.Select(report => report.Node).Distinct()])}");
        return await manager.Recovery.RunAloneAsync(request.DryRun, () => TakeAsync(chosen, request.DryRun, cancel));
    }

    private async Task<StepsReport> KeepAsync(ClusterRegistry registry, bool isDryRun, string by, CancellationToken cancel)
    {
        List<string> changes = [];
        foreach (var (reports, _, difference, hasOtherSecrets) in manager.Copies.Histories(registry))
        {
            changes.Add(RestoreChanges.OfDiscardedCopies(reports));
            if (hasOtherSecrets)
                changes.Add("the join tokens and CAs stay as the managers have them; repeat the rotations that were lost");
            changes.AddRange(difference?.OnlyInFirst.Select(name => $"{name} is dropped") ?? []);
            changes.AddRange(difference?.Changed.Select(name => $"{name} gets the managers' settings") ?? []);
            changes.AddRange(difference?.OnlyInSecond.Select(name => $"{name} is kept, even if that copy has removed it") ?? []);
        }
        changes.Add("a network or service that running containers need is not dropped");
        if (!isDryRun)
            await registry.Divergence.KeepAsync(by, cancel);
        return new StepsReport
        {
            Steps = isDryRun ? [] : ["kept the managers' cluster state; the other nodes report their running containers, and follow it"],
            Changes = changes,
            Incarnation = registry.Current.Incarnation,
            Revision = registry.Current.Revision,
        };
    }

    private async Task<StepsReport> TakeAsync(DivergenceReport chosen, bool isDryRun, CancellationToken cancel)
    {
        var (steps, changes) = (new StepLog(manager.Events, "converge", self.NodeName), new List<string>());
        var (copy, store) = await manager.Copies.FetchAsync(chosen, cancel);
        var (stored, now) = (await manager.Recovery.ExportAsync(cancel), time.GetUtcNow());
        var present = stored.Try();
        if (store is null)
            changes.Add("a node's copy has no tokens and no CA; repeat the revocations and rotations of tokens and the CA that were lost");
        var source = store ?? CachedCopy.ToBackup(copy, stored, chosen.Node, now, changes);
        var plan = new RestorePlan(source, present, stored, present.Nodes[self.NodeId], now, isDiverged: true);
        changes.AddRange(plan.Changes.Select(change => change.Replace("the backup", $"{chosen.Node}'s copy", StringComparison.Ordinal)));
        if (isDryRun)
            return new StepsReport { Changes = changes, Incarnation = copy.Incarnation, Revision = copy.Revision };
        steps.Add($"took the copy of node {chosen.Node}: cluster state generation {copy.Incarnation}, revision {copy.Revision}");
        var kept = manager.Recovery.Keep("converge", stored);
        steps.Add($"saved a backup of the managers' cluster state to {kept}");
        var next = manager.Recovery.NextAfter(present.Incarnation);
        var report = await manager.Recovery.ReplaceRegistryAsync(next, plan.ContentOf(next.Incarnation), kept, steps, cancel);
        return report with { Changes = changes };
    }
}
