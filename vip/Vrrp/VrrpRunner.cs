using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;
using OverlayNet.Vip.Ingress;

namespace OverlayNet.Vip.Vrrp;

/// <summary>One member of a runner: a virtual router and the interface it runs on.</summary>
/// <param name="AddressInterface">A macvlan with the virtual router's MAC address that the addresses live on, down while they are
/// elsewhere; null: the interface itself.</param>
public sealed record VrrpMember(string Interface, VrrpConfig Config, string? AddressInterface = null)
{
    /// <summary>The priority until the first <see cref="VrrpInput.PriorityChanged"/>; null: the configured one.</summary>
    public int? InitialPriority { get; init; }

    /// <summary>The addresses, routes and rules are in use by a router that has just ended, and stay in place. In plain VRRP this
    /// one is then Active from the start.</summary>
    public bool Adopts { get; init; }

    /// <summary>Follows the addresses that the router has on the host; null: none has ports.</summary>
    public HeldAddresses? Held { get; init; }
}

/// <summary>What runs on a runner's thread beside its routers, before them at every turn.</summary>
public interface IVrrpCompanion
{
    /// <summary>When <see cref="RunTimers"/> is wanted, on the boot-time clock; null: never.</summary>
    TimeSpan? NextTimer { get; }

    /// <summary>False holds back gratuitous ARP and neighbour advertisements. They leave by a packet socket, past netfilter.</summary>
    bool MayAnnounce { get; }

    void RunTimers();
}

/// <summary>
/// Drives virtual routers that move together (one, or a sync group) on a dedicated thread of raised priority, with the boot-time
/// clock. All state is the thread's own; others send inputs and read snapshots.
/// </summary>
public sealed partial class VrrpRunner : IDisposable
{
    private static readonly TimeSpan AddressRetry = TimeSpan.FromSeconds(1);
    private readonly ImmutableArray<VrrpMember> _config;
    private readonly ILogger _logger;
    private readonly Action<int, VrrpOutput>? _observer;
    private readonly IVrrpCompanion? _companion;
    private readonly ConcurrentQueue<(int? Member, VrrpInput? Input, Action? Work)> _inbox = new();
    private readonly PollSet _poll = new();
    private readonly Thread _thread;
    private VrrpInterface[] _interfaces = [];
    private ImmutableArray<VrrpRouter> _routers = [];
    private Exception? _failure;
    private volatile bool _stopping;
    private bool _stoppingRequested;
    private TimeSpan _nextAddressLook;
    private TimeSpan? _leaseLifetime;

    /// <summary>Starts the thread and gives every member its Startup event once its interface has an address.</summary>
    /// <param name="netns">Where the interfaces are; null: the namespace the process started in. Only held open to start.</param>
    /// <param name="observer">Called on the thread with everything the routers ask for, after it was done.</param>
    /// <exception cref="KernelException">The kernel refused a socket, or an interface is missing.</exception>
    /// <exception cref="ArgumentException">The configuration is refused; names the field and the remedy.</exception>
    public VrrpRunner(ImmutableArray<VrrpMember> members, ILogger logger, NetworkNamespace? netns = null,
        Action<int, VrrpOutput>? observer = null,
        IVrrpCompanion? companion = null)
    {
        (_config, _logger, _observer, _companion) = (members, logger, observer, companion);
        foreach (var member in members)
            member.Config.Validate();
        _thread = Supervisor.Thread($"vrrp-{members[0].Config.VirtualRouterId}", Run, () => _stopping);
        // A thread starts in the namespace of the thread that starts it.
        if (netns is null)
            OpenAndStart();
        else
            netns.Run(OpenAndStart);
    }

    /// <summary>The routers as of the thread's last step.</summary>
    public ImmutableArray<VrrpRouter> Routers => _routers;

    /// <summary>Set when the thread ended by an error.</summary>
    public Exception? Failure => _failure;

    /// <summary>The routers continue those of the previous process: their first state is Active.</summary>
    public bool Resumes { get; private set; }

    /// <summary>Hands an input to one member (all when null). Safe from any thread.</summary>
    public void Post(int? member, VrrpInput input)
    {
        _inbox.Enqueue((member, input, null));
        _poll.Wake();
    }

    /// <summary>Runs work on the thread, in order with the inputs: gate and registry calls that must not overtake them.</summary>
    public void Post(Action work)
    {
        _inbox.Enqueue((null, null, work));
        _poll.Wake();
    }

    /// <summary>Gives a member an input at once; on the runner's own thread only.</summary>
    public void StepNow(int? member, VrrpInput input)
    {
        if (member is { } one)
            Step(one, input);
        else
            for (var i = 0; i < _routers.Length; i++)
                Step(i, input);
    }

    /// <summary>Sets the lifetime and rewrites it on the addresses owned; on the runner's own thread only.</summary>
    /// <param name="leaseLifetime">What is left of the lease; null: the routers run plain VRRP.</param>
    public void RefreshAddresses(TimeSpan? leaseLifetime)
    {
        _leaseLifetime = leaseLifetime;
        for (var i = 0; i < _routers.Length; i++)
            if (_routers[i].State == VrrpState.Active)
                _interfaces[i].Add(_routers[i].Config.Owned, AddressLifetime(i));
    }

    /// <summary>Removes the addresses and routes of the members that are not Active; on the runner's own thread only.</summary>
    public void RemoveStale()
    {
        for (var i = 0; i < _routers.Length; i++)
        {
            if (_routers[i].State == VrrpState.Active)
                continue;
            _interfaces[i].Routing.Set([], []);
            _interfaces[i].Remove(_routers[i].Config.Owned);
        }
    }

    /// <summary>Hands over (priority 0, addresses removed) and ends the thread.</summary>
    public void Dispose()
    {
        if (_stopping)
            return;
        Post(null, new VrrpInput.Shutdown("stopped"));
        Leave();
    }

    /// <summary>Plain VRRP: ends so that the next process can resume, with the Backups' timers at their start.</summary>
    /// <returns>False: it has handed over as <see cref="Dispose"/> does, or had nothing to keep.</returns>
    public bool LeaveForRestart()
    {
        if (_stopping || !_routers.All(r => r.State == VrrpState.Active && VrrpRestart.MaxDowntime(r.Config) > TimeSpan.Zero))
        {
            Dispose();
            return false;
        }
        Post(null, new VrrpInput.Healed("the daemon restarts"));
        Post(() => RefreshAddresses(null));
        Leave();
        return _routers.All(r => r.State == VrrpState.Active);
    }

    /// <summary>Ends the thread and leaves everything as it is: for a successor that comes at once.</summary>
    public void Leave()
    {
        if (_stopping)
            return;
        Post(() => _stopping = true);
        _thread.Join();
        foreach (var edge in _interfaces)
            edge.Dispose();
        _poll.Dispose();
    }

    private void OpenAndStart()
    {
        Open();
        _thread.Start();
    }

    private void Open()
    {
        var opened = new List<VrrpInterface>();
        try
        {
            foreach (var member in _config)
                opened.Add(new VrrpInterface(member.Config, member.Interface, member.AddressInterface) { Held = member.Held });
            Resumes = _config.Zip(opened).All(one => one.First is { Adopts: true, Config.Fenced: false, InitialPriority: not 0 }
                && one.Second.PrimaryAddress(one.First.Config.Addresses) is not null);
            for (var i = 0; i < opened.Count; i++)
            {
                if (Resumes || _config[i] is { Adopts: true, Config.Fenced: true })
                {
                    opened[i].Routing.Adopt(_config[i].Config.Routes, _config[i].Config.Rules);
                    continue;
                }
                // What an earlier process left is not ours yet.
                opened[i].Remove(_config[i].Config.IsOwner ? [] : _config[i].Config.Owned);
                opened[i].Routing.RemoveStale(_config[i].Config.Routes, _config[i].Config.Rules);
                _config[i].Config.ValidateAgainst(opened[i].AllAddresses());
            }
        }
        catch
        {
            opened.ForEach(o => o.Dispose());
            throw;
        }

        _interfaces = [.. opened];
        _routers = [.. _config.Select(
            (m, i) => VrrpRouter.Create(m.Config, opened[i].PrimaryAddress(m.Config.Addresses) ?? System.Net.IPAddress.Any) with
            {
                Priority = m.InitialPriority ?? m.Config.Priority,
            })];
    }

    private void Run()
    {
        try
        {
            if (!Scheduling.TryRaisePriority())
                Log.NormalPriority(_logger);
            var descriptors = _interfaces.Select(i => i.Socket.Fd).ToArray();
            if (Resumes)
                StepNow(null, new VrrpInput.Resume());
            while (!_stopping)
            {
                TakeAddresses();
                while (_inbox.TryDequeue(out var item))
                {
                    if (item.Work is not null)
                        item.Work();
                    else
                        StepNow(item.Member, item.Input!);
                }

                for (var i = 0; i < _interfaces.Length; i++)
                    while (_interfaces[i].Socket.TryReceive() is { } advertisement)
                        Step(i, new VrrpInput.Received(advertisement));
                RunTimers();
                if (!_stopping && _inbox.IsEmpty)
                    _poll.Wait(descriptors, Remaining());
            }
        }
        catch (Exception e)
        {
            _failure = e;
            _stopping = true;
            Log.Failed(_logger, e, _config[0].Config.VirtualRouterId);
            Supervisor.Report("vrrp", $"virtual router {_config[0].Config.VirtualRouterId}", e);
        }
    }

    private void RunTimers()
    {
        if (_companion?.NextTimer <= BootClock.Now)
            _companion.RunTimers();
        for (var i = 0; i < _routers.Length; i++)
            if (_routers[i].NextTimer <= BootClock.Now)
                Step(i, new VrrpInput.TimersDue());
    }

    private TimeSpan? Remaining()
    {
        var next = _routers.Select(r => r.NextTimer).Append(_companion?.NextTimer).Min();
        if (_routers.Any(r => !r.Started) && (next is null || next > _nextAddressLook))
            next = _nextAddressLook;
        return next is { } at ? at - BootClock.Now : null;
    }

    // A member starts when its interface has a primary address, which may come long after the daemon (bonds at boot).
    private void TakeAddresses()
    {
        var now = BootClock.Now;
        if (now < _nextAddressLook || _routers.All(r => r.Started) || _stoppingRequested)
            return;
        _nextAddressLook = now + AddressRetry;
        for (var i = 0; i < _routers.Length; i++)
        {
            if (_routers[i].Started || _interfaces[i].PrimaryAddress(_routers[i].Config.Addresses) is not { } address)
                continue;
            Step(i, new VrrpInput.LocalAddressChanged(address));
            Step(i, new VrrpInput.Startup());
        }
    }

    private void Step(int member, VrrpInput input)
    {
        _stoppingRequested |= input is VrrpInput.Shutdown;
        (var routers, var outputs) = VrrpSyncGroup.Step(_routers, member, BootClock.Now, input);
        // Without its lease a node must not speak for the addresses, even if its gate has not closed yet.
        using var resets = input is VrrpInput.Revoke { Graceful: false } ? null : BeginResets(routers);
        _routers = routers;
        foreach (var (who, output) in outputs)
        {
            try
            {
                Do(who, output);
            }
            catch (KernelException e)
            {
                // The interface may be on its way out; the state must go on, and its tracking will say so.
                Log.Refused(_logger, _config[who].Config.VirtualRouterId, e.Message);
            }

            _observer?.Invoke(who, output);
        }
        if (_companion?.MayAnnounce != false && resets?.ResetClients() is > 0 and var count)
            Log.Reset(_logger, _config[member].Config.VirtualRouterId, count);
    }

    /// <returns>Null: no address leaves with this step, or none may be used any more.</returns>
    private ConnectionResets? BeginResets(ImmutableArray<VrrpRouter> next)
    {
        var leaving = _routers.Where((router, i) => router.State == VrrpState.Active && next[i].State != VrrpState.Active)
            .SelectMany(router => router.Config.Owned, (_, owned) => owned.Address).ToList();
        if (leaving.Count == 0 || _companion?.MayAnnounce == false)
            return null;
        try
        {
            var resets = new ConnectionResets(leaving);
            resets.ResetServers();
            return resets;
        }
        catch (SocketException e)
        {
            Log.Refused(_logger, _config[0].Config.VirtualRouterId, $"reset the connections: {e.Message}");
            return null;
        }
    }

    private void Do(int member, VrrpOutput output)
    {
        var router = _routers[member];
        var edge = _interfaces[member];
        switch (output)
        {
            case VrrpOutput.SendAdvertisement send:
                var advertisement = new VrrpAdvertisement
                {
                    Version = router.Config.Version,
                    VirtualRouterId = router.Config.VirtualRouterId,
                    Priority = send.Priority,
                    IntervalCs = router.Config.AdvertisementIntervalCs,
                    Source = router.LocalAddress,
                    Addresses = [.. router.Config.Addresses.Select(a => a.Address)],
                };
                // The last advertisement of a router that yields must not draw the virtual MAC address to its switch port.
                var yields = router.State != VrrpState.Active && send.Priority != VrrpPacket.ReleasePriority;
                if (!edge.TryAdvertise(advertisement, router.Config.UsesVirtualMac && !yields && _companion?.MayAnnounce != false))
                    Log.NotSent(_logger, router.Config.VirtualRouterId);
                if (router.State == VrrpState.Active && _leaseLifetime is null && AddressLifetime(member) is { } lifetime)
                    edge.Renew(router.Config.Owned, lifetime);
                break;
            case VrrpOutput.AddAddresses add:
                edge.Add(add.Addresses, AddressLifetime(member));
                Route(member);
                break;
            case VrrpOutput.RemoveAddresses remove:
                if (router.State != VrrpState.Active)
                    edge.Routing.Set([], []);
                edge.Remove(remove.Addresses, all: router.State != VrrpState.Active);
                break;
            case VrrpOutput.Announce announce when _companion?.MayAnnounce != false:
                edge.Announce(router.Config.Owned, announce.Count);
                break;
            case VrrpOutput.Transition transition:
                Log.Transition(_logger, router.Config.VirtualRouterId, transition.From, transition.To, transition.Reason);
                break;
            case VrrpOutput.Alarm alarm:
                Log.Alarm(_logger, router.Config.VirtualRouterId, alarm.Kind, alarm.Peer.ToString(), alarm.Detail);
                break;
        }
    }

    private TimeSpan? AddressLifetime(int member) => _leaseLifetime ?? VrrpRestart.AddressLifetime(_routers[member].Config);

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Information, "VRID {Vrid}: VRRP state changed, {From} -> {To}: {Reason}")]
        public static partial void Transition(ILogger logger, byte vrid, VrrpState from, VrrpState to, string reason);

        [LoggerMessage(2, LogLevel.Warning, "VRID {Vrid}: VRRP alarm {Kind} from {Peer}: {Detail}")]
        public static partial void Alarm(ILogger logger, byte vrid, VrrpAlarm kind, string peer, string detail);

        [LoggerMessage(3, LogLevel.Debug, "VRID {Vrid}: a VRRP advertisement could not be sent")]
        public static partial void NotSent(ILogger logger, byte vrid);

        [LoggerMessage(4, LogLevel.Information, "the VRRP thread runs at normal scheduling priority because the daemon lacks CAP_SYS_NICE")]
        public static partial void NormalPriority(ILogger logger);

        [LoggerMessage(6, LogLevel.Warning, "VRID {Vrid}: a kernel operation for the virtual router failed: {Error}")]
        public static partial void Refused(ILogger logger, byte vrid, string error);

        [LoggerMessage(7, LogLevel.Information, "VRID {Vrid}: reset {Count} TCP connections, because the addresses have left this node")]
        public static partial void Reset(ILogger logger, byte vrid, int count);

        [LoggerMessage(5, LogLevel.Error, "VRID {Vrid}: the virtual router stopped after an unexpected error")]
        public static partial void Failed(ILogger logger, Exception exception, byte vrid);
    }
}
