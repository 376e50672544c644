using System.Collections.Concurrent;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Kernel.Watchdog;
using OverlayNet.Vip.Cleanup;
using OverlayNet.Vip.Fence;
using OverlayNet.Vip.Ingress;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>
/// Runs this node's floating VIPs on a loop of its own: starts and ends instances as the registry says, looks at what is tracked,
/// and cleans up after an earlier process. The instances' threads need none of this to keep or lose a VIP.
/// </summary>
internal sealed partial class FloatingVipRunner : IDisposable
{
    private const string Name = "floating vips";
    private static readonly TimeSpan RetryAfter = TimeSpan.FromSeconds(2);

    // Notifications make the repair of gates prompt; without any it happens this often.
    private static readonly TimeSpan RepairEvery = TimeSpan.FromSeconds(5);
    private readonly string _nodeId;
    private readonly SnapshotFollower _follower;
    private readonly RegistryLeaseStore _store;
    private readonly VipNotifier _notifier;
    private readonly VipJournal _journal;
    private readonly EventLogger _events;
    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private readonly ConcurrentDictionary<string, FloatingVipInstance> _instances = new();
    private readonly ConcurrentDictionary<string, (FloatingVipPlan Plan, string Reason, long At, string? Missing)> _refused = new();
    private readonly ConcurrentDictionary<string, VipStateReporter> _states = new();
    private readonly LoopThread _thread = new(Name);
    private readonly SetSchedule _schedule;
    private readonly LoopGroup _loops;
    private readonly PromisePeers? _peers;
    private readonly FenceWatchdog? _watchdog;
    private readonly StaleTables _staleTables;
    private readonly AcceptFilter _filter;
    private readonly VipFootprint _footprint;
    private readonly VipServices _services;
    private readonly GateDispatcher _dispatcher;
    private VipHostMonitor? _monitor;
    private long _repairedAt;
    private Snapshot? _planned;
    private SeenIncarnation _incarnation;
    private string? _journalFailure;
    private InheritedVips _inherited = InheritedVips.None;
    private IReadOnlyList<FloatingVipPlan> _plans = [];

    /// <param name="events">Kind, action, object, message, revision.</param>
    /// <param name="watchdog">Device that stands behind the fences; null: none.</param>
    public FloatingVipRunner(
        string nodeId, string stateDirectory, HostSysctls sysctls, HeldAddresses held, RegistryClient client, SnapshotFollower follower,
        EventLogger events, TimeProvider time, ILoggerFactory loggers,
        PromisePeers? peers = null, string? watchdog = null)
    {
        (_nodeId, _follower, _events, _time, _peers) = (nodeId, follower, events, time, peers);
        _logger = loggers.CreateLogger<FloatingVipRunner>();
        _journal = new VipJournal(stateDirectory);
        _dispatcher = new GateDispatcher(ObjectNames.ShortId(nodeId));
        _staleTables = new StaleTables(ObjectNames.ShortId(nodeId));
        _filter = new AcceptFilter(ObjectNames.ShortId(nodeId));
        (_loops, _schedule) = (new LoopGroup(time), new SetSchedule(time));
        _store = new RegistryLeaseStore(client, nodeId, time, loggers.CreateLogger<RegistryLeaseStore>());
        _notifier = new VipNotifier(loggers.CreateLogger<VipNotifier>());
        if (watchdog is not null)
            _watchdog = new FenceWatchdog(() => new WatchdogDevice(watchdog, FenceWatchdog.Timeout), () => BootClock.Now, time,
                text => Log.Watchdog(_logger, text));
        _footprint = new VipFootprint(_journal, sysctls, held, _dispatcher, _logger);
        _footprint.AdoptAddresses();
        _services = new VipServices(nodeId, _store, set => _states.GetOrAdd(set, _ => new VipStateReporter(_notifier)), _dispatcher,
            Record, time, _logger, peers, _watchdog, () => _incarnation, held, set => Reachability!().WhyYielded(set));
    }

    /// <summary>Whether the managers say that this node is not a member; the result is null while they do not answer.</summary>
    public required Func<bool?> IsNodeRemoved { get; init; }

    public required Func<ReachabilityTable> Reachability { get; init; }

    /// <summary>The instance of a set; null: not on this node, or refused.</summary>
    public FloatingVipInstance? Instance(string set) => _instances.GetValueOrDefault(set);

    /// <summary>Why a set does not run although this node takes part in it; null: it does.</summary>
    public string? Refusal(string set) => IsRemoved ? "this node was removed from the cluster, or must join again"
        : _refused.TryGetValue(set, out var refused) ? refused.Reason : null;

    /// <summary>The highest epoch of a set this node has seen.</summary>
    public LeaseVersion Seen(string set)
    {
        lock (_journal)
            return _journal.Seen(set);
    }

    public int Count => _instances.Count + _refused.Count;

    public IEnumerable<FloatingVipInstance> Instances => _instances.Values;

    /// <summary>Raised on any thread when a state, a takeover program's result or <see cref="Sources"/> may have changed.</summary>
    public event Action? Changed;

    /// <summary>The addresses that this node's advertisements come from; null: not known yet.</summary>
    public IReadOnlyList<VrrpSource>? Sources { get; private set; }

    private bool IsRemoved => _journal.RemovedNode == _nodeId;

    public void Start()
    {
        var cached = _follower.Current;
        _inherited = _footprint.RemoveStale(IsRemoved ? [] : FloatingVipPlanner.Plan(cached, _nodeId));
        _monitor = new VipHostMonitor(StartRound);
        Supervisor.Guard(Name, "", RemoveStaleTables);
        Supervisor.Guard(Name, "", _dispatcher.Prune);
        _notifier.Start();
        _loops.Start(_store.Loop, new Loop("vip changes", Loop.UntilWoken, _thread.Wake) { WakeOn = () => [_follower.Changed] });
        _thread.Start(() => Run(cached));
    }

    /// <summary>Hands every VIP over and ends; the gates stay, shut. Needs the registry to be reachable still.</summary>
    public void Dispose() => End(keepLeases: false);

    /// <summary>Ends.</summary>
    /// <param name="keepLeases">A successor on this node follows within seconds: the VIPs stay for as long as their leases or the
    /// backups' timers last, and it takes them over.</param>
    public void End(bool keepLeases)
    {
        if (_thread.IsStopping)
            return;
        _thread.Stop();
        _monitor?.Dispose();
        // Together: each waits for its own release.
        Parallel.ForEach(_instances.Values, instance => instance.End(keepLeases));
        foreach (var states in _states.Values)
            states.StopIfRefused();
        if (!keepLeases)
            Supervisor.Guard(Name, "", () => _filter.Apply([]));
        _dispatcher.Dispose();
        _staleTables.Dispose();
        _watchdog?.Dispose();
        _loops.DisposeAsync().AsTask().Wait();
        _notifier.Dispose();
    }

    /// <summary>Takes everything of the VIPs out of the kernel, after <see cref="Dispose"/>: the node has left the cluster.</summary>
    public void Remove()
    {
        foreach (var entry in _journal.Entries.ToList())
            _footprint.Clean(entry);
        Supervisor.Guard(Name, "", _dispatcher.Prune);
        _dispatcher.Dispose();
        using var staleTables = new StaleTables(ObjectNames.ShortId(_nodeId));
        Supervisor.Guard(Name, "", () => staleTables.Remove(gatesInUse: []));
    }

    private void StartRound()
    {
        _schedule.MarkAll();
        _thread.Wake();
    }

    private void Run(Snapshot cached)
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route);
        // With the settings that the kernel has. What has changed since is then an ordinary update.
        if (_inherited.Plain.Count > 0)
            Supervisor.Guard(Name, "", () => Pass(socket, cached, news: null));
        if (_inherited.ForgetPlain().Any(plan => Instance(plan.Set) is null))
            Supervisor.Guard(Name, "", () => _footprint.RemoveAllBut([.. Instances.Select(instance => instance.Plan)], socket));
        while (!_thread.IsStopping)
        {
            var news = _schedule.Take();
            // What is tracked must be looked at again whatever went wrong with one look.
            Supervisor.Guard(Name, "", () => Pass(socket, _follower.Current, news));
            if (news is null)
                _schedule.EndRound(_plans.Count);
            // A node of a cluster without floating VIPs is woken by what changes that.
            _thread.Wait(Idle(_follower.Current) ? Timeout.InfiniteTimeSpan : _schedule.UntilRound);
        }
    }

    private bool Idle(Snapshot snapshot) =>
        !_follower.Synced || (snapshot.Vips.IsEmpty && Count == 0 && _journal.Entries.Count == 0);

    /// <param name="news">See <see cref="SetSchedule.Take"/>.</param>
    private void Pass(NetlinkSocket socket, Snapshot snapshot, HashSet<string>? news)
    {
        if (snapshot.Incarnation != _incarnation.Number)
            _incarnation = new SeenIncarnation(snapshot.Incarnation, BootClock.Now);
        var repair = _monitor!.TakeRepair() || _time.GetElapsedTime(_repairedAt) >= RepairEvery;
        if (repair)
        {
            _repairedAt = _time.GetTimestamp();
            Supervisor.Guard(Name, "", RemoveStaleTables);
            _filter.Invalidate();
            SaveJournal();
        }
        if (Idle(snapshot))
        {
            if (_follower.Synced)
                ReportSources([], [], snapshot);
            _filter.Apply([]);
            return;
        }
        FollowMembership();
        var host = HostView.Read(socket);
        if (repair)
        {
            RepairGates(host, snapshot, socket);
            Supervisor.Guard(Name, "", () => _footprint.ApplySysctls(socket));
        }
        var (isNew, before) = (!ReferenceEquals(snapshot, _planned), _plans);
        if (isNew)
            (_plans, _planned) = (IsRemoved ? [] : FloatingVipPlanner.Plan(snapshot, _nodeId, _planned, _plans), null);
        Supervisor.Guard(Name, "", () => ApplyFilter(host));
        if (isNew)
        {
            news?.UnionWith(_plans.Except<FloatingVipPlan>(before, ReferenceEqualityComparer.Instance).Select(plan => plan.Set));
            _journal.Batch(() => SeeEpochs(snapshot));
            End(_plans, socket);
            _planned = snapshot;
        }
        foreach (var plan in _plans.Where(plan => news is null || news.Contains(plan.Set)))
            Supervisor.Guard(Name, plan.Set, () => Keep(plan, snapshot, host, socket));
        ReportSources(_plans, [.. _plans.SelectMany(plan => AdvertisementSources.Own(plan, Instance(plan.Set), host))], snapshot);
    }

    private void ApplyFilter(HostView host) => _filter.Apply(_footprint.Filtered(_plans, _filter.Addresses, host));

    private void SaveJournal()
    {
        string? failure;
        lock (_journal)
            failure = _journal.SaveIfChanged();
        if (failure is not null && _journalFailure is null)
            Log.NotSaved(_logger, VipJournal.FileName, failure);
        _journalFailure = failure;
    }

    // A node that was removed while it was off still finds itself in its cached snapshot, and never gets a newer one.
    private void FollowMembership()
    {
        if (IsNodeRemoved() is not { } removed || removed == IsRemoved)
            return;
        lock (_journal)
            _journal.SetRemovedNode(removed ? _nodeId : null);
        _planned = null;
    }

    private void ReportSources(IReadOnlyList<FloatingVipPlan> plans, IReadOnlyList<VrrpSource> current, Snapshot snapshot)
    {
        var sources = FloatingVipPlanner.Sources(plans, current, Sources ?? snapshot.Nodes.GetValueOrDefault(_nodeId)?.VrrpSources ?? []);
        if (Sources?.SequenceEqual(sources) == true)
            return;
        Sources = sources;
        Changed?.Invoke();
    }

    // The tables of a VIP in the journal that does not run yet may be all that fences an earlier process's connections.
    private void RemoveStaleTables()
    {
        var inUse = _journal.Entries.Where(entry => Instance(entry.Set)?.UsesNftGate != false).Select(entry => entry.Gate).ToList();
        foreach (var table in _staleTables.Remove(inUse))
            Log.StaleTable(_logger, table);
    }

    private void RepairGates(HostView host, Snapshot snapshot, NetlinkSocket socket)
    {
        Supervisor.Guard(Name, "", () => _dispatcher.Reattach(host.Links, host.Addresses));
        var filters = KernelGate.Filters(socket);
        foreach (var (set, instance) in _instances)
        {
            try
            {
                instance.RepairGate(host, filters);
            }
            catch (Exception e) when (e is KernelException or IOException)
            {
                Log.Restarted(_logger, set, $"the fencing filter could not be repaired: {e.Message}", snapshot.Revision);
                instance.End(keepLease: false, instance.Plan);
                _instances.TryRemove(set, out _);
            }
        }
    }

    /// <summary>A holder record with a lower epoch than one seen before is stale news: nothing acts on it.</summary>
    private void SeeEpochs(Snapshot snapshot)
    {
        foreach (var holder in snapshot.VipHolders.Values)
        {
            bool newest;
            lock (_journal)
                newest = _journal.See(holder.Set, new LeaseVersion(holder.Incarnation, holder.Epoch));
            if (!newest)
                Log.StaleEpoch(_logger, holder.Set, $"{holder.Incarnation}.{holder.Epoch}", Seen(holder.Set).ToString(), snapshot.Revision);
        }
    }

    // What is no longer wanted goes; what is wanted otherwise is ended, which hands it over, and started again.
    private void End(IReadOnlyList<FloatingVipPlan> plans, NetlinkSocket socket)
    {
        var bySet = plans.ToDictionary(plan => plan.Set);
        foreach (var (set, instance) in _instances)
        {
            var plan = bySet.GetValueOrDefault(set);
            if (plan is not null && (instance.ConvertsTo(plan)
                || (plan.Fingerprint == instance.Plan.Fingerprint && MayHave(plan, instance.Newest, socket))))
            {
                instance.Update(plan);
                continue;
            }
            instance.End(keepLease: false, plan);
            _instances.TryRemove(set, out _);
            if (plan?.Gate.Interfaces.SequenceEqual(instance.Plan.Gate.Interfaces) == false && _journal.Find(set) is { } entry)
                _footprint.Clean(entry);
        }
        foreach (var set in _refused.Keys.Concat(_states.Keys).Where(set => !bySet.ContainsKey(set)).ToList())
        {
            _refused.TryRemove(set, out _);
            if (_states.TryRemove(set, out var states))
                states.StopIfRefused();
        }
        var unwanted = _journal.Entries.Where(entry => !_instances.ContainsKey(entry.Set) && !bySet.ContainsKey(entry.Set)).ToList();
        _journal.Batch(() => unwanted.ForEach(_footprint.Clean));
    }

    private void Keep(FloatingVipPlan plan, Snapshot snapshot, HostView host, NetlinkSocket socket)
    {
        if (_instances.TryGetValue(plan.Set, out var instance))
        {
            var isShared = !plan.Fenced && (instance.SeesForeignAddress(host) || VipFootprint.ForeignMacvlan(plan, host) is not null);
            if (!isShared && instance.Failure is null && instance.Observe(host))
            {
                instance.CheckRivals(AdvertisementSources.OfHolder(plan, snapshot));
                _footprint.ForgetAddresses(instance.Newest, host);
                if (instance.ConvertsTo(plan) && instance.IsReadyToConvert())
                    Start(plan, snapshot, host, socket, instance);
                return;
            }
            var reason = isShared ? "another program on this host runs the virtual router" : "the interface was recreated";
            Log.Restarted(_logger, plan.Set, instance.Failure?.Message ?? reason, snapshot.Revision);
            instance.End(keepLease: false, plan);
            _instances.TryRemove(plan.Set, out _);
            if (isShared)
                _footprint.Disown(plan.Set);
        }
        if (IsWorthStarting(plan, host))
            Start(plan, snapshot, host, socket, plain: null);
    }

    private bool IsWorthStarting(FloatingVipPlan plan, HostView host) =>
        !_refused.TryGetValue(plan.Set, out var before) || before.Plan.Fingerprint != plan.Fingerprint
        || (_time.GetElapsedTime(before.At) >= RetryAfter
            && (before.Missing is null || before.Missing != MissingInterface(plan, host) || before.Plan.Settings != plan.Settings));

    private static string? MissingInterface(FloatingVipPlan plan, HostView host) =>
        plan.Gate.Interfaces.FirstOrDefault(name => host.Link(name) is null);

    /// <param name="plain">The instance that it replaces at a conversion.</param>
    private void Start(FloatingVipPlan plan, Snapshot snapshot, HostView host, NetlinkSocket socket, FloatingVipInstance? plain)
    {
        try
        {
            if (!plan.Gate.Addresses.All(HostIPv6.IsUsable))
                throw new IOException("IPv6 is disabled in this host's kernel, so it cannot hold a floating VIP with an IPv6 address; " +
                    "name only the other nodes with --priority, or use one floating VIP for each IP version");
            if ((!plan.Fenced || plan.Macvlans.Count > 0) && VipFootprint.ForeignMacvlan(plan, host) is { } link)
                throw new AddressConflictException($"vrid: interface {link} has this virtual router's MAC address; " +
                    "choose another VRID. If it belongs to keepalived, this node takes part once keepalived has stopped");
            foreach (var name in plan.Gate.Interfaces)
                host.Require(name);
            _footprint.Record(plan, socket);
            _footprint.MakeMacvlans(plan, socket);
            if (plan.Macvlans.Count > 0)
                host = HostView.Read(socket);
            // A node that cannot filter must not hold the address.
            if (plan.Filtered.Count > 0)
                ApplyFilter(host);
            if (plan.First.StoreLoss == StoreLoss.HoldAll)
                _peers?.Listen(set => Instance(set)?.Fenced);
            if (!plan.Fenced)
                KernelGate.Remove(plan.Gate.Name, _dispatcher);
            var instance = _instances[plan.Set] = new FloatingVipInstance(plan, _services, host, plain, _inherited.Resumes(plan));
            _refused.TryRemove(plan.Set, out _);
            instance.Observe(host);
        }
        catch (Exception e) when (e is KernelException or ArgumentException or IOException)
        {
            if (plain is not null && _instances.TryRemove(KeyValuePair.Create(plan.Set, plain)))
            {
                plain.End(keepLease: false, plan);
                if (_journal.Find(plan.Set) is { } entry)
                    _footprint.RemoveAddresses(entry, socket);
            }
            if (_refused.GetValueOrDefault(plan.Set).Reason != e.Reason())
            {
                Log.Refused(_logger, plan.Set, snapshot.Revision, e.Reason());
                foreach (var vip in plan.Vips)
                    _events("vip", "refused", vip.Name, e.Reason(), snapshot.Revision);
            }
            // With a conflict, keepalived may still run here, and the same scripts with it.
            if (e is AddressConflictException)
                _states.TryRemove(plan.Set, out _);
            else
                _services.States(plan.Set).Refused(plan.Vips, plan.Priority);
            _refused[plan.Set] = (plan, e.Reason(), _time.GetTimestamp(), e is KernelException ? MissingInterface(plan, host) : null);
        }
    }

    /// <returns>False when it is to have an address that it cannot: it is started again, which says why.</returns>
    private bool MayHave(FloatingVipPlan plan, FloatingVipPlan before, NetlinkSocket socket)
    {
        if (plan.Gate.Addresses.SequenceEqual(before.Gate.Addresses))
            return true;
        try
        {
            _footprint.Record(plan, socket);
            return true;
        }
        catch (Exception e) when (e is KernelException or ArgumentException or IOException)
        {
            return false;
        }
    }

    private void Record(FloatingVipInstance instance, string action, string message)
    {
        var revision = _follower.Current.Revision;
        Changed?.Invoke();
        _schedule.Mark(instance.Plan.Set);
        _thread.Wake();
        var level = action is "alarm" or TakeoverPrograms.Failed ? LogLevel.Warning : LogLevel.Information;
        foreach (var vip in instance.Plan.Vips)
        {
            Log.Happened(_logger, level, vip.Name, vip.Id, action, message, revision);
            // Off the routers' thread: an event goes to a file.
            ThreadPool.UnsafeQueueUserWorkItem(
                _ => Supervisor.Guard(Name, vip.Name, () => _events("vip", action, vip.Name, message, revision)), null);
        }
    }

    private static partial class Log
    {
        [LoggerMessage(2, LogLevel.Error, "floating VIP {Set}: cannot start on this node (cluster state revision {Revision}): {Reason}")]
        public static partial void Refused(ILogger logger, string set, long revision, string reason);

        [LoggerMessage(3, LogLevel.Warning, "floating VIP {Set}: restarted on this node (cluster state revision {Revision}): {Reason}")]
        public static partial void Restarted(ILogger logger, string set, string reason, long revision);

        [LoggerMessage(4, LogLevel.Warning,
            "floating VIP {Set}: ignoring outdated lease number {Epoch} in cluster state revision {Revision}; " +
            "this node has already seen the newer lease number {Seen}")]
        public static partial void StaleEpoch(ILogger logger, string set, string epoch, string seen, long revision);

        [LoggerMessage(8, LogLevel.Information, "removed {Table}, which no floating VIP uses any more")]
        public static partial void StaleTable(ILogger logger, NfTable table);

        [LoggerMessage(9, LogLevel.Warning, "floating VIPs: cannot write {File}; they go on running, and the write is retried: {Reason}")]
        public static partial void NotSaved(ILogger logger, string file, string reason);

        [LoggerMessage(7, LogLevel.Critical, "floating VIP watchdog: {Text}")]
        public static partial void Watchdog(ILogger logger, string text);

        [LoggerMessage(EventId = 6, Message = "floating VIP {Name} ({Id}): {Action}: {Message} (cluster state revision {Revision})")]
        public static partial void Happened(ILogger logger, LogLevel level, string name, string id, string action, string message,
            long revision);
    }
}
