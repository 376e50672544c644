using OverlayNet.Contracts;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel;
using Written = (OverlayNet.Contracts.Endpoint Endpoint, long Revision);

namespace OverlayNet.Daemon.Agent;

/// <summary>
/// Writes this node's endpoints: to the registry if a manager takes the write, and otherwise to the journal. An endpoint that has a
/// journal entry is written only there, which keeps its changes in order. A write returns when the node's snapshot shows it.
/// </summary>
internal sealed partial class EndpointWriter(string nodeId, RegistryClient registry, SnapshotFollower follower, ManagerContact contact,
    EndpointJournal journal, JournalCommitter committer, AddressReserve reserve, EventLogger events, TimeProvider time,
    ILogger<EndpointWriter> logger)
{
    private static readonly TimeSpan SnapshotTimeout = TimeSpan.FromSeconds(15), ManagerSilence = TimeSpan.FromSeconds(5);

    // A manager that counts as away may have just returned.
    private static readonly TimeSpan LastChance = TimeSpan.FromSeconds(2), RemovalChance = TimeSpan.FromMilliseconds(250);

    // The endpoints that the previous run of the daemon left.
    private readonly HashSet<string> _inherited = [.. follower.Current.BackendsOn(nodeId).Select(backend => backend.Endpoint.Id)];

    /// <summary>Where a write is expected to go.</summary>
    private enum Route
    {
        /// <summary>The node cannot make it alone, so it waits for a manager.</summary>
        Registry,
        Either,

        /// <summary>Even while a manager answers.</summary>
        Journal,
    }

    /// <summary>A container that ran on this node before gets addresses from the reserve if no manager gives it any.</summary>
    public async Task<Written> CreateAsync(EndpointCreateRequest request, CancellationToken cancellation)
    {
        if (follower.Current.Nodes.TryGetValue(nodeId, out var node))
        {
            WitnessRules.RefuseContainers(node);
            HostCapacity.Check(follower.Current, node, request, HostIPv6.IsInKernel);
        }
        var isRestart = registry.Session is not { IsCopy: true } && reserve.IsRestart(request);
        var hasAddresses = isRestart && HasAddresses(request);
        // A fixed address comes straight from the reserve, so that it belongs to this node at every moment.
        var isFixed = hasAddresses && (request.Ip ?? request.Ip6) is not null;
        if (!isFixed && (!contact.IsAway || (follower.Silent <= ManagerSilence && !isRestart)))
            await committer.WaitForRemovalsAsync();
        try
        {
            var created = await WriteAsync(request.Id, isFixed ? Route.Journal : hasAddresses ? Route.Either : Route.Registry,
                limit => registry.CreateEndpointAsync(request, limit),
                async mayBeRegistered => isRestart ? await RestartAsync(request, mayBeRegistered) : null, cancellation);
            reserve.Track();
            return created;
        }
        catch (RegistryException e) when (ManagerContact.IsUnanswered(e) && Reserves.IsEnabled(follower.Committed, nodeId))
        {
            throw new RegistryException(e.Status, e.Error with
            {
                Message = $"{e.Message}; this node has no reserved address for the container, so starting it needs a manager",
            }, e);
        }
    }

    // Repeating an update that was committed after all does no harm.
    public Task<Written> UpdateAsync(string id, EndpointUpdateRequest request) => WriteAsync(id, Route.Either,
        limit => registry.UpdateEndpointAsync(id, request, limit), async _ => await QueueUpdateAsync(id, request));

    /// <returns>A revision from which on this node's snapshot does not show the endpoint.</returns>
    public async Task<long> RemoveAsync(Endpoint endpoint) => (await WriteAsync(endpoint.Id, Route.Either,
        async limit => (endpoint, await registry.DeleteEndpointAsync(endpoint.Id, limit)),
        async _ => await QueueRemovalAsync(endpoint))).Revision;

    /// <summary>Queues the removal of an endpoint whose namespace is gone.</summary>
    public void Withdraw(string endpointId, string reason)
    {
        // On a copy of the node's machine every namespace is missing. Without a manager a copy looks like a reboot, but its journal
        // is never committed, because it never gets the node's session.
        if (registry.Session is { IsOurs: false } session && (session.IsCopy || session.Refusal is not null || !contact.IsAway))
            return;
        lock (journal.Gate)
        {
            // A container that has started again meanwhile has the same endpoint id, and a new namespace.
            if ((journal.Find(endpointId) is { } entry ? entry.Edit.Endpoint : follower.Committed.Endpoints.GetValueOrDefault(endpointId))
                is { } endpoint && !HasNamespace(endpoint))
                Queue(endpoint, reason, durably: false);
        }
    }

    /// <summary>The way of every write.</summary>
    /// <param name="queue">Records it in the journal, and is told whether a manager may have it too. Null: it needs a manager.</param>
    private async Task<Written> WriteAsync(string id, Route route, Func<CancellationToken, Task<Written>> send,
        Func<bool, Task<Written?>> queue, CancellationToken cancellation = default)
    {
        // On a copy of the node's machine, the journal would never be committed.
        var isCopy = registry.Session is { IsCopy: true };
        var isLocal = journal.Find(id) is not null || (!isCopy && (contact.IsAway || route == Route.Journal));
        if (isLocal && await queue(false) is { } queued)
            return queued;
        if (journal.Find(id) is { } previous)
            throw Refuse.Unavailable(
                $"the container's previous endpoint {previous.Name} is not removed yet: {previous.Refusal ?? "no answer"}");
        try
        {
            var timeout = contact.IsAway && follower.Silent > ManagerSilence ? LastChance
                : route == Route.Registry ? (TimeSpan?)null : ManagerContact.WriteTimeout;
            while (true)
            {
                var incarnation = follower.Committed.Incarnation;
                var written = await contact.WriteAsync(send, timeout, cancellation);
                if (!await IsSupersededAsync(incarnation, written.Revision))
                    return written;
            }
        }
        catch (RegistryException e) when (!isCopy && (ManagerContact.IsUnanswered(e)
            || e.Error.Code is "node-not-active" or Draft.SubnetFull or "address-taken" or Refuse.IdentityInUse))
        {
            if (await queue(ManagerContact.IsUnanswered(e)) is { } second)
                return second;
            throw;
        }
    }

    private async Task<Written> QueueUpdateAsync(string id, EndpointUpdateRequest request)
    {
        PendingChange entry;
        Endpoint after;
        lock (journal.Gate)
        {
            var draft = new Draft(RegistryState.Of(follower.Current), time.GetUtcNow().ToUnixTimeMilliseconds(), TimeSpan.Zero);
            var before = draft.Require(Kinds.Endpoint, id, id);
            after = EndpointUpdate.Plan(draft, before, request);
            // Recording it would cause another apply, which may ask for the same update again.
            if (ReferenceEquals(after, before))
                return (after, draft.Snapshot.Revision);
            entry = journal.Update(after, request);
        }
        return await CommittedAsync(entry, after);
    }

    private async Task<Written> QueueRemovalAsync(Endpoint endpoint)
    {
        if (Queue(endpoint, "it was detached, and no manager has confirmed that yet", durably: true) is { } entry)
            await WaitForCommitAsync(entry, contact.IsAway ? RemovalChance : ManagerContact.WriteTimeout);
        return (endpoint, follower.Committed.Revision);
    }

    /// <returns>Null: the reserve has no addresses for the container.</returns>
    private async Task<Written?> RestartAsync(EndpointCreateRequest request, bool mayBeRegistered)
    {
        PendingChange entry;
        Endpoint? endpoint;
        lock (journal.Gate)
        {
            // The unanswered request was committed after all.
            if (journal.Find(request.Id) is null && mayBeRegistered && follower.Current.Endpoints.TryGetValue(request.Id, out endpoint))
                return (endpoint, follower.Committed.Revision);
            endpoint = reserve.Plan(request);
            // After a reboot, containers may start before the first resync has found that their old endpoints have ended.
            if (endpoint is null && RemoveEnded(withUnfinished: false))
                endpoint = reserve.Plan(request);
            if (endpoint is null && RemoveEnded(withUnfinished: true))
                endpoint = reserve.Plan(request);
            if (endpoint is null)
                return null;
            entry = journal.Create(endpoint, mayBeRegistered);
            reserve.Track();
        }
        Log.Restarted(logger, endpoint.Id, endpoint.Name, EndpointPlans.Addresses(endpoint));
        return await CommittedAsync(entry, endpoint);
    }

    private bool HasAddresses(EndpointCreateRequest request)
    {
        lock (journal.Gate)
        {
            try
            {
                return reserve.Plan(request) is not null || Restartable().Any(endpoint => HasEnded(endpoint, withUnfinished: true));
            }
            catch (RegistryException)
            {
                // The snapshot may lag; a manager decides.
                return false;
            }
        }
    }

    private bool RemoveEnded(bool withUnfinished)
    {
        var ended = Restartable().Where(endpoint => HasEnded(endpoint, withUnfinished)).ToList();
        ended.ForEach(endpoint => Queue(endpoint, "its network namespace no longer exists", durably: true));
        return ended.Count > 0;
    }

    private IEnumerable<Endpoint> Restartable() => follower.Current is var snapshot && snapshot.Nodes.TryGetValue(nodeId, out var node)
        ? snapshot.EndpointsOf(node).Where(Reserves.IsRestartable)
        : [];

    /// <param name="withUnfinished">Also what Docker was starting before this daemon began. It creates the namespace last.</param>
    private bool HasEnded(Endpoint endpoint, bool withUnfinished) =>
        (!RuntimeLabels.IsConfiguredByRuntime(endpoint) || (endpoint.State != EndpointState.Starting && endpoint.Netns.Length > 0)
            || (withUnfinished && _inherited.Contains(endpoint.Id)))
        && !HasNamespace(endpoint);

    private static bool HasNamespace(Endpoint endpoint)
    {
        if (endpoint.Netns.Length == 0)
            return false;
        try
        {
            NamespaceIdentity.Open(endpoint.Netns, endpoint.NetnsIdentity).Dispose();
            return true;
        }
        catch (KernelException)
        {
            return false;
        }
    }

    private PendingChange? Queue(Endpoint endpoint, string reason, bool durably)
    {
        var entry = journal.Remove(endpoint.Id, durably);
        Log.Gone(logger, endpoint.Id, endpoint.Name, reason);
        events("endpoint", "withdraw", endpoint.Name, reason, follower.Committed.Revision);
        return entry;
    }

    /// <summary>While a manager answers, a write to the journal waits for its commit, so that other nodes know of it in time.</summary>
    private async Task<Written> CommittedAsync(PendingChange entry, Endpoint endpoint)
    {
        if (!contact.IsAway)
            await WaitForCommitAsync(entry, ManagerContact.WriteTimeout);
        var snapshot = follower.Current;
        return snapshot.Endpoints.TryGetValue(endpoint.Id, out var current)
            ? (current, snapshot.Revision)
            : throw Refuse.NotFound(Kinds.Endpoint, endpoint.Name, "the endpoint was removed while it was being set up",
                "see 'overlaynet events', and start the container again");
    }

    private async Task WaitForCommitAsync(PendingChange entry, TimeSpan timeout) =>
        await ((Task)Task.WhenAny(entry.Done.Task, entry.Postponed.Task)).WaitAsync(timeout, time)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    /// <summary>Waits until the snapshot shows a write, or belongs to another generation, to which the write must be sent again.</summary>
    private async Task<bool> IsSupersededAsync(long incarnation, long revision)
    {
        using var timeout = new CancellationTokenSource(SnapshotTimeout, time);
        try
        {
            return !await follower.ReachAsync(incarnation, revision, timeout.Token);
        }
        catch (OperationCanceledException)
        {
            // The wait for the kernel that follows times out too, and that one is rolled back.
            return false;
        }
    }

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Warning, "endpoint {Id} ({Name}): removed from its network: {Reason}")]
        public static partial void Gone(ILogger logger, string id, string name, string reason);

        [LoggerMessage(2, LogLevel.Information, "endpoint {Id} ({Name}): created with {Addresses} from this node's reserve")]
        public static partial void Restarted(ILogger logger, string id, string name, string addresses);
    }
}
