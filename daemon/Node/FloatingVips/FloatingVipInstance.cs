using System.Collections.Immutable;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Telemetry;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Bpf;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Fence;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>
/// One set of floating VIPs running on this node: its fence and gates, or plain virtual routers, and what is tracked. Everything but
/// the callbacks of the routers' thread is called from the runner's loop.
/// </summary>
internal sealed class FloatingVipInstance : IDisposable
{
    private const int MaxAlarms = 20;

    private static readonly TimeSpan LookFor = TimeSpan.FromSeconds(2), CheckRoutesEvery = TimeSpan.FromSeconds(1);

    // The nodes learn of a new floating VIP at slightly different times.
    private static readonly TimeSpan HeadStart = TimeSpan.FromSeconds(1);

    // Before Linux 5.18 an address does not tell who added it, and the host may have been read just before this node released it.
    private static readonly TimeSpan ReleaseTime = TimeSpan.FromSeconds(1);
    private readonly FencedVip? _fenced;
    private readonly KernelGate? _gate;
    private string? _fallbackAlarm;
    private readonly VrrpRunner? _plain;
    private readonly TimeProvider _time;
    private VipTracker _tracker;
    private readonly Action<FloatingVipInstance, string, string> _record;
    private readonly VipStateReporter _states;
    private readonly VipServices _services;
    private readonly TakeoverPrograms _takeover;
    private readonly LeaseClaim _claim;
    private readonly ImmutableArray<int> _interfaces;
    private readonly ImmutableArray<int?> _macvlans;
    private readonly bool _resumes;
    private ImmutableList<(string Text, int? Member)> _alarms = [];
    private (int Priority, string Reason) _priority;

    // The routers take the configured priority with other settings, and hear of the one that counts afterwards.
    private bool _newSettings;
    private readonly RivalRouters _rivals = new();
    private TimeSpan? _resumeBy;
    private bool _wasDown, _hasStarted;
    private string _seen = "";
    private TimeSpan _lookUntil, _lookedAt, _contestedAt;

    // In plain VRRP those who wait change first and understand both forms; then the owner changes.
    private static readonly TimeSpan OwnerChangesAfter = TimeSpan.FromSeconds(1);
    private (FloatingVipPlan Plan, TimeSpan At)? _coming;

    /// <summary>Starts it: gate shut, addresses of an earlier life removed, and no priority until the first look at the host.</summary>
    /// <param name="plain">At a conversion, the instance that this one continues and ends; see <see cref="IsReadyToConvert"/>.</param>
    /// <param name="resumes">See <see cref="InheritedVips.Resumes"/>. In plain VRRP it starts as the master instead.</param>
    /// <exception cref="KernelException">The kernel refused.</exception>
    /// <exception cref="ArgumentException">The configuration does not fit this node; names the field and the remedy.</exception>
    public FloatingVipInstance(FloatingVipPlan plan, VipServices services, HostView host, FloatingVipInstance? plain, bool resumes)
    {
        (Plan, _services, _record, _time) = (plan, services, services.Record, services.Time);
        _states = services.States(plan.Set);
        _takeover = plain?._takeover ?? new TakeoverPrograms(_time);
        _priority = plain?._priority ?? (0, "the tracked interfaces, processes and checks have no result yet");
        _tracker = plain?._tracker ?? new VipTracker(plan.Vips, _time, isHolder: resumes);
        _resumes = resumes;
        var adopts = resumes && !plan.Fenced;
        if (adopts)
            _priority = _tracker.Evaluate(host, plan.Priority);
        _interfaces = [.. plan.Gate.Interfaces.Select(name => host.Require(name).Index)];
        _macvlans = [.. plan.Gate.Macvlans.Select(name => host.Link(name)?.Index)];
        ImmutableArray<VrrpMember> members =
            [.. plan.Members.Select(member => member with { InitialPriority = _priority.Priority, Held = services.Held, Adopts = adopts })];
        var store = services.Leases.For(plan.Set, Sources, Addresses);
        _claim = new LeaseClaim(cancel => FirstLease.AcquireAsync(FenceOf(Plan), _priority.Priority, store, cancel));
        if (!plan.Fenced)
        {
            _plain = new VrrpRunner(members, services.Logger, null, HearRouters);
            return;
        }
        var gates = new List<IFenceGate>();
        try
        {
            var (config, lease) = (FenceOf(plan), plain?._claim.Lease);
            if (services.Watchdog is { } watchdog)
            {
                watchdog.Probe();
                gates.Add(watchdog.Gate(plan.Set));
            }
            gates.Add(_gate = new KernelGate(GateOf(plan), services.Dispatcher, lease?.Deadline(config.Timing) ?? TimeSpan.Zero));
            UpdateFallbackAlarm();
            // A master without the lease hands over. Any other router ends silently, and its addresses stay where they are.
            if (lease is null && plain?.Holds == true)
                plain._plain!.Dispose();
            else
                plain?._plain!.Leave();
            _fenced = new FencedVip(config, _priority.Priority, members, new CombinedGate(gates), store, services.Logger, services.Peers,
                observer: HearRouters, told: HearFence, adopted: lease);
        }
        catch
        {
            gates.ForEach(gate => gate.Dispose());
            throw;
        }
    }

    public FloatingVipPlan Plan { get; private set; }

    /// <summary>What it will run, perhaps in a moment only.</summary>
    public FloatingVipPlan Newest => _coming?.Plan ?? Plan;

    /// <summary>By <see cref="BootClock"/>.</summary>
    public TimeSpan StartedAt { get; } = BootClock.Now;

    public FencedVip? Fenced => _fenced;

    /// <summary>Its gate has tables in the host's ruleset.</summary>
    public bool UsesNftGate => _gate?.Fallback is not null;

    public ImmutableArray<VrrpRouter> Routers() => _fenced?.Routers ?? _plain!.Routers;

    /// <summary>Why its thread ended; null while it runs.</summary>
    public Exception? Failure => _fenced is null ? _plain!.Failure : _fenced.Failure;

    public (int Priority, string Reason) Priority => _priority;

    /// <summary>What an operator must fix, the newest last.</summary>
    public IReadOnlyList<string> Alarms => Volatile.Read(ref _alarms).ConvertAll(alarm => alarm.Text);

    /// <summary>Whether this node answers for the addresses.</summary>
    public bool Holds => Routers()[0].State == VrrpState.Active
        && (_fenced?.Node is not { State: FenceState.Holder } node || BootClock.Now < node.Deadline);

    /// <summary>The address of the VRRP master; null: none is heard.</summary>
    public IPAddress? HeardMaster(TimeSpan now) => MasterAdvertisement(now)?.Source;

    /// <summary>Whether a master is heard that has our addresses, and not just our VRID.</summary>
    public bool HearsHolder(TimeSpan now) => MasterAdvertisement(now) is { } heard && Routers()[0].Config.SharesAddressWith(heard);

    /// <summary>A fenced floating VIP also works on a network that never passes VRRP, so only a new silence shows a fault.</summary>
    public bool HasStoppedHearing(TimeSpan now) => Routers().SelectMany(router => router.Heard.Values).MaxBy(heard => heard.At) is { } last
        && TimeSpan.FromSeconds(10) + (4 * VrrpTimers.FromCentiseconds(last.Advertisement.IntervalCs)) is var timeout
        && now - last.At > timeout && now - Fenced?.Node.LastTransitionAt > timeout;

    private VrrpAdvertisement? MasterAdvertisement(TimeSpan now)
    {
        var router = Routers()[0];
        // A router with a fault follows nobody, but still hears the master.
        return router.State != VrrpState.Initialize ? router.ActiveRouter : router.RecentMaster(now);
    }

    /// <summary>Why the takeover program of a floating VIP has not succeeded on this holder; null: it has, or has not failed yet.</summary>
    public string? TakeoverFailure(string vipId) => _takeover.Failure(vipId);

    /// <summary>The state in one word.</summary>
    public string State => (_fenced is { } fenced ? fenced.Node.State.ToString() : Routers()[0].State.ToString()).ToLowerInvariant();

    /// <summary>Whether the plan is the fenced form of what runs here as plain VRRP, with the same addresses and tracks.</summary>
    public bool ConvertsTo(FloatingVipPlan plan) => plan.Fenced && !Plan.Fenced
        && plan.Vips.Select(vip => (vip.Id, vip.Interface)).SequenceEqual(Plan.Vips.Select(vip => (vip.Id, vip.Interface)))
        && plan.Gate.Addresses.SequenceEqual(Plan.Gate.Addresses)
        && plan.Vips.SelectMany(Tracked).SequenceEqual(Plan.Vips.SelectMany(Tracked));

    /// <summary>False while it is still open whether this node gets the first lease.</summary>
    public bool IsReadyToConvert() => _claim.Finish(Holds);

    /// <summary>Takes a plan with the same fingerprint, or one that it <see cref="ConvertsTo"/>, without moving the floating VIP.</summary>
    public void Update(FloatingVipPlan plan)
    {
        if (ConvertsTo(plan))
        {
            Plan = Plan with { Unfit = plan.Unfit };
            return;
        }
        if (_plain is null || plan.Settings == Plan.Settings || Routers().All(router => router.State != VrrpState.Active))
        {
            _coming = null;
            Take(plan);
            return;
        }
        _coming = (plan, _coming?.At ?? BootClock.Now + OwnerChangesAfter);
        Plan = Plan with { Unfit = plan.Unfit };
    }

    private void Take(FloatingVipPlan plan)
    {
        var before = Plan;
        Plan = plan;
        if (plan.Settings == before.Settings)
            return;
        if (!plan.Vips.SelectMany(Tracked).SequenceEqual(before.Vips.SelectMany(Tracked)))
        {
            var tracker = new VipTracker(plan.Vips, _time, _tracker, Holds);
            _tracker.Dispose();
            _tracker = tracker;
        }
        IReadOnlyList<VrrpConfig> configs = [.. plan.Members.Select(member => member.Config)];
        if (_fenced is not null)
            _fenced.Reconfigure(configs, SameGate(GateOf(plan), GateOf(before)) ? null : GateOf(plan), plan.First.Preempt,
                TimeSpan.FromMilliseconds(plan.First.PreemptDelayMs), [.. plan.Peers]);
        else
            _plain!.Reconfigure(configs);
        _newSettings = true;
        _record(this, "updated", "settings applied without moving the floating VIP");
    }

    private static IEnumerable<(VipTrack Track, string? User)> Tracked(FloatingVip vip) =>
        vip.Tracks.Select(track => (track, vip.ScriptUser));

    private FenceConfig FenceOf(FloatingVipPlan plan) => new()
    {
        VipSet = plan.Set,
        Node = _services.NodeId,
        Timing = FloatingVipPlanner.TimingOf(plan.First.Profile),
        Policy = (StoreLossPolicy)plan.First.StoreLoss,
        Preempt = plan.First.Preempt,
        PreemptDelay = TimeSpan.FromMilliseconds(plan.First.PreemptDelayMs),
        Peers = [.. plan.Peers],
        FirstLeaseDelay = plan.IsOutranked ? HeadStart : TimeSpan.Zero,
        KnownIncarnation = _services.Incarnation(),
    };

    private static FenceGateConfig GateOf(FloatingVipPlan plan) => plan.Gate with
    {
        ServicePorts =
        [
            .. from vip in plan.Vips
               from ports in vip.Ports
               where ports.Protocol == PortProtocol.Tcp
               from text in vip.AllAddresses
               from port in Enumerable.Range(ports.Port, ports.Further + 1)
               select new IPEndPoint(VirtualAddress.Parse(text).Address, port),
        ],
    };

    private static bool SameGate(FenceGateConfig a, FenceGateConfig b) =>
        a.Addresses.SequenceEqual(b.Addresses) && a.Advertisements.SequenceEqual(b.Advertisements)
        && a.ServicePorts.SequenceEqual(b.ServicePorts);

    /// <returns>False when an interface was made again under its name: then sockets and programs are on the old one.</returns>
    public bool Observe(HostView host)
    {
        if (!Plan.Gate.Interfaces.Select((name, i) => host.Link(name)?.Index is not { } index || index == _interfaces[i]).All(same => same)
            || !Plan.Gate.Macvlans.Select(name => host.Link(name)?.Index).SequenceEqual(_macvlans))
            return false;
        var routers = Routers();
        if (_coming is { } coming && (BootClock.Now >= coming.At || routers.All(router => router.State != VrrpState.Active)))
        {
            _coming = null;
            Take(coming.Plan);
        }
        FollowInterfaces(host);
        var next = _tracker.Evaluate(host, Plan.Priority);
        var waiting = WithoutAddress(routers);
        var unfit = Plan.Unfit ?? _services.WhyYielded(Plan.Set);
        if (unfit is not null)
            next = (0, unfit);
        else if (next.Priority > 0 && InterfaceWithoutIPv6() is { } link)
            next = (0, $"IPv6 is disabled on {link}, and the floating VIP has an IPv6 address");
        else if (next.Priority > 0 && waiting is not null)
            next = (0, $"the interface has " +
                $"no {(waiting.Config.Family == System.Net.Sockets.AddressFamily.InterNetwork ? "IPv4" : "link-local IPv6")} address to " +
                    "send VRRP advertisements from");
        var down = !Plan.Gate.Interfaces.All(host.InterfaceUp);
        if (_wasDown && !down)
            Heal("the interface is up again");
        _wasDown = down;
        var same = next.Priority == _priority.Priority;
        if (!same && (_priority.Priority != 0 || next.Priority != Plan.Priority))
            _record(this, "priority", $"priority is now {next.Priority}: {next.Reason}");
        // A move overrides the configured priorities, but not a track that fails afterwards.
        if (next.Priority < _priority.Priority && !_newSettings)
            _fenced?.Unpin();
        _priority = next;
        _states.Observed(Plan.Vips, _tracker.Summary, unfit is not null || waiting is not null, IsResuming());
        _takeover.Reconcile(Plan.Vips, Plan.Vips.Any(vip => vip.OnTakeover is not null) ? CurrentTenure() : null,
            (action, message) => _record(this, action, message));
        if (Plan.Converting && _coming is null && next.Priority > 0 && Holds)
            _claim.Continue();
        if (same && !_newSettings)
            return true;
        _newSettings = false;
        if (_fenced is not null)
            _fenced.SetPriority(next.Priority, next.Reason);
        else
            _plain!.Post(null, new VrrpInput.PriorityChanged(next.Priority, next.Reason));
        return true;
    }

    // Without a lease, only a master advertises. Another one may have moved the address at the cloud provider, so it is moved back.
    private Tenure? CurrentTenure()
    {
        if (!Holds)
            return null;
        var routers = Routers();
        if (_fenced?.Node is { State: FenceState.Holder } node)
            return new Tenure(routers[0].LastTransitionAt, node.Version.ToString());
        var rivals = routers.SelectMany(router => router.Heard.Values.Where(heard => heard.Advertisement.Refusal == VrrpPacketError.None
            && (router.Config.UnicastPeers.Count == 0 || router.Config.UnicastPeers.Contains(heard.Advertisement.Source))));
        // Routers forget whom they have heard, which is no reason to run again.
        _contestedAt = rivals.Select(heard => heard.At).Append(routers[0].LastTransitionAt).Append(_contestedAt).Max();
        return new Tenure(_contestedAt, "-");
    }

    // An IPv4 router can own excluded IPv6 addresses, and would win the election and then fail to add them.
    private string? InterfaceWithoutIPv6() => Plan.Members
        .Where(member => member.Config.Owned.Any(own => Prefixes.Bits(own.Address) == 128))
        .Select(member => member.AddressInterface ?? member.Interface).FirstOrDefault(link => !HostIPv6.IsEnabledOn(link));

    // A router that was opened with an address starts a moment later, on its own thread: until then it is not at fault.
    private VrrpRouter? WithoutAddress(ImmutableArray<VrrpRouter> routers)
    {
        _hasStarted |= routers.All(router => router.Started);
        return routers.FirstOrDefault(router => !router.Started && (_hasStarted || router.LocalAddress.Equals(IPAddress.Any)));
    }

    // After a restart of the daemon, the holder gets one lease time to acquire its own lease again.
    private bool IsResuming()
    {
        if (_fenced is null || !_resumes)
            return _plain?.Resumes == true;
        if (_priority.Priority > 0)
            _resumeBy ??= BootClock.Now + _fenced.Node.Config.Timing.Ttl;
        return _resumeBy is null || BootClock.Now < _resumeBy;
    }

    /// <summary>Whether another program on this host, such as keepalived, holds an address while this node is a backup.</summary>
    public bool SeesForeignAddress(HostView host) => _plain is not null
        && Routers().All(router => router.State != VrrpState.Active
            && (VipFootprint.KernelKeepsMarks || BootClock.Now > router.LastTransitionAt + ReleaseTime))
        && host.Addresses.Any(address => address is { Protocol: not VrrpInterface.VirtualProtocol, Address.IsIPv6LinkLocal: false }
            && Plan.Gate.Addresses.Contains(address.Address));

    /// <summary>Restores what somebody removed of the gate.</summary>
    /// <exception cref="KernelException">The gate is incomplete: this instance must end.</exception>
    public void RepairGate(HostView host, ClsactFilters filters)
    {
        _gate?.Repair(host.Links, filters);
        UpdateFallbackAlarm();
    }

    private void UpdateFallbackAlarm()
    {
        var (before, now) = (_fallbackAlarm, _gate?.Fallback);
        if (now != before)
            ImmutableInterlocked.Update(ref _alarms, alarms => alarms.RemoveAll(alarm => alarm.Text == before));
        if (now is not null)
            Alarm(now);
        _fallbackAlarm = now;
    }

    // The routers look themselves; this says when, and again for a while: an address may go before the next one comes.
    private void FollowInterfaces(HostView host)
    {
        var own = Plan.Members.SelectMany(member => member.Config.Owned).Select(owned => owned.Address);
        var seen = string.Join('\n', Plan.Gate.Interfaces.Concat(Plan.Gate.Macvlans).Select(name => host.Describe(name, own)));
        if (seen != _seen)
            (_seen, _lookUntil) = (seen, BootClock.Now + LookFor);
        // Routes and rules also go with other interfaces, and when a network manager reloads.
        var routesAreDue = BootClock.Now >= _lookedAt + CheckRoutesEvery && Plan.Vips.Any(vip => vip.Routes.Count + vip.Rules.Count > 0);
        if (BootClock.Now > _lookUntil && !routesAreDue)
            return;
        _lookedAt = BootClock.Now;
        if (_fenced is not null)
            _fenced.Look();
        else
            _plain!.Look();
    }

    /// <param name="holder">In fenced mode, the addresses that the lease's holder advertises from.</param>
    public void CheckRivals(IReadOnlyCollection<IPAddress> holder) =>
        _rivals.Update(Plan, Routers(), holder).ForEach(text => Alarm(text));

    /// <inheritdoc cref="RivalRouters.Current"/>
    public IReadOnlyList<IPAddress> CurrentRivals => _rivals.Current;

    public void Heal(string reason)
    {
        if (_fenced is not null)
            _fenced.Healed(reason);
        else
            _plain!.Post(null, new VrrpInput.Healed(reason));
    }

    /// <param name="member">The router whose settings a peer disagrees with: the alarm lasts until they change.</param>
    public void Alarm(string text, int? member = null)
    {
        if (Alarms.Contains(text))
            return;
        ImmutableInterlocked.Update(ref _alarms, alarms => (alarms.Count == MaxAlarms ? alarms.RemoveAt(0) : alarms).Add((text, member)));
        foreach (var vip in Plan.Vips)
            DaemonInstruments.VipAlarms.Add(1, DaemonInstruments.Tag("vip", vip.Name));
        _record(this, "alarm", text);
    }

    /// <summary>Hands the VIP over and ends. The gate stays, shut.</summary>
    public void Dispose() => End(keepLease: false);

    /// <summary>Ends.</summary>
    /// <param name="keepLease">See <see cref="FencedVip.Leave"/> and <see cref="VrrpRunner.LeaveForRestart"/>.</param>
    /// <param name="next">The plan with which the set starts again on this node; null: it does not.</param>
    public void End(bool keepLease, FloatingVipPlan? next = null)
    {
        var keepsAddresses = keepLease && _fenced is not null && Holds;
        // First: a call that is still on its way must not undo the next holder's.
        _takeover.Dispose();
        if (next is null)
            _states.Stopping();
        if (keepLease && _fenced is null)
            keepsAddresses = _plain!.LeaveForRestart();
        else if (keepLease)
            _fenced!.Leave();
        else
            _fenced?.Dispose();
        _plain?.Dispose();
        _tracker.Dispose();
        if (next is not null)
            _states.Restarted(Plan.Vips, next.Vips);
        else if (!keepsAddresses)
            _states.Stopped(Plan.Vips);
    }

    private IReadOnlyList<IPAddress> Sources() => [.. Routers().Select(router => router.LocalAddress)];

    // As the routers have them: a plan may be ahead of them.
    private IReadOnlyList<IPAddress> Addresses() =>
        [.. Routers().SelectMany(router => router.Config.Owned).Select(address => address.Address)];

    // On the routers' thread.
    private void HearRouters(int member, VrrpOutput output)
    {
        switch (output)
        {
            // About this node itself.
            case VrrpOutput.Alarm { Kind: VrrpAlarm.AddressesRemoved or VrrpAlarm.RouteMissing } alarm:
                Alarm(alarm.Detail);
                break;
            // That somebody is not the holder takes the registry's word, which may be on its way: CheckRivals.
            case VrrpOutput.Alarm { Kind: not VrrpAlarm.UnfencedPeer } alarm:
                Alarm($"{alarm.Kind} from {alarm.Peer}: {alarm.Detail}", member);
                break;
            case VrrpOutput.AlarmsCleared:
                ImmutableInterlocked.Update(ref _alarms, alarms => alarms.RemoveAll(alarm => alarm.Member == member));
                break;
            case VrrpOutput.Transition transition when _fenced is null && !Plan.Fenced && member == 0:
                if (transition is { From: VrrpState.Initialize, To: VrrpState.Active })
                    _states.Resumed(Plan.Vips);
                Told(transition.To.ToString(), transition.Reason, "-");
                break;
            case VrrpOutput.Transition transition when member == 0:
                _states.RouterEntered(Plan.Vips, transition.To.ToString().ToLowerInvariant());
                break;
        }
    }

    // On the routers' thread.
    private void HearFence(FenceOutput output)
    {
        switch (output)
        {
            case FenceOutput.Alarm alarm:
                Alarm(alarm.Text);
                break;
            case FenceOutput.Transition transition:
                Told(transition.To.ToString(), transition.Reason, _fenced?.Node.Version.ToString() ?? "-");
                break;
        }
    }

    private void Told(string state, string reason, string epoch)
    {
        var word = state.ToLowerInvariant();
        _record(this, word, reason);
        foreach (var vip in Plan.Vips)
            DaemonInstruments.VipTransitions.Add(1, DaemonInstruments.Tag("vip", vip.Name), DaemonInstruments.Tag("state", word));
        _states.Entered(Plan.Vips, word, _priority.Priority, epoch);
    }
}
