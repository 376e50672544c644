using System.Net;
using System.Security.Cryptography;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Consul;
using OverlayNet.Daemon.DnsRedirect;
using OverlayNet.Daemon.FloatingVips;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Keeper;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Policy;
using OverlayNet.Daemon.Reachability;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;
using OverlayNet.Dns;
using OverlayNet.Dns.InKernel;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;
using OverlayNet.Overlay;
using OverlayNet.Vip.Balancers;
using OverlayNet.Vip.Ingress;

namespace OverlayNet.Daemon.Hosting;

/// <summary>Creates, connects, starts and stops the parts that every member node runs. Only wiring: other code gets the parts.</summary>
internal sealed class NodeAgent : IAsyncDisposable
{
    private const int MaxEagerNodes = 200;
    private static readonly TimeSpan FirstSyncTimeout = TimeSpan.FromSeconds(2), SuccessorTimeout = TimeSpan.FromSeconds(3);
    private bool _keepsLeases;
    private readonly DaemonOptions _options;
    private readonly LoopGroup _loops;
    private readonly OverlayMonitor _monitor;
    private readonly KeeperClient _keeper;
    private readonly BalancerSet _balancers;
    private readonly HeldAddresses _heldAddresses;
    private readonly Overlay.Overlay _overlay;
    private readonly PromisePeers? _promises;
    private readonly CutOff _cutOff;
    private readonly DnsRedirects _dnsRedirects;
    private readonly JournalCommitter _committer;
    private readonly EndpointWriter _writer;
    private readonly KernelAnswers? _kernelAnswers;
    private volatile DnsForwardConfig _dnsForward;

    public NodeAgent(DaemonOptions options, Membership membership, RegistryClient registry, EventLog events, TimeProvider time,
        ILoggerFactory loggers, HttpClient nodeHttp, IdentityHolder? identity = null)
    {
        (_options, _loops, Registry) = (options, new LoopGroup(time), registry);
        var (id, tell) = (membership.NodeId, events.Logger);
        var removedPeers = new RemovedPeers(options.State);
        var follower = new SnapshotFollower(registry, new SnapshotFile(options.State, time, SnapshotFile.SpillPathOf(options.Socket)), time,
            loggers.CreateLogger<SnapshotFollower>(), new Reassertion(id, registry, removedPeers, events).AssertAsync);
        follower.Advancing += removedPeers.Observe;
        var traces = new AppliedTraces();
        follower.Traced += message => traces.Heard(message, id);
        follower.Load();
        Local = new NodeContext(membership, follower, events, time);
        Host = new HostWatch(Local, options, () => _monitor!.HostVersion);
        Journal = new EndpointJournal(new JournalFiles(options.State, time), follower, time);
        Journal.Resume();
        PeerProber = new PeerProber(id, follower, new(options.State), () => Reconciler!.Wake(), tell, time);

        Reachability = new ReachabilityStore(options.State);
        Sysctls = new HostSysctls(Path.Combine(options.State, "host-sysctls"));
        // The node has run under a release that turned forwarding on for all traffic, and kept no record of it.
        foreach (var name in Sysctls.IsNew && follower.Synced ? Overlay.Overlay.ForwardingSysctls : [])
            Sysctls.Inherit(name);
        _overlay = new Overlay.Overlay(sysctls: Sysctls);
        var probed = KernelFeatures.Probe();
        var optional = new OptionalFeatures(options, time, loggers.CreateLogger<OptionalFeatures>());
        (_kernelAnswers, var inKernel) = optional.MakeKernelAnswers();
        var zone = options.ConsulListen is null ? null : new ConsulZone(follower, () => PeerProber.Routes, () => Reachability.Table);
        Dns = new DnsServer(DnsSettings.Server(options, follower, zone), loggers.CreateLogger<DnsServer>(), time, _kernelAnswers);
        _dnsForward = DnsSettings.Forwarding(options);
        _keeper = KeeperClient.Start(Path.Combine(options.State, "keeper.sock"));
        _heldAddresses = new HeldAddresses(ObjectNames.ShortId(id));
        _balancers = BalancerFactory.Make(membership, options, _heldAddresses, time, loggers);
        _dnsRedirects = new DnsRedirects(options, time, loggers.CreateLogger<DnsRedirects>());
        IReadOnlyList<IPAddress> resolvers = [.. options.ResolverAddresses.Where(HostIPv6.IsUsable)];
        var dns = new DnsPart(Dns, new DnsListeners(Dns, _keeper, _dnsRedirects, loggers.CreateLogger<DnsListeners>()),
            new AnsweringDevices(_kernelAnswers, _keeper, loggers.CreateLogger<AnsweringDevices>()), new HostResolverAddresses(resolvers),
            _dnsRedirects);
        Policy = new PolicyMonitor(id, new FlowLog(options.State, time), time, loggers.CreateLogger<PolicyMonitor>());
        Plane = new DataPlane(_overlay, _balancers, dns, config => _monitor!.Watch(config), tell, traces, time,
            loggers.CreateLogger<DataPlane>())
        { OverlayApplied = Policy.Follow };
        var inputs = new PlanInputReader(() => ReadFacts(resolvers, probed), time);
        Reconciler = new Reconciler(follower, inputs, Plane, options.ResyncInterval, time, loggers.CreateLogger<Reconciler>());
        Host.Changed += Reconciler.Wake;
        if (follower.Synced)
            Plane.Resume(Reconciler.ReadInput());
        (TunnelKeys, var tunnel) = optional.OpenTunnelKeys(id);
        if (TunnelKeys is null || !HostIPv6.IsInKernel)
            PeerProber.Disable();
        Features = [.. probed, .. inKernel, tunnel, .. KernelFeatures.OfBalancers(probed, _balancers), .. optional.Configured];
        optional.LogMissing(Features);

        Heartbeat = new Heartbeat(registry, options.HeartbeatInterval, () => Composer!.Compose(), time, loggers.CreateLogger<Heartbeat>());
        var contact = new ManagerContact(
            () => Heartbeat.Acknowledged, () => Heartbeat.Trouble is not null, options.HeartbeatInterval, time)
        { IsDiverged = () => follower.Divergence is not null, Pause = () => registry.Pause };
        var tunnels = new TunnelReadiness(() => TunnelDevices.Read(ObjectNames.TunnelNetns(id)).Values.SelectMany(device => device.Peers),
            new TunnelEcho(ObjectNames.TunnelNetns(id), time).AnsweringAsync, time);
        var remotes = new RemoteReadiness(registry, follower, contact, tunnels, loggers.CreateLogger<RemoteReadiness>());
        _committer = new JournalCommitter(id, Journal, registry, follower, contact, remotes, tell, time,
            loggers.CreateLogger<JournalCommitter>());
        Reserve = new AddressReserve(id, options.State, Journal, registry, follower, contact, time);
        Reserve.Resume();
        _writer = new EndpointWriter(id, registry, follower, contact, Journal, _committer, Reserve, tell, time,
            loggers.CreateLogger<EndpointWriter>());
        _monitor = new OverlayMonitor(null, OnKernelEvent);
        Endpoints = new LocalEndpoints(id, _writer, follower, Reconciler, remotes, loggers.CreateLogger<LocalEndpoints>());
        Attachments = new Attachments(id, follower, Endpoints, Reserve, Host.MtuOf, tell, time, loggers.CreateLogger<Attachments>())
        {
            ReadHostSearch = () => HostDns.Search(options.ResolvConf),
        };

        Health = new HealthAgent(id, registry, follower, Reconciler, () => Plane.Draining, tell, time, loggers);
        _cutOff = new CutOff(options.State, follower, Reconciler, Heartbeat, tell, time);
        KeyRotation = TunnelKeys is null ? null
            : new(TunnelKeys, options.TunnelRotation, follower, () => PeerProber.Routes, Reconciler.Wake, tell, time);
        var failovers = new FailoverEvents(id, tell);
        Reconciler.Applied += _ => failovers.Update(follower.Current, PeerProber.Routes);
        _promises = identity is null ? null : new PromisePeers(identity, follower, loggers);
        FloatingVips = new FloatingVipRunner(id, options.State, Sysctls, _heldAddresses, registry, follower, tell, time, loggers, _promises,
            options.WatchdogDevice)
        {
            IsNodeRemoved = () => Heartbeat.IsNodeRemoved ? true : Heartbeat is { Trouble: null, Acknowledged: not 0 } ? false : null,
            Reachability = () => Reachability.Table,
        };
        Probes = new ReachabilityAgent(Reachability, follower, contact, Health, FloatingVips, nodeHttp, tell, time);
        Observations = new OwnObservations(Local, Reconciler, Plane, FloatingVips, Reachability, PeerProber);
        Composer = new(Local, options, registry.Session, Host, Reconciler, Plane, FloatingVips, TunnelKeys, Features, Observations);
    }

    public NodeContext Local { get; }
    public SnapshotFollower Follower => Local.Follower;
    public HostWatch Host { get; }
    public RegistryClient Registry { get; }
    public Reconciler Reconciler { get; }
    public DataPlane Plane { get; }
    public PolicyMonitor Policy { get; }
    public LocalEndpoints Endpoints { get; }
    public Attachments Attachments { get; }
    public EndpointJournal Journal { get; }
    public AddressReserve Reserve { get; }
    public Heartbeat Heartbeat { get; }
    public HeartbeatComposer Composer { get; }
    public OwnObservations Observations { get; }
    public FloatingVipRunner FloatingVips { get; }
    public HealthAgent Health { get; }
    public PeerProber PeerProber { get; }
    public ReachabilityStore Reachability { get; }

    public ReachabilityAgent Probes { get; }

    public DnsServer Dns { get; }
    public HostSysctls Sysctls { get; }
    public IReadOnlyList<KernelFeature> Features { get; }

    /// <summary>Null: this node cannot encrypt.</summary>
    public TunnelKeys? TunnelKeys { get; }

    /// <inheritdoc cref="TunnelKeys"/>
    public KeyRotation? KeyRotation { get; }

    /// <summary>Acts on reloaded settings, and waits a few seconds at most until the DNS server uses them.</summary>
    public async Task FollowSettingsAsync()
    {
        var forward = _dnsForward = DnsSettings.Forwarding(_options);
        Reconciler.Repair();
        Heartbeat.Wake();
        for (var polls = 0; polls < 100 && Follower.Synced && !ReferenceEquals(Dns.Config.Forward, forward); polls++)
            await Task.Delay(TimeSpan.FromMilliseconds(50), Local.Time);
    }

    public void Start()
    {
        Reconciler.Applied += AfterApply;
        Reconciler.Applied += Endpoints.OnApplied;
        _cutOff.Resume();
        _loops.Start([.. Follower.Loops, _cutOff.Loop, PeerProber.Loop, _committer.Loop, Reserve.Loop, Policy.Loop]);
        _loops.Start(new UncommittedHealth(Journal, Follower, Health.Standing, Local.Time).Loop);
        Health.Start(_loops);
        _loops.Start([.. Probes.Loops]);
        _loops.Start(new Loop("reachability changes", Loop.UntilWoken, Reconciler.Wake) { WakeOn = () => [Reachability.Changed] });
        _loops.StartJob("reconciler's start", "", StartReconcilerAsync);
        if (KeyRotation is not null)
        {
            Heartbeat.Answered += KeyRotation.Heard;
            _loops.Start(KeyRotation.Resume());
        }
        Heartbeat.Answered += Follower.Heard;
        FloatingVips.Changed += Heartbeat.Wake;
        Heartbeat.Start();
        FloatingVips.Start();
    }

    /// <summary>Hands over this node's floating VIPs, while the registry can still be told: the first thing of a stop.</summary>
    /// <param name="keepLeases">See <see cref="FloatingVipRunner.End"/>.</param>
    public void ReleaseVips(bool keepLeases = false)
    {
        _keepsLeases |= keepLeases;
        End(("floating VIPs", () => FloatingVips.End(keepLeases)));
    }

    /// <summary>The same, and then waits briefly for the successors, so that egress follows them while this daemon is down.</summary>
    public async Task HandOverVipsAsync()
    {
        string? HolderOf(FloatingVip vip) => Follower.Current.VipHolders.GetValueOrDefault(vip.LeaseSet)?.NodeId;
        var held = Follower.Current.Vips.Values.Where(vip => vip.Egress is not null && HolderOf(vip) == Local.Membership.NodeId
            && Daemon.Registry.FloatingVipRules.Members(Follower.Current, vip).Count > 1).ToList();
        ReleaseVips();
        if (held is [] || _keepsLeases)
            return;
        using var timeout = new CancellationTokenSource(SuccessorTimeout, Local.Time);
        try
        {
            for (var changed = Follower.Changed; held.Exists(vip => (HolderOf(vip) ?? Local.Membership.NodeId) == Local.Membership.NodeId);
                changed = Follower.Changed)
                await changed.WaitAsync(timeout.Token);
            await Reconciler.ApplyThroughAsync(Follower.Current.Revision).WaitAsync(timeout.Token);
        }
        catch (OperationCanceledException)
        {
            // The selected traffic of this node's containers is dropped until the daemon returns.
        }
    }

    /// <summary>Stops without touching the kernel: what is there goes on, and the successor adopts it.</summary>
    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        if (_promises is not null)
            await _promises.DisposeAsync();
        End(("names", Dns.Dispose), ("in-kernel DNS answers", () => _kernelAnswers?.Dispose()), ("balancers", _balancers.Dispose),
            ("overlay", _overlay.Dispose), ("DNS redirects", _dnsRedirects.Dispose), ("keeper", _keeper.Dispose),
            ("held addresses", _heldAddresses.Dispose));
    }

    /// <summary>Takes everything of this node out of the kernel, the node having left the cluster. Dispose it afterwards.</summary>
    public async Task RemoveAsync()
    {
        await StopAsync();
        FloatingVips.Remove();
        Plane.Clear(Reconciler.ReadInput());
        _keeper.Quit();
    }

    private async Task StopAsync()
    {
        if (_loops.Stopping.IsCancellationRequested)
            return;
        ReleaseVips();
        var stopped = _loops.DisposeAsync();
        // Each before what it tells of its work.
        End(("monitor", _monitor.Dispose), ("reconciler", Reconciler.Dispose), ("heartbeat", Heartbeat.Dispose));
        await stopped;
        End(("health checks", Health.Dispose));
    }

    /// <summary>One part that does not end in good order keeps no other from it.</summary>
    private static void End(params ReadOnlySpan<(string Part, Action Stop)> parts)
    {
        foreach (var (part, stop) in parts)
            Supervisor.Guard("stop", part, stop);
    }

    /// <summary>
    /// The snapshot on disk is a moment older than the kernel: an endpoint that was attached right before a kill would be taken away and
    /// made again. So the kernel stays as it is until a manager has spoken, or for a while where none does.
    /// </summary>
    private async Task StartReconcilerAsync(CancellationToken cancellation)
    {
        await Follower.Confirmed.WaitAsync(FirstSyncTimeout, Local.Time, cancellation)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!cancellation.IsCancellationRequested)
            Reconciler.Start(cancellation);
    }

    private NodeFacts ReadFacts(IReadOnlyList<IPAddress> resolvers, IEnumerable<KernelFeature> probed)
    {
        var (self, host) = (Local.Membership, Host.Current);
        return new NodeFacts(self.NodeId, self.Address, host.Mtu, _options.VxlanPort, resolvers)
        {
            Tunnel = TunnelKeys?.Current is { } keys
                ? new TunnelFacts(keys.Active, keys.Standby, TunnelKeys.Userspace, Registry.Session?.IsOurs != false)
                : null,
            NameServers = host.NameServers,
            DnsForward = _dnsForward,
            LocalAddress = self.LocalAddress,
            HostUsesIPv6 = host.UsesIPv6,
            KernelHasIPv6 = HostIPv6.IsInKernel,
            PeerRoutes = PeerProber.Routes,
            Reachability = Reachability.Table,
            RestrictsInheritedForwarding = _options.InheritedForwarding == InheritedForwarding.Restrict,
            FiltersAddresses = probed.Any(feature => feature is { Name: KernelFeatures.AddressFilter, Present: true }),
            HasReturnPath = probed.Any(feature => feature is { Name: ClientAddresses.Feature, Present: true }),
        };
    }

    private void OnKernelEvent(OverlayEvent what)
    {
        switch (what)
        {
            case EndpointVanished vanished:
                _writer.Withdraw(vanished.EndpointId, "its network namespace no longer exists");
                break;
            case BridgePortsChanged when _dnsRedirects.NoteBridgeChange():
            case NamespaceAppeared:
                Reconciler.Wake();
                break;
            case HostChanged:
                Reconciler.CompareHost();
                break;
            case OverlayChanged change:
                // Notifications may have been lost.
                if (change.Network is null)
                    _dnsRedirects.NoteBridgeChange();
                Reconciler.Repair(change);
                break;
        }
    }

    private void AfterApply(ApplyOutcome outcome)
    {
        foreach (var id in outcome.Gone)
            _writer.Withdraw(id, "its network namespace no longer exists");
        // In a large cluster every change would bring the managers a heartbeat of each node; the next regular one tells it, too.
        if (Follower.Current.Nodes.Count <= MaxEagerNodes)
            Heartbeat.Wake();
        else if (outcome.HasNewNetworkPlan)
            Heartbeat.SkipPause();
    }
}
