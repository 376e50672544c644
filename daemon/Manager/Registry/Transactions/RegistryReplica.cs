using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// A manager's copy of the store in memory. Only the store's watch changes it, so this manager's commits arrive like any other's.
/// </summary>
internal sealed partial class RegistryReplica
{
    /// <summary>Revisions from before this manager's start that agents can catch up on, and the keys of a large registry.</summary>
    private const int Recent = 1000, Large = 20_000, MaxRecentBytes = 8 << 20;
    private static readonly TimeSpan RecentTimeout = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan StaleAfter = TimeSpan.FromSeconds(4);
    private static readonly TimeSpan RetryAfterStoreError = TimeSpan.FromMilliseconds(200);

    private readonly ClusterRegistryOptions _options;
    private readonly ChangeSignal _advanced = new();
    private Snapshot _current = Snapshot.Empty;
    private LeaseTable _leases = LeaseTable.Empty;
    private long _nextRevision;

    // Cancelled when memory may be from another history than the store has now, and replaced when that has been read.
    private volatile CancellationTokenSource _loaded = new();

    // Cancelled when the store that memory was read from is replaced, which may happen before the watch has begun.
    private CancellationToken _replaced;

    private RegistryReplica(IRegistryStore store, ClusterRegistryOptions options, RegistryState state)
    {
        (Store, _options, State) = (store, options, state);
        Feed = new ChangeFeed(options.FeedRevisions, () => IsStale, ConfirmAsync);
    }

    public IRegistryStore Store { get; }

    public ChangeFeed Feed { get; }

    /// <summary>Hold this lock to use <see cref="State"/>.</summary>
    public Lock Gate { get; } = new();

    public RegistryState State { get; }

    /// <summary>The revision at which the store was last read.</summary>
    public long LoadedAt { get; private set; }

    /// <summary>
    /// In a shared store, the last revisions before the <see cref="Feed"/> began that only other programs wrote. Read it with the
    /// <see cref="Gate"/>.
    /// </summary>
    public (long After, long Through) Foreign { get; private set; }

    public Snapshot Current => Volatile.Read(ref _current);

    public LeaseTable Leases => Volatile.Read(ref _leases);

    /// <summary>Completes at the next change. Read it before <see cref="Current"/>, so that no change is missed.</summary>
    public Task NextChange => _advanced.Next;

    /// <summary>Made by <see cref="Copy"/>: transactions change only its memory.</summary>
    public bool IsCopy { get; private init; }

    /// <exception cref="RegistryStoreException">The store cannot be read.</exception>
    public static async Task<RegistryReplica> LoadAsync(IRegistryStore store, ClusterRegistryOptions options, CancellationToken cancel)
    {
        var replica = new RegistryReplica(store, options, new RegistryState());
        try
        {
            replica._nextRevision = await replica.ReadStoreAsync(stale: false, cancel);
        }
        catch (RegistryStoreException)
        {
            // No majority: what this manager's own member has is better than nothing, and is called stale until it is confirmed.
            replica._nextRevision = await replica.ReadStoreAsync(stale: true, cancel);
        }
        return replica;
    }

    public RegistryReplica Copy()
    {
        lock (Gate)
        {
            var copy = new RegistryReplica(Store, _options, State.Copy()) { IsCopy = true };
            copy.Publish(tellWatchers: false);
            return copy;
        }
    }

    /// <summary>The revision of a key's last change; 0: the key is absent.</summary>
    public long ChangedAt(string key)
    {
        lock (Gate)
            return State.Key(key).Mod;
    }

    /// <summary>Applies a transaction to a copy as if the store had committed it.</summary>
    /// <returns>The revision that it would have.</returns>
    public long Simulate(Transaction transaction)
    {
        var revision = State.Simulate(transaction);
        Publish(tellWatchers: false);
        return revision;
    }

    /// <summary>Waits for a registry newer than a revision (or of another incarnation).</summary>
    public async Task<Snapshot> WaitForChangeAsync(long afterRevision, CancellationToken cancel)
    {
        while (true)
        {
            var advanced = NextChange;
            var current = Current;
            if (current.Revision != afterRevision)
                return current;
            await advanced.WaitAsync(cancel);
        }
    }

    /// <summary>What is shown may be behind: the store has had no majority for longer than an election takes, or is superseded.</summary>
    public bool IsStale => Store.SinceConfirmed > StaleAfter || _options.IsSuperseded();

    /// <summary>Waits until memory has everything that was acknowledged by any manager before this call.</summary>
    /// <returns>False: it cannot be said, for want of a majority.</returns>
    public async Task<bool> ConfirmAsync(CancellationToken cancel) => !_options.IsSuperseded() && await CatchUpAsync(cancel);

    /// <summary>The same for this store alone, which another may have superseded.</summary>
    public async Task<bool> CatchUpAsync(CancellationToken cancel)
    {
        if (Store.SinceConfirmed > StaleAfter)
            return false;
        using var limit = cancel.WithTimeout(StaleAfter, _options.Time);
        try
        {
            while (true)
            {
                var (advanced, replaced, loaded, seen) = (NextChange, _replaced, _loaded, Leases);
                if (replaced.IsCancellationRequested || loaded.IsCancellationRequested)
                {
                    // The store's revisions say nothing about what was read from another store, or from another history.
                    await advanced.WaitAsync(limit.Token);
                    continue;
                }
                var revision = await Store.ConfirmAsync(limit.Token);
                // The watch does not notice that a store has gone back until it reaches the same revision again.
                if (revision < seen.Revision)
                    await loaded.CancelAsync();
                else if (revision is not null)
                    await ReachAsync(seen.Incarnation, revision.Value, limit.Token);
                if (!replaced.IsCancellationRequested && !loaded.IsCancellationRequested)
                    return true;
            }
        }
        catch (Exception e) when (e is RegistryStoreException || (e is OperationCanceledException && !cancel.IsCancellationRequested))
        {
            return false;
        }
    }

    /// <summary>Until memory shows a revision, or another incarnation (then the revision means nothing any more).</summary>
    public async Task ReachAsync(long incarnation, long revision, CancellationToken cancel)
    {
        while (true)
        {
            var advanced = NextChange;
            if (Current.Incarnation != incarnation || Leases.Revision >= revision)
                return;
            await advanced.WaitAsync(cancel);
        }
    }

    /// <summary>The store is being replaced: waits for the next one, a moment at least.</summary>
    public async Task WaitForNextIncarnationAsync(long incarnation, CancellationToken cancel)
    {
        var advanced = NextChange;
        if (Current.Incarnation == incarnation)
            await Task.WhenAny(advanced, Task.Delay(RetryAfterStoreError, _options.Time, cancel));
    }

    /// <param name="stale">Take what a store without its majority still has.</param>
    private async Task<long> ReadStoreAsync(bool stale, CancellationToken cancel)
    {
        var replaced = Store.Replaced;
        var identity = Store.Identity;
        var all = await Store.RangeAsync("", stale: stale, cancel: cancel);
        // Where nothing has ever been written there is nothing to wait for; and who followed the registry before this one needs the whole.
        var isSame = Current.Incarnation == 0 || Current.Incarnation == identity.Incarnation;
        var (since, recent) = stale || all.Revision == 0 || !isSame
            ? (all.Revision, [])
            : await RecentAsync(Timelines.Of(identity, all), Math.Max(0, all.Revision - Recent), all.Revision, cancel);
        // Not from the current keys: a manager may have written since the rollback.
        var lastWrite = !_options.IsStoreShared || since == 0 ? since
            : (since == all.Revision ? all : await Store.RangeAsync("", atRevision: since, cancel: cancel))
                .Items.Select(item => item.ModRevision).DefaultIfEmpty().Max();
        lock (Gate)
        {
            if (identity.Incarnation <= Current.Incarnation)
                Feed.Disconnect();
            State.Load(identity, all);
            (LoadedAt, Foreign) = (all.Revision, (lastWrite, since));
            Feed.Start(State.Snapshot, since, recent);
            Publish(loadedFrom: replaced);
        }
        var (next, large) = (all.Revision + 1, all.Items.Count > Large);
        all = null;
        if (large)
        {
            // The text of everything was in memory beside what it says; it would stay part of the process for hours.
            GC.Collect(GC.MaxGeneration, GCCollectionMode.Aggressive, blocking: true, compacting: true);
        }
        return next;
    }

    /// <summary>What led to a revision: agents that were nearly as far need no snapshot after this manager's start.</summary>
    /// <returns>After which revision, and the messages from there on; nothing when the store does not say in time.</returns>
    private async Task<(long Since, List<WatchMessage> Messages)> RecentAsync(
        Timelines timelines, long since, long revision, CancellationToken cancel)
    {
        var (messages, bytes) = (new List<WatchMessage>(), 0L);
        using var limit = cancel.WithTimeout(RecentTimeout, _options.Time);
        try
        {
            await foreach (var batch in Store.WatchAsync("", since + 1, limit.Token))
            {
                if (batch.Revision <= revision && RegistryState.Message(timelines, batch) is { } message)
                    messages.Add(message);
                if (batch.Revision >= revision)
                    return (since, messages);
                // An import, most of it: a snapshot is no more than that.
                bytes += batch.Changes.Sum(change => (long)(change.Value?.Value.Length ?? 0));
                if (bytes > MaxRecentBytes)
                    break;
            }
        }
        catch (CompactedException e) when (e.Minimum > since + 1 && e.Minimum <= revision)
        {
            return await RecentAsync(timelines, e.Minimum - 1, revision, cancel);
        }
        catch (Exception e) when (e is RegistryStoreException or JsonException or FormatException
            || (e is OperationCanceledException && !cancel.IsCancellationRequested))
        {
            // Compacted, or slow: then it is snapshots.
        }
        return (revision, []);
    }

    /// <summary>Applies the store's changes until cancelled.</summary>
    public async Task FollowAsync(CancellationToken stop)
    {
        // After a restart of this loop it is unknown which changes were applied.
        var next = Interlocked.Exchange(ref _nextRevision, -1);
        if (next < 0)
            next = await ReloadAsync(0, stop);
        while (!stop.IsCancellationRequested)
        {
            try
            {
                using var either = CancellationTokenSource.CreateLinkedTokenSource(stop, _replaced, _loaded.Token);
                either.Token.ThrowIfCancellationRequested();
                await foreach (var batch in Store.WatchAsync("", next, either.Token))
                {
                    lock (Gate)
                    {
                        var visible = State.Apply(batch);
                        if (visible is not null)
                            Feed.Add(visible, State.Snapshot);
                        // Waking watchers without a change would postpone their heartbeats.
                        Publish(tellWatchers: visible is not null);
                    }
                    next = batch.Revision + 1;
                }
            }
            catch (OperationCanceledException) when (stop.IsCancellationRequested)
            {
                return;
            }
            catch (OperationCanceledException) when (_replaced.IsCancellationRequested || _loaded.IsCancellationRequested)
            {
                Log.WatchBroken(_options.Logger, next,
                    _replaced.IsCancellationRequested ? StoreSwitch.ReplacedReason : "etcd has gone back to an earlier revision");
                next = await ReloadAsync(next, stop);
            }
            catch (Exception e) when (e is RegistryStoreException or JsonException or FormatException)
            {
                Log.WatchBroken(_options.Logger, next, e.Reason());
                next = await ReloadAsync(next, stop);
            }
        }
    }

    private async Task<long> ReloadAsync(long next, CancellationToken stop)
    {
        await _loaded.CancelAsync();
        while (!stop.IsCancellationRequested)
        {
            try
            {
                return await ReadStoreAsync(stale: false, stop);
            }
            catch (Exception e) when (e is RegistryStoreException or JsonException or FormatException)
            {
                Log.LoadFailed(_options.Logger, e.Reason());
                await Task.Delay(RetryAfterStoreError, _options.Time, stop)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
            catch (OperationCanceledException)
            {
                break;
            }
        }
        return next;
    }

    /// <param name="loadedFrom">The <see cref="IRegistryStore.Replaced"/> of a store that has just been read.</param>
    private void Publish(bool tellWatchers = true, CancellationToken? loadedFrom = null)
    {
        Volatile.Write(ref _current, State.Snapshot);
        Volatile.Write(ref _leases, State.Leases);
        if (loadedFrom is { } store)
            (_replaced, _loaded) = (store, new CancellationTokenSource());
        _advanced.Set();
        if (tellWatchers)
            Feed.Signal();
    }

    private static partial class Log
    {
        [LoggerMessage(Level = LogLevel.Warning,
            Message = "The watch for cluster state changes was interrupted before revision {Next}: {Error}")]
        public static partial void WatchBroken(ILogger logger, long next, string error);

        [LoggerMessage(Level = LogLevel.Error, Message = "The cluster database cannot be read: {Error}")]
        public static partial void LoadFailed(ILogger logger, string error);
    }
}
