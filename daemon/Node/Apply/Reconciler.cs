using System.Collections.Immutable;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Apply;

/// <summary>
/// The one loop that applies. A change of the registry is brought about at once, by itself. Networks are compared with
/// the kernel in turns, and soon after something of ours was changed there. Runs on a thread of its own; many
/// reasons that come together are one application.
/// </summary>
public sealed partial class Reconciler(SnapshotFollower follower, PlanInputReader inputs, IDataPlane plane, TimeSpan resyncInterval,
    TimeProvider time, ILogger<Reconciler> logger) : IDisposable
{
    private const string Name = "reconciler";
    private const long Idle = long.MinValue;

    // Most of what is heard of the kernel is what we or a container's end have just done: let the rest of it come, and a
    // withdrawal go first.
    private static readonly TimeSpan RepairDelay = TimeSpan.FromMilliseconds(100);

    // After a firewall reload the host is without our rules until then.
    private static readonly TimeSpan HostDelay = TimeSpan.FromMilliseconds(2);
    private readonly LoopThread _thread = new(Name);
    private readonly Lock _gate = new();
    private readonly List<(long Incarnation, long Revision, long LocalVersion, TaskCompletionSource<ApplyOutcome> Done)> _waiters = [];
    private ImmutableHashSet<string> _stopped = [];
    private ApplyOutcome _last = new();
    private long _periodicAt, _repairAt = long.MaxValue;
    private Resync _toRepair = Resync.None;
    private long _comparedRevision = -1, _busySince = Idle, _appliedLocalVersion;

    /// <summary>The newest application's result.</summary>
    public ApplyOutcome Last => Volatile.Read(ref _last);

    /// <summary>The revision the kernel reflects; moves even when single objects failed (their errors are in <see cref="Last"/>).</summary>
    public long AppliedRevision => Last.Revision;

    /// <summary>The newest revision for which everything was compared with the kernel.</summary>
    public long ComparedRevision => Interlocked.Read(ref _comparedRevision);

    /// <summary>
    /// How long the current application has been running. Zero while the loop waits, however long that is, and during the first one,
    /// which may have a whole node to set up.
    /// </summary>
    public TimeSpan BusyFor => Volatile.Read(ref _busySince) is var since and not Idle ? time.GetElapsedTime(since) : TimeSpan.Zero;

    /// <summary>Endpoints that the registry has and that are planned without.</summary>
    public IReadOnlySet<string> Suppressed => Volatile.Read(ref _stopped);

    /// <summary>What the next application would be planned from.</summary>
    public PlanInput ReadInput() => inputs.Read(follower.Local, Suppressed);

    /// <summary>Called after each application, on the reconciler's thread.</summary>
    public event Action<ApplyOutcome>? Applied;

    public void Start(CancellationToken cancellation)
    {
        _thread.Start(Run);
        _ = new Loop("reconciler's changes", Loop.UntilWoken, Wake) { WakeOn = () => [follower.Changed] }.RunAsync(time, cancellation);
    }

    /// <summary>Asks for an application soon, without a resync: what it counts is wanted.</summary>
    public void Wake() => _thread.Wake();

    /// <summary>Asks for a resync soon: something of ours may have changed there. Cheap, from any thread.</summary>
    /// <param name="changed">Where; null: anywhere.</param>
    public void Repair(OverlayChanged? changed = null) => Schedule(RepairDelay,
        due => changed?.Network is { } name ? due with { Notified = due.Notified.With(name, changed.Depth) } : due with { Whole = true });

    /// <summary>Asks for a resync of the host's firewall and sysctls. Cheap, from any thread.</summary>
    public void CompareHost() => Schedule(HostDelay, due => due with { Notified = due.Notified with { Host = true } });

    private void Schedule(TimeSpan delay, Func<Resync, Resync> add)
    {
        var soon = time.GetTimestamp() + Ticks(delay);
        lock (_gate)
        {
            _toRepair = add(_toRepair);
            if (_repairAt <= soon)
                return;
            _repairAt = soon;
        }
        _thread.Wake();
    }

    /// <summary>Plans without these endpoints, wherever they are, until told otherwise: their services are stopped on this node.</summary>
    public void SetStopped(ImmutableHashSet<string> endpointIds)
    {
        if (Volatile.Read(ref _stopped).SetEquals(endpointIds))
            return;
        Volatile.Write(ref _stopped, endpointIds);
        Repair();
    }

    /// <summary>The first application that reflects at least that revision and the local changes so far; may be the last one.</summary>
    public Task<ApplyOutcome> ApplyThroughAsync(long revision)
    {
        var done = new TaskCompletionSource<ApplyOutcome>(TaskCreationOptions.RunContinuationsAsynchronously);
        lock (_gate)
        {
            var localVersion = follower.Local.ChangesVersion;
            if (_last.Revision >= revision && _appliedLocalVersion >= localVersion)
                return Task.FromResult(_last);
            _waiters.Add((follower.Current.Incarnation, revision, localVersion, done));
        }
        _thread.Wake();
        return done.Task;
    }

    public void Dispose() => _thread.Stop();

    private void Run()
    {
        var first = true;
        while (!_thread.IsStopping)
        {
            Volatile.Write(ref _busySince, Idle);
            var asked = _thread.Wait(follower.Synced ? UntilResync() : resyncInterval);
            if (_thread.IsStopping || !follower.Synced)
                continue;
            var resync = TakeResync();
            if (!asked && resync == Resync.None)
                continue;
            if (!first)
                Volatile.Write(ref _busySince, time.GetTimestamp());
            first = false;
            var registry = follower.Local;
            ApplyOutcome outcome;
            try
            {
                outcome = plane.Apply(inputs.Read(registry, Suppressed), resync);
            }
            catch (Exception e)
            {
                // A fault in a planner or writer must not end the loop that would repair it at the next snapshot.
                Log.Failed(logger, e, registry.Committed.Revision);
                outcome = new ApplyOutcome { Revision = Last.Revision, Errors = new Dictionary<string, string> { [""] = e.Reason() } };
            }
            Complete(outcome, registry.Committed.Incarnation, registry.ChangesVersion);
            Supervisor.Raise(Name, Applied, outcome);
        }
    }

    private TimeSpan UntilResync()
    {
        lock (_gate)
        {
            var wait = time.GetElapsedTime(time.GetTimestamp(), Math.Min(_periodicAt, _repairAt));
            return wait > TimeSpan.Zero ? wait : TimeSpan.Zero;
        }
    }

    /// <summary>What is due to be compared; it is not due again until its next time.</summary>
    private Resync TakeResync()
    {
        lock (_gate)
        {
            var now = time.GetTimestamp();
            var due = Resync.None;
            if (now >= _repairAt)
                (due, _toRepair, _repairAt) = (_toRepair, Resync.None, long.MaxValue);
            if (now >= _periodicAt)
                (due, _periodicAt) = (due with { Periodic = true }, now + Ticks(resyncInterval));
            return due;
        }
    }

    private long Ticks(TimeSpan span) => (long)(span.TotalSeconds * time.TimestampFrequency);

    private void Complete(ApplyOutcome outcome, long incarnation, long localVersion)
    {
        List<TaskCompletionSource<ApplyOutcome>> done = [];
        lock (_gate)
        {
            Volatile.Write(ref _last, outcome);
            _appliedLocalVersion = localVersion;
            if (outcome.ComparedRevision is { } compared)
                Interlocked.Exchange(ref _comparedRevision, compared);
            for (var i = _waiters.Count - 1; i >= 0; i--)
            {
                if ((_waiters[i].Revision > outcome.Revision && _waiters[i].Incarnation == incarnation)
                    || _waiters[i].LocalVersion > localVersion)
                    continue;
                done.Add(_waiters[i].Done);
                _waiters.RemoveAt(i);
            }
        }
        foreach (var waiter in done)
            waiter.SetResult(outcome);
    }

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Error, "failed to apply revision {Revision} of the cluster state on this node")]
        public static partial void Failed(ILogger logger, Exception exception, long revision);
    }
}
