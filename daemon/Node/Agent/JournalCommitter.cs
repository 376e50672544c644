using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Agent;

/// <summary>Sends the journal to the registry. Each entry has its own job, so one that is refused holds up no other.</summary>
internal sealed partial class JournalCommitter(string nodeId, EndpointJournal journal, RegistryClient registry, SnapshotFollower follower,
    ManagerContact contact, RemoteReadiness remotes, EventLogger events, TimeProvider time, ILogger<JournalCommitter> logger)
{
    private static readonly TimeSpan Retry = TimeSpan.FromMilliseconds(500), RemovalTimeout = TimeSpan.FromSeconds(2);

    public Loop Loop => Loop.Endless(JournalFiles.Name, async stop =>
    {
        await foreach (var entry in journal.Added.ReadAllAsync(stop))
            _ = Supervisor.JobAsync(JournalFiles.Name, entry.Id, job => CommitUntilDoneAsync(entry, job), stop, time);
    });

    /// <summary>Gives queued removals a moment to finish, so that a restarted container gets its name and address back.</summary>
    public async Task WaitForRemovalsAsync() => await Task.WhenAll(journal.Removals.Select(entry => entry.Done.Task))
        .WaitAsync(RemovalTimeout, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    /// <summary>One attempt.</summary>
    /// <returns>False: the next attempt should wait.</returns>
    public async Task<bool> CommitAsync(PendingChange entry, CancellationToken cancellation)
    {
        if (journal.BeginCommit(entry) is not { } edit)
            return true;
        try
        {
            var incarnation = follower.Committed.Incarnation;
            var revision = await SendAsync(entry.Id, edit, cancellation);
            if (!await follower.ReachAsync(incarnation, revision, cancellation))
                return await CommitAsync(entry, cancellation);
            // After a crash, either the journal or the snapshot on disk must say that the addresses are in use.
            if (edit.IsCreation)
                follower.Save();
            // Completing the entry unblocks its addresses, so other nodes must first know which container has them.
            if (edit.Endpoint is { } created && entry.Predecessors.Any(old => !ReusedAddresses.IsSameContainer(old, created)))
                await remotes.WaitAsync(created, revision).WaitAsync(cancellation);
            if (edit.IsRemoval && entry.Netns.Length > 0 && journal.Find(entry.Id)?.Edit.IsRemoval == true)
                Supervisor.Guard(JournalFiles.Name, entry.Netns,
                    () => ResolvConf.Release(entry.Id, entry.Netns, follower.Current.ContainersOn(nodeId), follower.Current));
            journal.Complete(entry, edit);
            Log.Committed(logger, entry.Id, entry.Name, edit.IsRemoval ? "removal" : edit.IsCreation ? "creation" : "update", revision);
            return true;
        }
        catch (RegistryException e)
        {
            if (edit.Endpoint is { } endpoint && Resolve(entry, edit, endpoint, e))
                return true;
            // Once per change of reason: managers may be gone for hours.
            if (entry.Refusal != e.Message)
                Log.Postponed(logger, entry.Id, entry.Name, e.Message);
            entry.Refusal = e.Message;
            entry.Postponed.TrySetResult();
            return false;
        }
    }

    private async Task CommitUntilDoneAsync(PendingChange entry, CancellationToken cancellation)
    {
        while (!entry.Done.Task.IsCompleted)
        {
            // What was never sent needs no removal, so a container that keeps crashing does not fill the journal.
            var isDue = entry.Edit.IsRemoval || !contact.IsAway;
            if (isDue && entry.Edit.IsCreation)
                await WaitForRemovalsAsync();
            if (!isDue || !await CommitAsync(entry, cancellation))
                await Task.Delay(Retry, time, cancellation);
        }
    }

    private Task<long> SendAsync(string id, EndpointEdit edit, CancellationToken cancellation) => contact.WriteAsync(async limit =>
    {
        if (edit.Endpoint is not { } endpoint)
            return await registry.DeleteEndpointAsync(id, limit);
        if (edit.Update is { } update)
            return (await registry.UpdateEndpointAsync(id, update, limit)).Revision;
        try
        {
            return (await registry.SendAsync(AgentsApi.CommitEndpoint.For(endpoint.NodeId), endpoint, limit)).Revision;
        }
        catch (RegistryException e) when (e.Error.Code == "endpoint-differs")
        {
            // The container's previous endpoint, or the result of a request whose answer was lost.
            await registry.DeleteEndpointAsync(id, limit);
            return (await registry.SendAsync(AgentsApi.CommitEndpoint.For(endpoint.NodeId), endpoint, limit)).Revision;
        }
    }, timeout: null, cancellation);

    /// <summary>Deals with the refusal of a creation or an update.</summary>
    /// <returns>False: the same change is to be sent again later.</returns>
    private bool Resolve(PendingChange entry, EndpointEdit edit, Endpoint endpoint, RegistryException refusal)
    {
        var (code, snapshot) = (refusal.Error.Code, follower.Committed);
        var rivals = snapshot.Networks.TryGetValue(endpoint.NetworkId, out var network)
            ? snapshot.EndpointsOf(network).Where(other => other.Id != endpoint.Id && (code == "name-taken"
                ? other.Name == endpoint.Name
                : other.Mac == endpoint.Mac || Reserves.AddressesOf(other).Intersect(Reserves.AddressesOf(endpoint)).Any()))
            : [];
        if (code is "name-taken" or "address-taken" or "mac-taken")
        {
            // An endpoint of this node that has ended here: its removal comes first.
            var ended = rivals.Where(other => other.NodeId == nodeId && !follower.Current.Endpoints.ContainsKey(other.Id)).ToList();
            ended.ForEach(other => journal.Remove(other.Id, durably: false));
            if (ended.Count > 0)
                return false;
        }
        if (code == "name-taken" && Renamed(edit, endpoint, refusal.Error) is { } renamed)
        {
            journal.Amend(entry, edit, renamed);
            events("endpoint", "name-taken", endpoint.Name, $"{refusal.Message}; the endpoint is named {renamed.Endpoint!.Name}",
                snapshot.Revision);
            return true;
        }
        // Unless the snapshot shows who has the address, the obstacle may be a delayed request of this node.
        var isFinal = edit.IsCreation
            ? code is "network-gone" or "id-taken"
                || (code is "address-taken" or "mac-taken" && (rivals.Any() || IsUsedElsewhere(snapshot, endpoint)))
            : refusal.Status is StatusCodes.Status400BadRequest or StatusCodes.Status404NotFound || code is "name-taken" or "node-too-old";
        if (!isFinal)
            return false;
        Log.Dropped(logger, entry.Id, entry.Name, refusal.Message);
        events("endpoint", edit.IsCreation ? "withdraw" : "problem", endpoint.Name,
            $"the managers refused a change that was made without them: {refusal.Message}", snapshot.Revision);
        journal.Complete(entry, edit);
        return true;
    }

    private bool IsUsedElsewhere(Snapshot snapshot, Endpoint endpoint) =>
        snapshot.Services.Values.Where(service => service.NetworkId == endpoint.NetworkId)
            .SelectMany(service => new[] { service.Vip4, service.Vip6 })
            .Concat(snapshot.Reservations.Values.Where(one => one.NetworkId == endpoint.NetworkId && one.NodeId != nodeId)
                .Select(one => one.Address))
            .Intersect(Reserves.AddressesOf(endpoint)).Any();

    /// <summary>The change without a name that was taken meanwhile. A container's name stays as an alias, as for any namesake.</summary>
    /// <returns>Null: there is no other name to try.</returns>
    private EndpointEdit? Renamed(EndpointEdit edit, Endpoint endpoint, ErrorBody error)
    {
        var (name, aliases) = (endpoint.Name, endpoint.Aliases.Where(alias => alias != error.Value).ToList());
        if (error.Field == "name")
        {
            var node = follower.Committed.Nodes.GetValueOrDefault(nodeId)?.Name ?? nodeId;
            var hasSuffix = name.EndsWith($"-{node}", StringComparison.Ordinal);
            name = hasSuffix ? ContainerNames.Unique(name[..^(node.Length + 1)], endpoint.Id) : ContainerNames.WithSuffix(name, node);
            if (!hasSuffix)
                aliases.Add(endpoint.Name);
            aliases.Remove(name);
        }
        return name == endpoint.Name && aliases.Count == endpoint.Aliases.Count
            ? null
            : new EndpointEdit(endpoint with { Name = name, Aliases = aliases },
                edit.Update is { } update ? update with { Name = name, Aliases = aliases } : null);
    }

    private static partial class Log
    {
        [LoggerMessage(2, LogLevel.Information, "endpoint {Id} ({Name}): {Change} committed to the cluster state, revision {Revision}")]
        public static partial void Committed(ILogger logger, string id, string name, string change, long revision);

        [LoggerMessage(3, LogLevel.Warning, "endpoint {Id} ({Name}): could not commit a change to the cluster state, will retry: {Reason}")]
        public static partial void Postponed(ILogger logger, string id, string name, string reason);

        [LoggerMessage(4, LogLevel.Error, "endpoint {Id} ({Name}): the managers refused a change that was made without them: {Reason}")]
        public static partial void Dropped(ILogger logger, string id, string name, string reason);
    }
}
