using System.Net;
using System.Text.Json;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// Makes a cluster what a request says. All of it is tried on a copy first; then each object is changed by a transaction of its own,
/// provided that it still is as it was compared. Ended half-way and repeated, it does the rest.
/// </summary>
internal static class ClusterFileApplier
{
    private sealed record Planned(ObjectStep Step, List<ObjectChange> Changes);

    public static async Task<ApplyReport> RunAsync(
        ClusterRegistry registry, ApplyRequest request, string by,
        Action<IReadOnlyList<ServicePort>, IReadOnlyList<ServicePort>> checkPorts, CancellationToken cancel)
    {
        if (request.Set is not null)
            Names.Label("set", request.Set);
        if (request is { Prune: true, Set: null })
            throw Refuse.Invalid("missing-field", "set", null,
                "--prune removes only objects that a file with the same name created, and this file has no name",
                "add a name at the top of the file, such as 'name: shop'");
        if (request is { Adopt: true, Set: null } or { Adopt: true, Merge: [_, ..] })
            throw Refuse.Invalid("invalid-field", "adopt", "true", "only a file with a name and without 'merge: true' can adopt objects",
                "add a name at the top of the file, such as 'name: shop', or leave out --adopt");
        // Another manager may have acknowledged changes that this one has not received yet.
        var isStale = !await registry.Replica.ConfirmAsync(cancel);
        if (isStale && !request.DryRun)
            throw Refuse.Unavailable("this manager has no quorum, so it cannot tell whether the cluster matches the files");
        var dryRun = registry.Copy();
        var reviewed = request.Revision is { } asOf ? new ReviewedRevision(dryRun.Replica.State.Copy(), asOf) : null;
        var revision = dryRun.Current.Revision;
        var unmerged = new List<ApplyProblem>();
        request = MergedObjects.Resolve(dryRun.Current, request, unmerged);
        if (unmerged.Count > 0)
            return new ApplyReport { Revision = revision, Problems = unmerged };
        var steps = new ObjectSteps(request, dryRun.Current, by, checkPorts);
        var (described, removals) = (steps.Make(), steps.Remove());
        var ((plan, unchanged, problems), noRoom) = await UplinkRoom.CheckBatchAsync(
            () => TryAsync(dryRun, [.. described, .. request.Prune ? removals : []], reviewed, by, cancel), () => dryRun.Current);
        if (noRoom is not null)
            problems.Add(new ApplyProblem
            {
                Object = described.FirstOrDefault(step => step.Find(dryRun.Current)?.Key == noRoom.Holder)?.Object,
                Error = noRoom.Error,
            });
        if (request.Prune && plan.Count > 0 && problems.Count == 0 && reviewed?.ConflictOfSet(request.Set!) is { } conflict)
            problems.Add(new ApplyProblem { Error = conflict });
        var report = new ApplyReport
        {
            Revision = revision,
            Stale = isStale ? true : null,
            Unchanged = unchanged,
            Changes = [.. plan.SelectMany(planned => planned.Changes)],
            Left = request.Prune ? [] : [.. removals.Select(step => $"{step.Kind} {step.Name}")],
            Unowned = request is { Prune: true, Merge: null }
                ? [.. described.Where(step => step.Parts is [_] && step.Find(dryRun.Current) is { Set: null })
                    .Select(step => $"{step.Kind} {step.Name}")]
                : [],
            Problems = problems,
        };
        if (problems.Count > 0 || request.DryRun)
            return report;
        (report, noRoom) = await UplinkRoom.CheckBatchAsync(() => MakeAsync(registry, plan, report, cancel), () => registry.Current);
        return report with { Stopped = report.Stopped ?? noRoom?.Error };
    }

    /// <summary>
    /// What is refused is tried again after the others: a port or an address may be free by then. So a removal comes before what needs its
    /// place, and after everything else.
    /// </summary>
    private static async Task<(List<Planned> Plan, int Unchanged, List<ApplyProblem> Problems)> TryAsync(
        ClusterRegistry dryRun, List<ObjectStep> steps, ReviewedRevision? reviewed, string by, CancellationToken cancel)
    {
        var (plan, same) = (new List<Planned>(), new List<ObjectStep>());
        var changed = new List<(ObjectStep Step, ErrorBody Error)>();
        var (start, waits, queue) = (dryRun.Current, new Dictionary<ObjectStep, int>(), new StepQueue(steps));
        while (true)
        {
            var isStuck = true;
            queue.StartRound();
            while (queue.Next() is { } step)
            {
                if (await TryStepAsync(step) is { } refusal)
                    queue.Defer(step, WithTwoStepRemedy(refusal.Error, start), refusal.Holder);
                else
                    isStuck = false;
            }
            if (!isStuck)
                continue;
            var (refused, swapped) = (queue.Refused, new HashSet<int?>());
            foreach (var swap in PortSwaps.Steps(dryRun.Current, refused, by))
            {
                if (await TryStepAsync(swap) is null)
                    swapped.UnionWith(swap.Parts.Select(part => part.Object));
            }
            if (swapped.Count > 0)
            {
                queue = new([.. refused.Select(refusal => refusal.Step).Where(step => !swapped.Contains(step.Object))]);
            }
            else if (!await SkipQuarantinesAsync(dryRun, refused, waits, cancel))
            {
                var planned = plan.SelectMany(one => one.Step.Parts).Select(part => part.Identity).ToHashSet();
                return (plan, same.Count(step => !planned.Contains(step.Identity)), Problems([.. changed, .. refused]));
            }
        }

        async Task<RegistryException?> TryStepAsync(ObjectStep step)
        {
            var (was, changes) = (step.Parts.ConvertAll(part => part.Find(dryRun.Current)), new List<ObjectChange>());
            try
            {
                await step.Change(dryRun, null, cancel);
            }
            catch (RegistryException e)
            {
                return e;
            }
            foreach (var (part, before) in step.Parts.Zip(was))
            {
                if (before is not null)
                    queue.Wake(before.Key);
                var after = part.Find(dryRun.Current);
                if (IsSame(before?.Object, after?.Object) && before?.Set == after?.Set)
                    same.AddRange(ReferenceEquals(part, step) ? [part] : []);
                else if (reviewed?.Conflict(part, before, after) is { } conflict)
                    changed.Add((part, conflict));
                else
                    changes.Add(ChangeOf(part, before, after) with { WaitSeconds = waits.GetValueOrDefault(step) });
            }
            if (changes.Count > 0)
                plan.Add(new Planned(step, changes));
            return null;
        }
    }

    /// <summary>Ends on the copy the quarantines that <see cref="ChangeAsync"/> will wait for.</summary>
    /// <returns>False: there are none.</returns>
    private static async Task<bool> SkipQuarantinesAsync(
        ClusterRegistry dryRun, List<(ObjectStep Step, ErrorBody Error)> refused, Dictionary<ObjectStep, int> waits,
        CancellationToken cancel)
    {
        var skipped = false;
        foreach (var (step, error) in refused)
        {
            if (await dryRun.Vips.Quarantine.WaitAsync(error, cancel) is { } seconds)
                (waits[step], skipped) = (Math.Max(seconds, waits.GetValueOrDefault(step)), true);
        }
        return skipped;
    }

    /// <summary>Trying again does not help against a quarantine that the request itself would begin.</summary>
    private static ErrorBody WithTwoStepRemedy(ErrorBody error, Snapshot start) => error.Code == VipQuarantine.ErrorCode
        && start.VipsAt(IPAddress.Parse(error.Value!)).FirstOrDefault() is { } owner
            ? error with
            {
                Message = $"addresses '{error.Value}': the holder of floating VIP '{owner.Name}' may keep this address for minutes " +
                    "after it is removed (store-loss: hold-all)",
                Remedy = $"change only the name, or use two steps: remove the address from '{owner.Name}' or run " +
                    $"'overlaynet floating-vip rm {owner.Name}', then {error.Remedy}",
            }
            : error;

    private static ObjectChange ChangeOf(ObjectStep step, FoundObject? before, FoundObject? after) => new()
    {
        Kind = step.Kind,
        Name = step.Name,
        Network = step.Network,
        Before = before?.Object,
        After = after?.Object,
        Adopted = before is { Set: null } && after is { Set: not null },
    };

    /// <summary>Without those that only follow from another: a service on a network that is refused itself.</summary>
    private static List<ApplyProblem> Problems(List<(ObjectStep Step, ErrorBody Error)> refused)
    {
        var causes = refused.ToLookup(refusal => ((string?)refusal.Step.Kind, (string?)refusal.Step.Name), refusal => refusal.Step);
        return
        [
            .. refused.Where(refusal => refusal.Error.Code != ErrorCodes.NotFound
                    || causes[(refusal.Error.Field, refusal.Error.Value)].All(cause => cause == refusal.Step))
                .OrderBy(refusal => refusal.Step.Object ?? int.MaxValue)
                .Select(refusal => new ApplyProblem { Object = refusal.Step.Object, Error = refusal.Error }),
        ];
    }

    private static async Task<ApplyReport> MakeAsync(ClusterRegistry registry, List<Planned> plan, ApplyReport report,
        CancellationToken cancel)
    {
        var done = new List<ObjectChange>();
        // What we have written ourselves is no news. Floating VIPs of one group are changed with each other.
        var written = new Dictionary<object, long>();
        ErrorBody? stopped = null;
        foreach (var (step, changes) in plan)
        {
            try
            {
                cancel.ThrowIfCancellationRequested();
                if (changes is [var change] && step.Parts is [_] && (step.Find(registry.Current) is null) != (change.Before is null))
                    throw Refuse.Conflict("changed-meanwhile", step.Kind, step.Name,
                        $"the object was {(change.Before is null ? "created" : "removed")} by someone else while this command was running",
                        "review the changes with --dry-run, then repeat the command");
                var keys = step.Parts.ConvertAll(part => part.Group ?? (object)part.Identity);
                var revision = await ChangeAsync(registry, step, keys.Max(key => written.GetValueOrDefault(key, report.Revision)), cancel);
                keys.ForEach(key => written[key] = revision);
                done.AddRange(changes.Select(one => one with { Done = true }));
            }
            catch (RegistryException e)
            {
                stopped = e.Error;
                break;
            }
        }
        return report with { Changes = [.. done, .. report.Changes.Skip(done.Count)], Stopped = stopped };
    }

    private static async Task<long> ChangeAsync(ClusterRegistry registry, ObjectStep step, long asOf, CancellationToken cancel)
    {
        while (true)
        {
            try
            {
                return await step.Change(registry, asOf, cancel);
            }
            catch (RegistryException e)
            {
                if (await registry.Vips.Quarantine.WaitAsync(e.Error, cancel) is null)
                    throw;
            }
        }
    }

    private static bool IsSame(WantedObject? before, WantedObject? after) =>
        JsonSerializer.SerializeToUtf8Bytes(before, OverlayNetJson.Default.WantedObject).AsSpan()
            .SequenceEqual(JsonSerializer.SerializeToUtf8Bytes(after, OverlayNetJson.Default.WantedObject));
}
