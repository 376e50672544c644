using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.Daemon.Managers;

/// <summary>
/// Carries out <c>node demote</c>, <c>node rm</c> and <c>leave</c>, one node at a time: checks the <see cref="DepartureRule"/>, changes
/// the registry, and removes the node's etcd member. After that the host may be switched off.
/// </summary>
/// <param name="isServing">Whether the daemon of the manager with this id answers requests from the store.</param>
internal sealed class ManagerRemoval(
    ManagerStore store, ClusterRegistry registry, string selfId, Func<string, bool> isServing, TimeProvider time)
{
    /// <summary>The registry has the change, but the node's etcd member still votes.</summary>
    public const string PendingCode = "departure-pending";

    private static readonly TimeSpan MemberTimeout = TimeSpan.FromSeconds(20), RetryInterval = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan MaxHeartbeatAge = TimeSpan.FromSeconds(5);
    private readonly SemaphoreSlim _oneAtATime = new(1, 1);

    public bool IsRunning => _oneAtATime.CurrentCount == 0;

    /// <summary>Checks the departure of several nodes together, and changes nothing.</summary>
    /// <returns>The nodes in the order in which they can leave.</returns>
    /// <exception cref="RegistryException">They cannot all leave.</exception>
    public async Task<IEnumerable<Node>> PlanAsync(IReadOnlyList<Node> nodes, CancellationToken cancel)
    {
        if (nodes.Where(node => node.Role == NodeRole.Manager).ToList() is not [_, ..] leaving)
            return nodes;
        var managers = StatesOf(registry.Current, await MembersAsync(cancel));
        return DepartureRule.Refusal(managers, leaving) is { } refusal ? throw refusal : DepartureRule.Order(managers, nodes, selfId);
    }

    /// <param name="write">Changes the registry. Its transaction calls the given check if the node is a manager at that time.</param>
    /// <exception cref="RegistryException">Refused, with nothing changed; or <see cref="PendingCode"/>.</exception>
    public async Task<Written<Node>> RunAsync(Node node, Func<Action<Snapshot>, Task<Written<Node>>> write, CancellationToken cancel)
    {
        if (node.Role != NodeRole.Manager)
            return await write(_ => throw Changed(node));
        await _oneAtATime.WaitAsync(cancel);
        try
        {
            var known = registry.Current;
            var members = await MembersAsync(cancel);
            var refusal = DepartureRule.Refusal(StatesOf(known, members), [node]);
            var written = await write(current =>
            {
                // Another manager may have accepted a departure since the members were read.
                if ((Roles(current).SetEquals(Roles(known)) ? refusal : Changed(node)) is { } reason)
                    throw reason;
            });
            var remaining = known.Managers.Select(manager => manager.Id).Except([node.Id]).ToHashSet();
            await RemoveMembersAsync(node,
                [.. members.Where(m => m.Member.Name.Length > 0 && !remaining.Contains(m.Member.Name)).Select(m => m.Member.ID)], cancel);
            return written;
        }
        finally
        {
            _oneAtATime.Release();
        }
    }

    private static HashSet<(string, long)> Roles(Snapshot snapshot) =>
        [.. snapshot.Managers.Select(manager => (manager.Id, manager.RoleSinceUnixMs))];

    private static RegistryException Changed(Node node) => Refuse.Conflict(ErrorCodes.ManagersNotReady, "node", node.Name,
        "another command is changing the managers", "try again");

    private async Task RemoveMembersAsync(Node node, HashSet<ulong> ids, CancellationToken cancel)
    {
        var started = time.GetTimestamp();
        while (ids.Count > 0 && store.Etcd is { } etcd && !await EtcdMembers.TryRemoveAllAsync(etcd, m => ids.Contains(m.ID), cancel))
        {
            if (time.GetElapsedTime(started) > MemberTimeout)
                throw new RegistryException(StatusCodes.Status504GatewayTimeout, new ErrorBody
                {
                    Code = PendingCode,
                    Message = $"node '{node.Name}' is no longer a manager, but etcd still needs its vote, because another manager failed",
                    Remedy = $"keep {node.Name} running until 'overlaynet node ls --managers' shows that all managers are reachable",
                });
            await Task.Delay(RetryInterval, time, cancel);
        }
    }

    private async Task<IReadOnlyList<MemberState>> MembersAsync(CancellationToken cancel)
    {
        try
        {
            return store is { IsExternal: false, Etcd: { } etcd } ? await EtcdMembers.ListAsync(etcd, cancel) : [];
        }
        catch (RegistryStoreException e)
        {
            throw Refuse.Unavailable(e);
        }
    }

    /// <param name="members">None with SQLite, which only this manager has, and with an external etcd, which any manager can use.</param>
    private List<ManagerState> StatesOf(Snapshot known, IReadOnlyList<MemberState> members) =>
    [
        .. from node in known.Managers
           let member = members.FirstOrDefault(member => member.Member.Name == node.Id)
           let hasStore = members.Count == 0 && (store.IsExternal ? isServing(node.Id) : node.Id == selfId)
           select new ManagerState(node)
           {
               Votes = member?.Votes ?? hasStore,
               IsReachable = member?.Reachable ?? hasStore,
               IsServing = isServing(node.Id),
               IsRunning = node.Id == selfId || registry.Heartbeats.Silence(node.Id) < MaxHeartbeatAge,
           },
    ];
}
