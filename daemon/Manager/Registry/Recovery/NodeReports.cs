using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Takes in what nodes report after a restore, recovery or rollback, so that running containers keep their network.</summary>
public sealed class NodeReports(RegistryCore core, NodeHeartbeats heartbeats, PeerRegistry peers)
{
    private const int MaxConflicts = 100;
    private static readonly TimeSpan MaxSilence = TimeSpan.FromSeconds(5);

    /// <summary>Idempotent. After the last part of its report, the node is no longer waited for.</summary>
    public async Task<AssertResponse> TakeAsync(string nodeId, AssertRequest report, string by, CancellationToken cancel)
    {
        if (report.Endpoints.FirstOrDefault(endpoint => endpoint.NodeId != nodeId) is { } foreign)
            throw Refuse.Invalid("invalid-field", "endpoints", foreign.Id, $"the endpoint belongs to another node, {foreign.NodeId}",
                "report only the endpoints of the calling node");
        var (restored, refused) = (new List<string>(), new List<string>());
        var isDeadEnd = report.Known is not null && new RegistryHistory(core).IsDeadEnd(nodeId, report.Known);
        // It may have started containers before it noticed the other managers.
        if (isDeadEnd && report.Part == 0)
            await core.WriteAsync(
                draft =>
                {
                    draft.WaitFor(nodeId);
                    return true;
                }, cancel);
        var recovery = core.Replica.State.Recovery;
        var knowsMore = !isDeadEnd && report.Known is { } known
            && (recovery.IsBehind(known) || core.Replica.State.Converted?.HasLost(known) == true);
        if (recovery.Expects(nodeId))
            await RemovePeersAsync(nodeId, report.RemovedPeers, by, cancel);
        // A restore compares peers itself, and may bring back on purpose what an earlier rollback lost.
        var isLostInRollback = knowsMore && core.Replica.ChangedAt(Keys.RolledBack) != 0;
        if (isLostInRollback)
            await RepeatAsync(nodeId, draft => ReportedPeers.Plan(draft, report), cancel);
        var living = report.Endpoints.Select(endpoint => endpoint.Id).Concat(report.Following).ToHashSet();
        if (report.Part == 0)
            await RepeatAsync(nodeId, draft => RemoveOne(draft, nodeId, endpoint => !living.Contains(endpoint.Id)
                && (report.Ended.Contains(endpoint.Id) || (knowsMore && endpoint.Netns.Length > 0))), cancel);

        foreach (var network in knowsMore ? report.Networks : [])
        {
            if (report.Endpoints.Any(endpoint => endpoint.NetworkId == network.Id))
                await RepeatAsync(nodeId, draft => ReportedNetworks.PlanName(draft, network), cancel);
            await RepeatAsync(nodeId, draft => ReportedNetworks.PlanEncryption(draft, network), cancel);
            await RepeatAsync(nodeId, draft => ReportedNetworks.PlanPolicy(draft, network), cancel);
        }
        foreach (var node in knowsMore ? report.Nodes : [])
            await TakeNodeAsync(nodeId, node, cancel);
        foreach (var endpoint in report.Endpoints.Where(endpoint => endpoint.Kind == EndpointKind.Container))
        {
            var wasMissing = core.Current.Endpoints.GetValueOrDefault(endpoint.Id) is null or { Unconfirmed: true };
            var confirmed = endpoint with { Unconfirmed = false };
            if (await KeepAsync(nodeId, confirmed, report, ReportedEndpoints.Plan, cancel) is { } error)
            {
                refused.Add($"{endpoint.Name}: {error.Message}");
                await NoteAsync(nodeId, ReportedEndpoints.Disconnected(core.Current, endpoint, error.Message), cancel);
            }
            else if (wasMissing && core.Current.Endpoints.ContainsKey(endpoint.Id))
            {
                restored.Add(endpoint.Id);
                core.Record(Kinds.Endpoint, "reassert", endpoint.Name, by, core.Current.Revision, EndpointPlans.Addresses(endpoint));
            }
            else if (knowsMore)
            {
                await RepeatAsync(nodeId, draft => ReportedSettings.Plan(draft, endpoint, report), cancel);
            }
        }
        // Whatever is refused here is listed as a conflict when its own node reports it.
        foreach (var endpoint in report.Others.Where(endpoint => knowsMore && endpoint.Kind == EndpointKind.Container))
            await KeepAsync(nodeId, endpoint, report, ReportedEndpoints.PlanUnconfirmed, cancel);

        if (!report.More)
            await RepeatAsync(nodeId, draft => Finish(draft, nodeId), cancel);
        return new AssertResponse
        {
            Restored = restored,
            Refused = refused,
            Revision = core.Current.Revision,
            Accepted = recovery.Expects(nodeId),
            LostInRollback = isLostInRollback,
            Discarded = report.Known is not null && new DivergenceRegistry(core).Lineage.Lacks(report.Known),
        };
    }

    /// <summary>Lists a conflict in <c>status</c>, <c>doctor</c> and the event log.</summary>
    public async Task NoteAsync(string nodeId, RestoreConflict conflict, CancellationToken cancel)
    {
        var written = await core.WriteAsync(draft => Note(draft, nodeId, conflict), cancel);
        core.Record("registry", "conflict", conflict.Object, "restore", written.Revision, conflict.Message);
    }

    internal static RestoreConflict Note(Draft draft, string nodeId, RestoreConflict conflict)
    {
        var node = draft.Snapshot.Nodes.GetValueOrDefault(nodeId) ?? throw Refuse.NodeUnknown(nodeId);
        var earlier = (node.Conflicts ?? []).Where(one => one.Message != conflict.Message);
        draft.Put(node with { Conflicts = [.. earlier.TakeLast(MaxConflicts - 1), conflict with { AtUnixMs = draft.NowUnixMs }] });
        return conflict;
    }

    /// <inheritdoc cref="ConflictUpkeep.Plan"/>
    public Task UpdateConflictsAsync(CancellationToken cancel)
    {
        if (!core.Current.Nodes.Values.Any(node => node.Conflicts is [_, ..]))
            return Task.CompletedTask;
        var skewMs = heartbeats.NodeLags().Max(node => node.ClockSkewMs) ?? 0;
        return core.WriteAsync(
            draft =>
            {
                ConflictUpkeep.Plan(draft, (long)skewMs);
                return true;
            }, cancel);
    }

    /// <summary>Takes one step towards listing a node that no member has reported, and holding allocation for its containers.</summary>
    internal async Task WaitForLostAsync(Node node, CancellationToken cancel)
    {
        try
        {
            await core.WriteAsync(draft => ReportedNodes.PlanLost(draft, node, IsRunning), cancel);
        }
        catch (RegistryException e) when (e.Status is StatusCodes.Status400BadRequest or StatusCodes.Status409Conflict)
        {
            // A member has its name or address, which 'join' on that node says.
        }
    }

    /// <summary>Only an operator readmits a removed peer, never a restore or rollback.</summary>
    private async Task RemovePeersAsync(string nodeId, IReadOnlyList<string> secretHashes, string by, CancellationToken cancel)
    {
        foreach (var peer in core.Current.Peers.Values.Where(peer => secretHashes.Contains(peer.SecretHash)))
        {
            await NoteAsync(nodeId, RestoreConflicts.Of(peer.Name,
                $"peer {peer.Name} was removed before the restore or rollback, and stays removed",
                "to peer the clusters again, start with 'overlaynet peer token create'"), cancel);
            try
            {
                await peers.RemoveAsync(peer.Name, by, cancel);
            }
            catch (RegistryException e) when (e.Status == StatusCodes.Status404NotFound)
            {
                // Another node's report was first.
            }
        }
    }

    private bool IsRunning(string nodeId) => heartbeats.SinceHeard(nodeId) < MaxSilence || core.Options.IsRunningManager(nodeId);

    /// <summary>Keeps a container with its services, or else without those that the registry refuses.</summary>
    /// <returns>Why the container itself was refused; null: it was not.</returns>
    private async Task<ErrorBody?> KeepAsync(string nodeId, Endpoint endpoint, AssertRequest report,
        Func<Draft, Endpoint, AssertRequest, RestoreConflict?> plan, CancellationToken cancel)
    {
        var reason = await RepeatAsync(nodeId, draft => plan(draft, endpoint, report), cancel);
        while (reason?.Code == Draft.SubnetFull
            && (await core.WriteAsync(draft => ReportedEndpoints.MakeRoom(draft, endpoint), cancel)).Value)
            reason = await RepeatAsync(nodeId, draft => plan(draft, endpoint, report), cancel);
        if (reason is null || report.Services.Count == 0)
            return reason;
        if (await RepeatAsync(nodeId, draft => plan(draft, endpoint, report with { Services = [] }), cancel) is { } error)
            return error;
        if (report.Services.FirstOrDefault(one => endpoint.Serves(one.Id) && !core.Current.Services.ContainsKey(one.Id)) is { } lost)
            await NoteAsync(nodeId, RestoreConflicts.Of(lost.Name,
                $"service '{lost.Name}' could not be kept, so its running containers no longer serve it: {reason.Message}",
                $"{reason.Remedy}; then create the service again, and restart its containers or attach them again"), cancel);
        return null;
    }

    private async Task TakeNodeAsync(string reporter, Node node, CancellationToken cancel)
    {
        bool IsHeard(string id) => id == reporter || IsRunning(id);
        await RepeatAsync(reporter, draft => node.Id != reporter && IsHeard(node.Id) ? null : ReportedNodes.PlanKey(draft, node), cancel);
        if (node.Id == reporter)
            await RepeatAsync(reporter, draft => ReportedNodes.PlanDemotion(draft, node), cancel);
        else if (core.Current.Nodes.ContainsKey(node.Id))
            await RepeatAsync(reporter, draft => IsHeard(node.Id) ? null : ReportedNodes.PlanAddress(draft, node), cancel);
        else if (await RepeatAsync(reporter, draft => ReportedNodes.PlanMissing(draft, node, IsHeard), cancel) is { } error)
            await NoteAsync(reporter, RestoreConflicts.Of(node.Name,
                $"node '{node.Name}' ({node.Id}) is missing from the restored cluster state and could not be kept, so its containers " +
                    $"are unreachable until it joins again: {error.Message}",
                "remove the other node with 'overlaynet node rm --force ID', then run 'overlaynet join' on this one"), cancel);
    }

    /// <summary>Commits one step after another, until the plan has nothing left to change.</summary>
    /// <returns>Why a step was refused; null: none was.</returns>
    private async Task<ErrorBody?> RepeatAsync(string nodeId, Func<Draft, RestoreConflict?> step, CancellationToken cancel)
    {
        try
        {
            while (true)
            {
                var ((isDone, conflict), revision) = await core.WriteAsync(
                    draft =>
                    {
                        draft.IsRestoring = true;
                        // A move to etcd loses nothing and waits for nobody: what is missing then was removed, and must not come back.
                        var found = draft.State.Recovery.Expects(nodeId) ? step(draft) : null;
                        return (draft.IsEmpty, found is null ? null : Note(draft, nodeId, found));
                    }, cancel);
                if (conflict is not null)
                    core.Record("registry", "conflict", conflict.Object, "restore", revision, conflict.Message);
                if (isDone)
                    return null;
            }
        }
        catch (RegistryException e) when (e.Status is StatusCodes.Status400BadRequest or StatusCodes.Status409Conflict)
        {
            return e.Error;
        }
    }

    private static RestoreConflict? RemoveOne(Draft draft, string nodeId, Func<Endpoint, bool> hasEnded)
    {
        if (draft.Snapshot.Nodes.TryGetValue(nodeId, out var node)
            && draft.Snapshot.EndpointsOf(node).FirstOrDefault(one => one.Kind == EndpointKind.Container && hasEnded(one)) is { } ended)
            EndpointPlans.RemoveContainer(draft, ended);
        return null;
    }

    private static RestoreConflict? Finish(Draft draft, string nodeId)
    {
        RemoveOne(draft, nodeId, endpoint => endpoint.Unconfirmed);
        if (draft.IsEmpty)
            draft.StopWaitingFor(nodeId);
        draft.GuardUnchanged(Keys.NodeMembers(nodeId));
        return null;
    }
}
