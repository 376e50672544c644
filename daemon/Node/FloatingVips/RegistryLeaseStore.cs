using System.Collections.Concurrent;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;
using OverlayNet.Vip.Fence;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>
/// The registry as the fence needs it, over a manager's API: reads with quorum, guarded commits, and one stream of leases and bids
/// for all sets of this node. The fence takes its moment before it calls; nothing here looks at a clock.
/// </summary>
internal sealed partial class RegistryLeaseStore(RegistryClient client, string nodeId, TimeProvider time,
    ILogger<RegistryLeaseStore> logger)
{
    // Heartbeats come each second.
    private static readonly TimeSpan Silence = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan Retry = TimeSpan.FromMilliseconds(100);
    private string? _trouble;
    private readonly ConcurrentDictionary<string, SetStore> _sets = new();
    private readonly ChangeSignal _wanted = new();
    private long _incarnation;
    private long? _after;

    private RegistryClient Client { get; } = client;

    private TimeProvider Time => time;

    /// <param name="sources">Addresses that this node's advertisements for the set come from.</param>
    /// <param name="addresses">Addresses that it answers for as the holder.</param>
    public ILeaseStore For(string set, Func<IReadOnlyList<IPAddress>> sources, Func<IReadOnlyList<IPAddress>> addresses) =>
        new SetStore(this, set, sources, addresses);

    /// <summary>Follows the leases for as long as anybody wants them.</summary>
    public Loop Loop => new("vip leases", TryFollowAsync) { WakeOn = () => [_wanted.Next] };

    private async Task<TimeSpan> TryFollowAsync(CancellationToken cancellation)
    {
        if (_sets.IsEmpty)
            return Loop.UntilWoken;
        try
        {
            await FollowAsync(cancellation);
        }
        catch (Exception e) when (e is RegistryException or IOException or HttpRequestException or OperationCanceledException)
        {
            // Once per change of reason: managers may be gone for hours.
            if (!cancellation.IsCancellationRequested && _trouble != e.Reason())
                Log.Lost(logger, e.Reason());
            _trouble = e.Reason();
        }
        return Retry;
    }

    private async Task FollowAsync(CancellationToken cancellation)
    {
        using var watchdog = cancellation.WithTimeout(Silence, time);
        await foreach (var item in Client.WatchLeasesAsync(nodeId, _after, watchdog.Token))
        {
            watchdog.CancelAfter(Silence);
            _trouble = null;
            if (item.Reading is { } reading && reading.Incarnation != _incarnation)
                (_incarnation, _after) = (reading.Incarnation, null);
            _after = Math.Max(_after ?? 0, item.Revision);
            if (_sets.TryGetValue(item.Set, out var set))
                Supervisor.Guard("vip leases", item.Set, () => set.Tell(item));
        }
    }

    private static LeaseReading Reading(VipLeaseReading reading) =>
        new(reading.Lease is null ? null : Record(reading.Lease), reading.Revision, reading.Incarnation);

    private static LeaseRecord Record(VipLease lease) => new()
    {
        Holder = lease.Holder,
        Version = new LeaseVersion(lease.Incarnation, lease.Epoch),
        Ttl = TimeSpan.FromMilliseconds(lease.TtlMs),
        Priority = lease.Priority,
        Policy = (StoreLossPolicy)lease.Policy,
        MaxHold = TimeSpan.FromMilliseconds(lease.MaxHoldMs),
        Peers = [.. lease.Peers],
        ReleasedTo = lease.ReleasedTo,
        Pinned = lease.Pinned,
    };

    private static VipLease Lease(LeaseRecord record) => new()
    {
        Holder = record.Holder,
        Incarnation = record.Version.Incarnation,
        Epoch = record.Version.Epoch,
        TtlMs = (int)record.Ttl.TotalMilliseconds,
        Priority = record.Priority,
        Policy = (StoreLoss)record.Policy,
        MaxHoldMs = (int)record.MaxHold.TotalMilliseconds,
        Peers = [.. record.Peers],
        ReleasedTo = record.ReleasedTo,
        Pinned = record.Pinned,
    };

    /// <summary>The store of one set.</summary>
    private sealed class SetStore(RegistryLeaseStore store, string set, Func<IReadOnlyList<IPAddress>> sources,
        Func<IReadOnlyList<IPAddress>> addresses) : ILeaseStore, IDisposable
    {
        private Action<LeaseReading>? _lease;
        private Action<LeaseBid>? _bid;
        private (long Revision, long Incarnation)? _refusedGuard;

        public async Task<LeaseReading> ReadAsync(string vipSet, CancellationToken cancel) =>
            Reading(await store.Client.GetAsync(VipsApi.ReadLease.For(set), cancel));

        public async Task<(Vip.Fence.CommitOutcome Outcome, long Revision)> CommitAsync(
            string vipSet, LeaseRecord record, long guardRevision, long guardIncarnation, CancellationToken cancel)
        {
            var (answer, _) = await store.Client.SendAsync(VipsApi.CommitLease.For(set), new VipLeaseCommit
            {
                Lease = Lease(record),
                GuardRevision = guardRevision,
                GuardIncarnation = guardIncarnation,
                Sources = sources(),
                Addresses = addresses(),
            }, cancel);
            // The fence answers a conflict with a read and the next commit. If the lease was not the cause, that would never pause.
            var isRepeated = answer.Outcome == VipLeaseOutcome.Conflict && _refusedGuard == (guardRevision, guardIncarnation);
            _refusedGuard = answer.Outcome == VipLeaseOutcome.Conflict ? (guardRevision, guardIncarnation) : null;
            if (isRepeated)
                await Task.Delay(Retry, store.Time, cancel);
            return answer.Outcome switch
            {
                VipLeaseOutcome.Committed => (Vip.Fence.CommitOutcome.Committed, answer.Revision),
                VipLeaseOutcome.Conflict => (Vip.Fence.CommitOutcome.Conflict, 0),
                _ => (Vip.Fence.CommitOutcome.Unknown, 0),
            };
        }

        public Task PlaceBidAsync(string vipSet, LeaseBid bid, CancellationToken cancel) =>
            store.Client.SendAsync(VipsApi.Bid.For(set), new VipBid { NodeId = bid.Node, Priority = bid.Priority }, cancel);

        public IDisposable Watch(string vipSet, Action<LeaseReading> lease, Action<LeaseBid> bid)
        {
            (_lease, _bid) = (lease, bid);
            store._sets[set] = this;
            store._wanted.Set();
            return this;
        }

        public void Tell(VipLeaseEvent item)
        {
            if (item.Reading is { } reading)
                _lease?.Invoke(Reading(reading));
            if (item.Bid is { } bid)
                _bid?.Invoke(new LeaseBid(bid.NodeId, bid.Priority, bid.Forced));
        }

        public void Dispose()
        {
            // A successor of the same set may have taken its place already.
            store._sets.TryRemove(new KeyValuePair<string, SetStore>(set, this));
            (_lease, _bid) = (null, null);
        }
    }

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Information, "floating VIPs: lost the stream of lease updates from the managers: {Reason}")]
        public static partial void Lost(ILogger logger, string reason);
    }
}
