using System.Collections.Immutable;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Telemetry;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Sync;

/// <summary>
/// Keeps the node's copy of the registry: starts from the file, follows a manager's watch stream, and goes on with what
/// it has while none answers.
/// </summary>
/// <param name="reassert">Tells a registry that has taken the place of the one this node knew what the node has; throws when it does not
/// take it.</param>
public sealed partial class SnapshotFollower(
    RegistryClient client, SnapshotFile file, TimeProvider time, ILogger<SnapshotFollower> logger,
    Func<Snapshot, Snapshot, CancellationToken, Task<AssertResponse>>? reassert = null) : IClusterView
{
    private const string Name = "registry follower";
    private const long FirstIncarnation = 1;

    // Heartbeats come each second; a stream silent for longer is dead although its connection may not know it.
    private static readonly TimeSpan UsualSilence = TimeSpan.FromSeconds(5);
    private static readonly Backoff Reconnect = new(TimeSpan.FromMilliseconds(50), TimeSpan.FromSeconds(2));
    private static readonly TimeSpan SaveDelay = TimeSpan.FromMilliseconds(200);

    // The whole is written each time: a large registry that changes often must not keep the processor busy with that. 5 s at 50,000.
    private static readonly TimeSpan SaveDelayPerObject = TimeSpan.FromMilliseconds(0.1);
    private readonly Lock _gate = new();
    private readonly Lock _saving = new();

    private volatile LocalRegistry _local = LocalRegistry.Empty;
    private readonly ChangeSignal _changed = new();
    private readonly TaskCompletionSource _confirmed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly long _made = time.GetTimestamp();
    private long _lastContact;
    private TimeSpan _retry;
    private (long Incarnation, AssertResponse? Answer) _asserted;
    private volatile bool _mustReport;
    private Snapshot? _saved;

    // A change that could not be taken in would come again, and fail again.
    private bool _wantsWhole;

    public string NodeId => client.NodeId;

    /// <summary>The newest version, for readers that need its parts to belong together.</summary>
    public LocalRegistry Local => _local;

    public Snapshot Current => _local.Merged;

    public Snapshot Committed => _local.Committed;

    /// <summary>The registry that the daemon would start from after a reboot.</summary>
    public Snapshot Saved => Volatile.Read(ref _saved) ?? Snapshot.Empty;

    /// <inheritdoc cref="LocalRegistry.Held"/>
    public IReadOnlyDictionary<string, Endpoint> Held => _local.Held;

    public bool Synced { get; private set; }

    public TimeSpan? SinceContact =>
        Math.Max(Volatile.Read(ref _lastContact), client.LastAnswer) is var stamp and not 0
            ? TimeSpan.FromTicks(Math.Max(0, (time.GetElapsedTime(stamp) - client.Pause).Ticks))
            : null;

    public bool IsFollowing => Volatile.Read(ref _lastContact) is var stamp and not 0 && time.GetElapsedTime(stamp) < Silence;

    /// <summary>Since a manager was heard, or the daemon began to ask.</summary>
    public TimeSpan Silent => SinceContact ?? time.GetElapsedTime(_made);

    /// <summary>
    /// On a manager: the registry's own memory. Where it is at the same revision it takes the place of this copy, so that a large
    /// registry is not in memory twice.
    /// </summary>
    public Func<Snapshot?>? Twin { get; set; }

    /// <summary>Called for revisions that are traced, before they can be seen in <see cref="Current"/>.</summary>
    public event Action<WatchMessage>? Traced;

    /// <summary>Called with the registry before and after each change from a manager, before it is published.</summary>
    public event Action<Snapshot, Snapshot>? Advancing;

    /// <summary>Completes with the first word of a manager in this run: until then what was read from the file may lack the
    /// newest.</summary>
    public Task Confirmed => _confirmed.Task;

    public Task Changed => _changed.Next;

    private TimeSpan Silence => UsualSilence + client.Pause;

    /// <summary>Reads the file of the run before.</summary>
    public void Load()
    {
        _saved = file.Load();
        var newest = file.LoadSpilled(_saved, client.NodeId) ?? _saved;
        if (file.Damage is { } damage)
            Log.Damaged(logger, damage,
                newest is null ? "Kernel state is left unchanged until a manager is reachable" : "The second copy is used instead");
        if (newest is null)
            return;
        Publish(newest);
        Log.Loaded(logger, newest.Revision, newest.Endpoints.Count);
    }

    public bool Stale { get; private set; }

    /// <inheritdoc cref="HeartbeatResponse.SummaryBehind"/>
    public bool IsSummaryBehind { get; private set; }

    /// <summary>Why the managers rejected this node's last report after a restore; null: they did not.</summary>
    public string? ReportRejection { get; private set; }

    /// <summary>
    /// The managers' refusal of this node's copy, which has diverged from their registry; null: they have not refused it.
    /// </summary>
    public ErrorBody? Divergence { get; private set; }

    public Task WaitForAsync(long revision, CancellationToken cancellation) => ReachAsync(Committed.Incarnation, revision, cancellation);

    /// <summary>Waits until the copy shows a write.</summary>
    /// <param name="incarnation">Of the copy when the write was sent.</param>
    /// <returns>False: another generation has begun, which may lack the write, although this node has reported to it.</returns>
    public async Task<bool> ReachAsync(long incarnation, long revision, CancellationToken cancellation)
    {
        while (true)
        {
            var (changed, copy) = (Changed, Committed);
            if (copy.Revision >= revision || copy.Incarnation != incarnation)
                return copy.Incarnation == incarnation;
            await changed.WaitAsync(cancellation);
        }
    }

    /// <summary>Takes a manager's answer to a heartbeat.</summary>
    public void Heard(HeartbeatResponse answer)
    {
        _mustReport |= answer.MustReport == true;
        IsSummaryBehind = answer.SummaryBehind;
    }

    /// <summary>Holds an endpoint no longer.</summary>
    public void Retire(string endpointId)
    {
        lock (_gate)
            Publish(Committed, _local.Held.Remove(endpointId));
    }

    /// <summary>Shows this node's uncommitted changes in <see cref="Current"/>.</summary>
    /// <param name="local">Always gives the same changes; called when they are needed.</param>
    public void SetLocal(Func<LocalChanges> local)
    {
        lock (_gate)
        {
            _local = _local.With(local);
            if (Synced)
                _changed.Set();
        }
    }

    /// <summary>Writes the newest registry to disk now. What is held is left out: after a restart it would count as committed.</summary>
    /// <exception cref="IOException">The disk refuses.</exception>
    public void Save()
    {
        lock (_saving)
        {
            var snapshot = Committed;
            if (!Synced || ReferenceEquals(snapshot, _saved))
                return;
            file.Save(snapshot);
            Volatile.Write(ref _saved, snapshot);
        }
    }

    /// <summary>Follow the managers, and save what they send.</summary>
    public Loop[] Loops => [new(Name, FollowAsync), Loop.Endless("snapshot file", SaveChangesAsync)];

    private async Task<TimeSpan> FollowAsync(CancellationToken cancellation)
    {
        var before = Volatile.Read(ref _lastContact);
        try
        {
            await FollowOnceAsync(cancellation);
        }
        catch (Exception e) when (e is RegistryException or IOException or HttpRequestException
            || (e is OperationCanceledException && !cancellation.IsCancellationRequested))
        {
            if (e is RegistryException { Error: { Code: ErrorCodes.Diverged } refusal })
                Divergence = refusal;
            DaemonInstruments.StreamEvents.Add(1, DaemonInstruments.Tag("event", "lost"));
            Log.Lost(logger, Current.Revision, e.Reason());
        }
        catch
        {
            _wantsWhole = true;
            throw;
        }
        _retry = Volatile.Read(ref _lastContact) != before ? Reconnect.Min : Reconnect.After(_retry);
        // Jitter, so that a manager's return is not met by every agent at once.
        return _retry * (0.5 + Random.Shared.NextDouble());
    }

    private async Task FollowOnceAsync(CancellationToken cancellation)
    {
        using var watchdog = cancellation.WithTimeout(Silence, time);
        var current = Current;
        Snapshot? incomplete = null;
        await foreach (var message in client.WatchAsync(Synced && !_wantsWhole ? current.Revision : -1, current.Incarnation,
            () => watchdog.CancelAfter(Silence), watchdog.Token))
        {
            watchdog.CancelAfter(Silence);
            Volatile.Write(ref _lastContact, time.GetTimestamp());
            (Stale, Divergence) = (message.Stale == true, null);
            var isIdle = message.Snapshot is null && message.Changes is null;
            if (isIdle && incomplete is null && message.Revision <= Committed.Revision)
            {
                _confirmed.TrySetResult();
                if (Twinned(Committed) is var twin && !ReferenceEquals(twin, Committed))
                    Publish(twin);
                await ReportIfAskedAsync(watchdog.Token);
                continue;
            }
            if (message.TraceParent is not null)
                Supervisor.Raise(Name, Traced, message);
            var known = Committed;
            if (message.Snapshot is not null && reassert is not null && Synced && known.Incarnation != 0
                && message.Incarnation != known.Incarnation && message.Incarnation != _asserted.Incarnation)
            {
                // Until the new registry knows what is here, the old one is gone by: it may have come from an older backup.
                _asserted = (message.Incarnation, await ReportAsync(_local.Changes.ApplyTo(known), known.Apply(message), cancellation));
                return;
            }
            // The time that this node needs for a large snapshot is not the manager's silence.
            watchdog.CancelAfter(Timeout.InfiniteTimeSpan);
            var next = (incomplete ?? Committed).Apply(message);
            if (message.Snapshot is not null)
            {
                DaemonInstruments.StreamEvents.Add(1, DaemonInstruments.Tag("event", "relisted"));
                Log.Relisted(logger, next.Incarnation, next.Revision);
            }
            var report = _asserted.Incarnation == next.Incarnation && known.Incarnation != next.Incarnation ? _asserted.Answer : null;
            // Managers share one snapshot among watchers. Applying one from before this node's report would disconnect its containers.
            incomplete = next.Revision < report?.Revision && (!isIdle || Stale) ? next : null;
            if (incomplete is not null)
            {
                watchdog.CancelAfter(Silence);
                continue;
            }
            Advancing?.Invoke(known, next);
            Advance(known, next, message.Changes ?? [], isReported: report?.Accepted == true);
            watchdog.CancelAfter(Silence);
            _wantsWhole = false;
            _confirmed.TrySetResult();
            _mustReport |= known.Incarnation == 0 && next.Incarnation > FirstIncarnation;
            await ReportIfAskedAsync(watchdog.Token);
        }
    }

    /// <param name="isReported">The registry has accepted this node's report, so it lacks nothing that this node should keep.</param>
    private void Advance(Snapshot known, Snapshot next, IReadOnlyList<RegistryChange> changes, bool isReported)
    {
        // Under the lock, or an endpoint that is retired meanwhile would return.
        lock (_gate)
        {
            var held = SnapshotProtection.StillHeld(_local.Held, next, changes);
            if (known.Incarnation != next.Incarnation && !isReported
                && SnapshotProtection.Held(known.With([.. _local.Held.Values]), next) is { IsEmpty: false } lost)
            {
                // A snapshot from disk may be months old, and says nothing about what runs on other nodes.
                held = held.SetItems(lost.Where(entry => Confirmed.IsCompleted || entry.Value.NodeId == client.NodeId));
                Log.Holding(logger, held.Count, next.Incarnation, next.Revision);
            }
            Publish(next, held);
        }
    }

    /// <summary>Reports although this node saw no replacement of the registry, because it had lost its state or was readmitted.</summary>
    private async Task ReportIfAskedAsync(CancellationToken cancellation)
    {
        if (!_mustReport || Stale || reassert is null)
            return;
        await ReportAsync(Snapshot.Empty, Committed, cancellation);
        _mustReport = false;
    }

    private async Task<AssertResponse> ReportAsync(Snapshot known, Snapshot next, CancellationToken cancellation)
    {
        try
        {
            var answer = await reassert!(known, next, cancellation);
            ReportRejection = null;
            return answer;
        }
        catch (RegistryException e) when (e.Status is StatusCodes.Status400BadRequest or StatusCodes.Status413PayloadTooLarge)
        {
            ReportRejection = e.Message;
            throw;
        }
    }

    /// <param name="held">Null: unchanged.</param>
    private void Publish(Snapshot registry, ImmutableDictionary<string, Endpoint>? held = null)
    {
        lock (_gate)
        {
            _local = _local.With(Twinned(registry), held ?? _local.Held);
            Synced = true;
        }
        _changed.Set();
    }

    private Snapshot Twinned(Snapshot registry) =>
        Twin?.Invoke() is { } twin && twin.Position == registry.Position && twin.ClusterId == registry.ClusterId ? twin : registry;

    private async Task SaveChangesAsync(CancellationToken cancellation)
    {
        var isFailing = false;
        for (var isLast = false; !isLast;)
        {
            // One more round when the daemon stops, or its next start would bring back what has just been removed.
            isLast = cancellation.IsCancellationRequested;
            var changed = Changed;
            if (Synced && Committed is var snapshot && !ReferenceEquals(snapshot, _saved))
            {
                try
                {
                    Save();
                    isFailing = false;
                }
                catch (IOException e)
                {
                    if (!isFailing)
                        Log.SaveFailed(logger, snapshot.Revision, e.Reason());
                    isFailing = true;
                }
                var objects = snapshot.Endpoints.Count + snapshot.Services.Count + snapshot.Networks.Count + snapshot.Vips.Count
                    + snapshot.Nodes.Count + snapshot.Health.Count;
                await Task.Delay(SaveDelay + (SaveDelayPerObject * objects), time, cancellation)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                continue;
            }
            await changed.WaitAsync(cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Information,
            "cluster state: loaded the cached copy from disk, revision {Revision}, {Endpoints} endpoints")]
        public static partial void Loaded(ILogger logger, long revision, int endpoints);

        [LoggerMessage(2, LogLevel.Warning,
            "cluster state: lost the connection to the managers; serving cached state at revision {Revision}: {Reason}")]
        public static partial void Lost(ILogger logger, long revision, string reason);

        [LoggerMessage(3, LogLevel.Information,
            "cluster state: received a full copy from a manager, generation {Incarnation}, revision {Revision}")]
        public static partial void Relisted(ILogger logger, long incarnation, long revision);

        [LoggerMessage(5, LogLevel.Warning,
            "cluster state: {Count} service backends are missing after the state was restored or replaced (generation {Incarnation}, " +
                "revision {Revision}); they stay in use until they are registered again or stop responding")]
        public static partial void Holding(ILogger logger, int count, long incarnation, long revision);

        [LoggerMessage(6, LogLevel.Error, "cluster state: the cached copy is unusable: {Damage}. {Consequence}")]
        public static partial void Damaged(ILogger logger, string damage, string consequence);

        [LoggerMessage(4, LogLevel.Error, "cluster state: could not save the cached state of revision {Revision} to disk: {Reason}")]
        public static partial void SaveFailed(ILogger logger, long revision, string reason);
    }
}
