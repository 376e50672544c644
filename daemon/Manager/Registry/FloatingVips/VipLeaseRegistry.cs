using System.Runtime.CompilerServices;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// The leases of floating VIPs: read with quorum, written by commits guarded on exactly the revision the caller saw. Nothing here
/// relies on any clock of a manager; the rules are the agents' (docs/develop/internals/fencing.md).
/// </summary>
public sealed class VipLeaseRegistry(RegistryCore core)
{
    private static readonly TimeSpan HeartbeatInterval = TimeSpan.FromSeconds(1);

    /// <summary>The lease of a set as a majority of the registry has it now.</summary>
    /// <exception cref="RegistryException">503: the store does not answer.</exception>
    public async Task<VipLeaseReading> ReadAsync(string set, CancellationToken cancel)
    {
        try
        {
            var key = Keys.Lease(set);
            var page = await core.Replica.Store.RangeAsync(key, limit: 1, cancel: cancel);
            // Read after the page: a restore in between makes the incarnation too new, never too old.
            var incarnation = core.Replica.Store.Identity.Incarnation;
            return page.Items is [{ } item] && item.Key == key
                ? new VipLeaseReading
                {
                    Set = set,
                    Lease = LeaseTable.ReadLease(item),
                    Revision = item.ModRevision,
                    Incarnation = incarnation,
                }
                : new VipLeaseReading { Set = set, Incarnation = incarnation };
        }
        catch (RegistryStoreException e)
        {
            throw Refuse.Unavailable(e);
        }
    }

    /// <summary>Writes a lease if its key is still at the given revision of the given incarnation and its VIPs are as this manager knows
    /// them.</summary>
    /// <exception cref="RegistryException">The set or the holder does not exist, or the epoch does not follow; 503: the store
    /// refused.</exception>
    public async Task<VipLeaseCommitted> CommitAsync(string set, VipLeaseCommit request, string by = "local",
        CancellationToken cancel = default)
    {
        // Another store, or a later state of this one, may have granted the lease to another node.
        if (core.Options.IsRolledBack(core.Current.Incarnation))
            throw Refuse.Outdated();
        Snapshot snapshot;
        LeaseTable table;
        IReadOnlyList<FloatingVip> vips;
        List<Guard> asKnown;
        bool followsOwnCopy;
        var lease = request.Lease;
        lock (core.Replica.Gate)
        {
            var state = core.Replica.State;
            (snapshot, table) = (state.Snapshot, state.Leases);
            vips = FloatingVipRules.OfSet(snapshot, set);
            followsOwnCopy = HasNewestCopy(lease.Holder ?? table.Leases.GetValueOrDefault(set).Value?.Holder);
            // A manager that has yet to hear of a VIP's change must not let an address be kept that the change took away.
            asKnown = [.. vips.Select(vip => Kinds.Vip.Key(vip.Id)).Concat(followsOwnCopy ? [Keys.Lineage] : [])
                .Select(key => Guard.Unchanged(key, state.Key(key).Mod))];
        }
        if (vips.Count == 0 && !followsOwnCopy)
            throw Refuse.NotFound(Kinds.Vip, set);
        if (lease.Incarnation > request.GuardIncarnation || request.GuardIncarnation != core.Replica.Store.Identity.Incarnation
            || !(followsOwnCopy ? IsFree(snapshot, set, request) : IsAsDefined(snapshot, vips, request)))
            return new VipLeaseCommitted { Outcome = VipLeaseOutcome.Conflict };
        if (table.Leases.TryGetValue(set, out var known) && known.Revision == request.GuardRevision && !Follows(known.Value, lease))
            throw Refuse.Conflict("stale-epoch", "epoch", $"{lease.Incarnation}.{lease.Epoch}",
                "the managers refused a node's request to hold a floating VIP, because the request is not based on the current lease " +
                    $"(number {known.Value.Incarnation}.{known.Value.Epoch})",
                "read the floating VIP's current lease, then retry");

        var puts = new List<Put> { new(Keys.Lease(set), JsonSerializer.SerializeToUtf8Bytes(lease, OverlayNetJson.Default.VipLease)) };
        var moved = vips.Count > 0 && (!snapshot.VipHolders.TryGetValue(set, out var before)
            || before.NodeId != lease.Holder || before.Incarnation != lease.Incarnation || before.Epoch != lease.Epoch);
        if (moved)
        {
            puts.Add(new Put(Kinds.VipHolder.Key(set), JsonSerializer.SerializeToUtf8Bytes(new VipHolder
            {
                Set = set,
                NodeId = lease.Holder,
                Incarnation = lease.Incarnation,
                Epoch = lease.Epoch,
                Sources = lease.Holder is null ? [] : request.Sources,
                SinceUnixMs = core.Time.GetUtcNow().ToUnixTimeMilliseconds(),
            }, OverlayNetJson.Default.VipHolder)));
        }
        try
        {
            var result = await core.Replica.Store.CommitAsync(new Transaction
            {
                // A revision means nothing in a registry that was put in this one's place meanwhile.
                Incarnation = request.GuardIncarnation,
                Guards = [Guard.Unchanged(Keys.Lease(set), request.GuardRevision), .. asKnown],
                Puts = puts,
            }, cancel);
            if (result.Outcome == CommitOutcome.Committed && moved)
                RecordMove(vips, lease, by, result.Revision);
            return result.Outcome switch
            {
                CommitOutcome.Committed => new VipLeaseCommitted { Outcome = VipLeaseOutcome.Committed, Revision = result.Revision },
                CommitOutcome.GuardFailed or CommitOutcome.OtherIncarnation => new VipLeaseCommitted { Outcome = VipLeaseOutcome.Conflict },
                _ => new VipLeaseCommitted { Outcome = VipLeaseOutcome.Unknown },
            };
        }
        catch (RegistryStoreException e)
        {
            throw Refuse.Unavailable(e);
        }
    }

    /// <summary>
    /// Whether the caller has seen a later write of a lease than the registry has. A rollback that lost only renewals shows nowhere else,
    /// and the caller would never accept the older lease.
    /// </summary>
    public async Task<bool> HasLostAsync(string set, VipLeaseCommit request, CancellationToken cancel)
    {
        bool IsBehind()
        {
            lock (core.Replica.Gate)
            {
                var state = core.Replica.State;
                // A floating VIP that was made or changed since may have had its lease deleted.
                return request.GuardIncarnation == state.Leases.Incarnation && FloatingVipRules.OfSet(state.Snapshot, set)
                    .Select(vip => state.Key(Kinds.Vip.Key(vip.Id)).Mod).Append(state.Leases.Leases.GetValueOrDefault(set).Revision)
                    .All(revision => revision < request.GuardRevision);
            }
        }
        return IsBehind() && await core.Replica.ConfirmAsync(cancel) && IsBehind();
    }

    /// <summary>Writes a bid; the holder answers it by a release.</summary>
    public async Task PlaceBidAsync(string set, VipBid bid, CancellationToken cancel = default)
    {
        var snapshot = core.Current;
        var vips = FloatingVipRules.OfSet(snapshot, set);
        if (vips.Count == 0)
            throw Refuse.NotFound(Kinds.Vip, set);
        if (!snapshot.Nodes.TryGetValue(bid.NodeId, out var node) || vips[0].PriorityOf(node) == 0)
            throw Refuse.Conflict("not-a-candidate", "node", snapshot.Nodes.GetValueOrDefault(bid.NodeId)?.Name ?? bid.NodeId,
                "this node is not eligible to hold the floating VIP",
                $"choose one of {string.Join(", ", FloatingVipRules.Members(snapshot, vips[0]).Select(member => member.Name))}");
        try
        {
            var result = await core.Replica.Store.CommitAsync(new Transaction
            {
                Incarnation = snapshot.Incarnation,
                Guards = [.. vips.Select(StillThere)],
                Puts = [new Put(Keys.Bid(set, bid.NodeId), JsonSerializer.SerializeToUtf8Bytes(bid, OverlayNetJson.Default.VipBid))],
            }, cancel);
            if (result.Outcome != CommitOutcome.Committed)
                throw Refuse.Unavailable("could not record the node's request for the floating VIP lease: the floating VIP changed, " +
                    "or the cluster database did not confirm the write");
        }
        catch (RegistryStoreException e)
        {
            throw Refuse.Unavailable(e);
        }
    }

    /// <summary>An operator's move: asks the holder to release to a node, which then keeps the VIP whatever the priorities say.</summary>
    /// <exception cref="RegistryException">The node takes no part, or nobody holds the VIP.</exception>
    public async Task<FloatingVip> MoveAsync(string reference, string nodeReference, string by = "local",
        CancellationToken cancel = default)
    {
        var vip = Resolve.Vip(core.Current, reference);
        var node = Resolve.Node(core.Current, nodeReference);
        if (vip.Mode != FloatingVipMode.Fenced)
            throw Refuse.Conflict("not-fenced", "vip", vip.Name,
                "a floating VIP in plain VRRP mode cannot be moved by command; only priorities select the holder",
                "recreate the floating VIP with other priorities, or in fenced mode");
        if (core.Current.VipHolders.GetValueOrDefault(vip.LeaseSet)?.NodeId is null)
            throw Refuse.Conflict("no-holder", "vip", vip.Name, "no node holds this floating VIP, so it cannot be moved",
                $"run 'overlaynet floating-vip explain {vip.Name}' on the floating VIP's nodes");
        await PlaceBidAsync(vip.LeaseSet, new VipBid { NodeId = node.Id, Priority = vip.PriorityOf(node), Forced = true },
            cancel);
        core.Record(Kinds.Vip, "move", vip.Name, by, core.Current.Revision, $"move to {node.Name} requested");
        return vip;
    }

    /// <summary>
    /// Leases and bids of the sets a node takes part in, each at its newest; without end. Bids that are older than the watch are
    /// left out, unless they are newer than <paramref name="after"/>.
    /// </summary>
    /// <param name="after">The newest revision the watcher has seen of this incarnation; null: none.</param>
    public async IAsyncEnumerable<VipLeaseEvent> WatchAsync(string nodeId, long? after,
        [EnumeratorCancellation] CancellationToken cancel)
    {
        var sent = new Dictionary<string, long>(StringComparer.Ordinal);
        var bidsAfter = after ?? core.Replica.Leases.Revision;
        while (true)
        {
            var more = core.Replica.NextChange;
            var (snapshot, table) = (core.Current, core.Replica.Leases);
            foreach (var set in SetsOf(snapshot, nodeId).Union(HasNewestCopy(nodeId) ? table.Leases.Keys : []))
            {
                var lease = table.Leases.GetValueOrDefault(set);
                if (!sent.TryGetValue(set, out var revision) || revision != lease.Revision)
                {
                    sent[set] = lease.Revision;
                    yield return new VipLeaseEvent
                    {
                        Set = set,
                        Revision = table.Revision,
                        Reading = new VipLeaseReading
                        {
                            Set = set,
                            Lease = lease.Value,
                            Revision = lease.Revision,
                            Incarnation = table.Incarnation,
                        },
                    };
                }
                foreach (var bid in table.Bids.Values.Where(bid => bid.Value.Set == set && bid.Revision > bidsAfter)
                    .OrderBy(bid => bid.Revision))
                    yield return new VipLeaseEvent { Set = set, Revision = bid.Revision, Bid = bid.Value.Bid };
            }
            bidsAfter = table.Revision;
            await ChangeSignal.WaitAnyAsync([more], HeartbeatInterval, core.Time, cancel);
            if (!more.IsCompleted)
                yield return new VipLeaseEvent { Set = "", Revision = table.Revision };
        }
    }

    /// <summary>Whether a lease is for the floating VIPs as the registry has them.</summary>
    /// <exception cref="RegistryException">The holder is no candidate.</exception>
    private static bool IsAsDefined(Snapshot snapshot, IReadOnlyList<FloatingVip> vips, VipLeaseCommit request)
    {
        // After the restore of a backup from before its conversion, the last holder may still renew.
        if (vips[0].Mode == FloatingVipMode.Vrrp)
            return false;
        if (request.Lease.Holder is not { } holder)
            return true;
        if (!snapshot.Nodes.TryGetValue(holder, out var node) || vips[0].PriorityOf(node) == 0)
            throw Refuse.Conflict("not-a-candidate", "holder", holder, "this node is not eligible to hold the floating VIP",
                "give the node a priority, or the node labels that the floating VIP requires");
        // Renewed like this, it would keep an address that somebody else may be given: not before it has heard of the change. (An IPv6
        // router's link-local address is made of its VRID.)
        var addresses = vips.SelectMany(FloatingVipRules.AddressesOf).ToHashSet();
        return request.Addresses?.All(address => address.IsIPv6LinkLocal || addresses.Contains(address)) != false;
    }

    /// <summary>Whether no node that follows the registry can have the lease's addresses without that lease.</summary>
    private static bool IsFree(Snapshot snapshot, string set, VipLeaseCommit request) => !set.Contains('/', StringComparison.Ordinal)
        && !snapshot.Vips.Values.Where(vip => vip.LeaseSet != set || vip.Mode == FloatingVipMode.Vrrp)
            .SelectMany(FloatingVipRules.AddressesOf).Intersect(request.Addresses ?? []).Any();

    private static IEnumerable<string> SetsOf(Snapshot snapshot, string nodeId) => !snapshot.Nodes.TryGetValue(nodeId, out var node) ? [] :
        snapshot.Vips.Values.Where(vip => vip.Mode == FloatingVipMode.Fenced && vip.PriorityOf(node) > 0)
            .Select(vip => vip.LeaseSet).Distinct();

    // A renewal or release keeps the epoch, an acquisition raises it; nothing goes back within an incarnation.
    private static bool Follows(VipLease before, VipLease after) =>
        after.Incarnation > before.Incarnation
        || (after.Incarnation == before.Incarnation
            && (after.Epoch > before.Epoch
                ? after.Holder is not null
                : after.Epoch == before.Epoch && (after.Holder is null || after.Holder == before.Holder)));

    /// <summary>The nodes with the most advanced diverged copy get leases for the floating VIPs as that copy has them.</summary>
    private bool HasNewestCopy(string? nodeId) => core.Replica.State.Diverged is { IsEmpty: false } reports && nodeId is not null
        && reports.TryGetValue(Keys.Diverged(nodeId, isStore: false), out var own)
        && own.Copy.Configuration == reports.Values.Where(report => !report.Copy.IsStore)
            .MaxBy(report => (report.Copy.Position.Incarnation, report.Copy.Position.Revision))!.Copy.Configuration;

    private Guard StillThere(FloatingVip vip)
    {
        var key = Kinds.Vip.Key(vip.Id);
        lock (core.Replica.Gate)
        {
            // 0 would guard its absence.
            return core.Replica.State.Key(key).Create is var created and > 0
                ? Guard.Alive(key, created) : throw Refuse.NotFound(Kinds.Vip, vip.Name);
        }
    }

    private void RecordMove(IReadOnlyList<FloatingVip> vips, VipLease lease, string by, long revision)
    {
        var holder = lease.Holder is null ? null : core.Current.Nodes.GetValueOrDefault(lease.Holder)?.Name ?? lease.Holder;
        foreach (var vip in vips)
            core.Record(Kinds.Vip, holder is null ? "release" : "acquire", vip.Name, by, revision,
                $"{(holder is null ? "" : $"{holder}, ")}lease number {lease.Incarnation}.{lease.Epoch}");
    }
}
