using System.Net;
using System.Security.Cryptography;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.DnsRedirect;
using OverlayNet.Daemon.FloatingVips;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Keeper;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;
using OverlayNet.Dns;
using OverlayNet.Dns.InKernel;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Overlay;
using OverlayNet.Vip.Balancers;
using OverlayNet.Vip.Ingress;

namespace OverlayNet.Daemon.Agent;

/// <summary>Everything a member node runs, manager or not: follows the registry and makes this host reflect it.</summary>
internal sealed partial class NodeAgent : IAsyncDisposable
{
    private const string CookieSecretFile = "dns-cookie-secret", SysctlsFile = "host-sysctls";
    private const int CookieSecretLength = 16, MaxEagerNodes = 200;
    private static readonly TimeSpan ManagersWord = TimeSpan.FromSeconds(2);
    private readonly LoopGroup _loops;
    private readonly OverlayMonitor _monitor;
    private readonly KeeperClient _keeper;
    private readonly BalancerSet _balancers;
    private readonly HeldAddresses _heldAddresses;
    private readonly Overlay.Overlay _overlay;
    private readonly TimeProvider _time;
    private readonly DaemonOptions _options;
    private readonly ILogger _logger;
    private readonly PromisePeers? _promises;
    private readonly CutOff _cutOff;
    private readonly DnsPlanner _dnsPlanner;
    private readonly DnsRedirects _dnsRedirects;
    private readonly JournalCommitter _committer;
    private readonly EndpointWriter _writer;
    private readonly KernelAnswers? _kernelAnswers;
    private volatile HostState _host;
    private long _hostReadAt, _startedAt;

    public NodeAgent(DaemonOptions options, Membership membership, RegistryClient registry, EventLog events, TimeProvider time,
        ILoggerFactory loggers, IdentityHolder? identity = null, Func<NodeAgent, IDynamicZone?>? zone = null)
    {
        _options = options;
        _time = time;
        _loops = new LoopGroup(time);
        _logger = loggers.CreateLogger<NodeAgent>();
        Membership = membership;
        Events = events;
        var removedPeers = new RemovedPeers(options.State);
        Follower = new SnapshotFollower(registry, new SnapshotFile(options.State, time, SnapshotFile.SpillPathOf(options.Socket)), time,
            loggers.CreateLogger<SnapshotFollower>(), new Reassertion(membership.NodeId, registry, removedPeers, events).AssertAsync);
        Follower.Advancing += removedPeers.Observe;
        var traces = new AppliedTraces();
        Follower.Traced += message => traces.Heard(message, membership.NodeId);
        Follower.Load();
        _host = ReadHost();
        Journal = new EndpointJournal(new JournalFiles(options.State, time), Follower, time);
        Journal.Resume();
        Sysctls = new HostSysctls(Path.Combine(options.State, SysctlsFile));
        // The node has run under a release that turned forwarding on for all traffic, and kept no record of it.
        foreach (var name in Sysctls.IsNew && Follower.Synced ? Overlay.Overlay.ForwardingSysctls : [])
            Sysctls.Inherit(name);
        _overlay = new Overlay.Overlay(sysctls: Sysctls);
        var probed = KernelFeatures.Probe();
        var (kernelAnswers, inKernel) = MakeKernelAnswers(options, time);
        _kernelAnswers = kernelAnswers;
        var nslookups = new NslookupProcesses();
        Dns = new DnsServer(new DnsServerOptions
        {
            CookieSecret = CookieSecret(options.State),
            DynamicZone = zone?.Invoke(this),
            LogEvery = options.DnsLogEvery,
            DnstapFile = options.DnstapFile,
            DnstapEvery = options.DnstapEvery,
            Identity = options.NodeName,
            UpstreamHeartbeat = TimeSpan.FromSeconds(15),
            IsNslookupRunning = (client, name) => nslookups.IsRunning(Follower.Current.ContainersOn(membership.NodeId)
                .Where(endpoint => client.Equals(endpoint.Address4) || client.Equals(endpoint.Address6)).Select(one => one.Netns), name),
            // Less than the 5 s after which C libraries give up on a query.
            NeighbourWait = TimeSpan.FromSeconds(options.DockerPluginSocket is not null && File.Exists(options.DockerSocket) ? 4 : 0),
        },
            loggers.CreateLogger<DnsServer>(), time, _kernelAnswers);
        _keeper = KeeperClient.Start(Path.Combine(options.State, "keeper.sock"));
        _heldAddresses = new HeldAddresses(ObjectNames.ShortId(membership.NodeId));
        _balancers = BalancerFactory.Make(membership, options, _heldAddresses, time, loggers);
        void Tell(string kind, string action, string name, string message, long revision) =>
            events.Append(kind, action, name, message, revision);
        PeerProber = new PeerProber(membership.NodeId, Follower, new(options.State), () => Reconciler!.Wake(), Tell, time);
        _dnsRedirects = new DnsRedirects(options, time, loggers.CreateLogger<DnsRedirects>());
        IReadOnlyList<IPAddress> resolvers = [.. options.ResolverAddresses.Where(HostIPv6.IsUsable)];
        Plane = new DataPlane(
            _overlay,
            _balancers,
            new DnsPart(
                Dns,
                new DnsListeners(Dns, _keeper, _dnsRedirects, loggers.CreateLogger<DnsListeners>()),
                new AnsweringDevices(_kernelAnswers, _keeper, loggers.CreateLogger<AnsweringDevices>()),
                new HostResolverAddresses(resolvers),
                _dnsRedirects),
            _dnsPlanner = new DnsPlanner(membership.NodeId, Forwarding(options), resolvers, NamespaceKey.Of),
            () => new NodeFacts(membership.NodeId, membership.Address, _host.Mtu, options.VxlanPort, resolvers)
            {
                Tunnel = TunnelKeys?.Current is { } keys
                    ? new TunnelFacts(keys.Active, keys.Standby, TunnelKeys.Userspace, registry.Session?.IsOurs != false)
                    : null,
                NameServers = _host.NameServers,
                LocalAddress = Membership.LocalAddress,
                HostUsesIPv6 = _host.UsesIPv6,
                KernelHasIPv6 = HostIPv6.IsInKernel,
                PeerRoutes = PeerProber.Routes,
                Reused = Journal.Reused,
                Uncommitted = UncommittedNetworks.Of(Journal.Created),
                RestrictsInheritedForwarding = options.InheritedForwarding == InheritedForwarding.Restrict,
                FiltersAddresses = probed.Any(feature => feature is { Name: KernelFeatures.AddressFilter, Present: true }),
            },
            config => _monitor!.Watch(config),
            Tell,
            traces,
            time,
            loggers.CreateLogger<DataPlane>());
        if (Follower.Synced)
            Plane.Resume(Follower.Current);
        (TunnelKeys, var tunnel) = OpenTunnelKeys();
        if (TunnelKeys is null || !HostIPv6.IsInKernel)
            PeerProber.Disable();
        Features = [.. probed, .. inKernel, tunnel, .. KernelFeatures.OfBalancers(probed, _balancers)];
        SayFeatures();
        Reconciler = new Reconciler(Follower, Plane, options.ResyncInterval, time, loggers.CreateLogger<Reconciler>());
        Heartbeat = new Heartbeat(registry, options.HeartbeatInterval, Compose, time, loggers.CreateLogger<Heartbeat>());
        var contact = new ManagerContact(
            () => Heartbeat.Acknowledged, () => Heartbeat.Trouble is not null, options.HeartbeatInterval, time);
        var handshakes = new TunnelHandshakes(
            () => TunnelDevices.Read(ObjectNames.TunnelNetns(membership.NodeId)).Values.SelectMany(device => device.Peers), time);
        var remotes = new RemoteReadiness(registry, Follower, contact, handshakes, loggers.CreateLogger<RemoteReadiness>());
        _committer = new JournalCommitter(membership.NodeId, Journal, registry, Follower, contact, remotes, Tell, time,
            loggers.CreateLogger<JournalCommitter>());
        Reserve = new AddressReserve(membership.NodeId, options.State, Journal, registry, Follower, contact, time);
        Reserve.Resume();
        _writer = new EndpointWriter(membership.NodeId, registry, Follower, contact, Journal, _committer, Reserve, Tell, time,
            loggers.CreateLogger<EndpointWriter>());
        _monitor = new OverlayMonitor(null, Heard);
        Endpoints = new LocalEndpoints(membership.NodeId, _writer, Follower, Reconciler, remotes,
            loggers.CreateLogger<LocalEndpoints>());
        Attachments = new Attachments(membership.NodeId, Follower, Endpoints, Reserve, MtuOf, Tell, time,
            loggers.CreateLogger<Attachments>())
        {
            ReadHostSearch = () => HostDns.Search(options.ResolvConf),
        };
        Health = new HealthAgent(
            membership.NodeId, registry, Follower, Reconciler, () => Plane.Draining,
            Tell, time, loggers);
        _cutOff = new CutOff(
            options.State, Follower, Reconciler, Heartbeat, Tell, time);
        KeyRotation = TunnelKeys is null ? null
            : new(TunnelKeys, options.TunnelRotation, Follower, () => PeerProber.Routes, Reconciler.Wake, Tell, time);
        var failovers = new FailoverEvents(membership.NodeId, Tell);
        Reconciler.Applied += _ => failovers.Update(Follower.Current, PeerProber.Routes);
        Registry = registry;
        _promises = identity is null ? null : new PromisePeers(identity, Follower, loggers);
        FloatingVips = new FloatingVipRunner(membership.NodeId, options.State, Sysctls, _heldAddresses, registry, Follower, Tell, time,
            loggers, _promises, options.WatchdogDevice)
        {
            IsNodeRemoved = () => Heartbeat.IsNodeRemoved ? true : Heartbeat is { Trouble: null, Acknowledged: not 0 } ? false : null,
        };
    }

    /// <summary>Replaced when the node's role changes; id, name and address stay.</summary>
    public Membership Membership { get; set; }
    /// <summary>What to say of this node's certificate and the CAs it trusts; null: nothing.</summary>
    public Func<NodeTrust>? Trust { get; set; }
    /// <summary>Gives <see cref="Node.Store"/>.</summary>
    public Func<string?>? StoreState { get; set; }

    /// <summary>Names of the parts that <c>status</c> has shown as FAILED for a few seconds.</summary>
    public IReadOnlyList<string> FailedParts { get; set; } = [];

    public bool IsWitness => Follower.Current.Nodes.GetValueOrDefault(Membership.NodeId)?.Witness == true;

    /// <summary>The underlay's MTU on this host, in bytes.</summary>
    public int HostMtu => _host.Mtu;
    public TimeProvider Time => _time;
    public EventLog Events { get; }
    public RegistryClient Registry { get; }
    public SnapshotFollower Follower { get; }
    public Reconciler Reconciler { get; }
    public DataPlane Plane { get; }
    public LocalEndpoints Endpoints { get; }
    public Attachments Attachments { get; }
    public EndpointJournal Journal { get; }
    public AddressReserve Reserve { get; }
    public Heartbeat Heartbeat { get; }
    public FloatingVipRunner FloatingVips { get; }
    public HealthAgent Health { get; }
    public PeerProber PeerProber { get; }

    /// <summary>The setting <c>node.dc</c>; null: it is not set.</summary>
    public string? ConfiguredDc => _options.GivenDc;
    public IPAddress? ConfiguredAdvertiseAddress => _options.AdvertiseAddress;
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
        var forward = _dnsPlanner.Forward = Forwarding(_options);
        Reconciler.Repair();
        Heartbeat.Wake();
        for (var polls = 0; polls < 100 && Follower.Synced && !ReferenceEquals(Dns.Config.Forward, forward); polls++)
            await Task.Delay(TimeSpan.FromMilliseconds(50), _time);
    }

    public void Start()
    {
        _startedAt = _time.GetTimestamp();
        Reconciler.Applied += AfterApply;
        Reconciler.Applied += Endpoints.OnApplied;
        _cutOff.Resume();
        _loops.Start([.. Follower.Loops, _cutOff.Loop, PeerProber.Loop, _committer.Loop, Reserve.Loop]);
        _loops.Start(new UncommittedHealth(Journal, Follower, Health.Standing, _time).Loop);
        Health.Start(_loops);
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
    public void ReleaseVips(bool keepLeases = false) => End(("floating VIPs", () => FloatingVips.End(keepLeases)));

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
        Plane.Clear(Follower.Current);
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
        await Follower.Confirmed.WaitAsync(ManagersWord, _time, cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!cancellation.IsCancellationRequested)
            Reconciler.Start(cancellation);
    }

    /// <summary>A network's MTU on this node, in bytes.</summary>
    public int MtuOf(Network network) => NetworkMtu.Of(Follower.Current, network, Membership.Address, _host.Mtu);

    private void Heard(OverlayEvent what)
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
    }

    private HeartbeatRequest Compose()
    {
        // A heartbeat through another interface would keep backends in service that no other node can reach.
        if (Membership.Role == NodeRole.Worker && Registry.Session?.Place is { Address: null })
            throw new IOException($"this host does not have the node's address {Membership.HostAddress}, so no heartbeat is sent");
        // Beats also come with every application; the host need not be read again for each.
        // Each network gives the host a link and routes, so a host with many is read less often.
        if (_time.GetElapsedTime(_hostReadAt) >= _options.HeartbeatInterval * Math.Clamp(Plane.NetworkCount / 10, 1, 4))
            Supervisor.Guard("heartbeat", "this host's MTU and routes", RefreshHost);
        return new HeartbeatRequest
        {
            NodeId = Membership.NodeId,
            AppliedRevision = Reconciler.AppliedRevision,
            Tunnel = TunnelKeys?.Published(),
            HostRoutes = _host.Routes,
            Lans = _host.Lans,
            HostNetworks = _options.HostNetworks,
            NameServers = _host.NameServers,
            VrrpSources = FloatingVips.Sources,
            VipReports = OwnVipReports.Of(FloatingVips, Follower.Current) is [_, ..] reports ? reports : null,
            EndedNamespaces = ConflictUpkeep.Ended(Follower.Committed.Nodes.GetValueOrDefault(Membership.NodeId), File.Exists),
            FailingNetworks = Reconciler.Last.Errors.Keys.Where(Follower.Committed.Networks.ContainsKey).ToList() is [_, ..] failing
                ? failing
                : null,
            Observations = OwnObservations.Of(this, _time.GetElapsedTime(_startedAt)),
            Store = StoreState?.Invoke(),
            UnderlayMtu = _host.Mtu,
            LocalAddress = Membership.LocalAddress,
            Features = [.. Features.Where(feature => feature.Present).Select(feature => feature.Name)],
            Version = Protocol.Release,
            ProtocolVersion = Protocol.Version,
            Trust = Trust?.Invoke().Trust ?? "",
            Issuer = Trust?.Invoke().Issuer ?? "",
        };
    }

    private void RefreshHost()
    {
        var host = ReadHost();
        var hasSameServers = host.NameServers.SequenceEqual(_host.NameServers);
        var changesPlan = !hasSameServers || (host.Mtu, host.UsesIPv6) != (_host.Mtu, _host.UsesIPv6);
        _host = hasSameServers ? host with { NameServers = _host.NameServers } : host;
        if (changesPlan)
            Reconciler.Wake();
    }

    private HostState ReadHost()
    {
        _hostReadAt = _time.GetTimestamp();
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route);
        var others = Follower.Current.DataNodes.Where(node => node.Id != Membership.NodeId).OrderBy(one => one.Id, StringComparer.Ordinal);
        // Every node follows this MTU, so a link that is away for a moment must not change it.
        var mtu = UnderlayMtu.Read(socket, Membership.HostAddress, others.Select(node => node.Address))
            ?? Follower.Current.Nodes.GetValueOrDefault(Membership.NodeId)?.UnderlayMtu ?? UnderlayMtu.Default;
        var routes = HostFacts.Routes(socket);
        return new HostState(mtu, HostIPv6.IsInUse(socket), routes, HostFacts.Lans(socket, routes),
            HostFacts.NameServers(_options.ResolvConf, _options.Upstreams.Concat(_options.DomainUpstreams.SelectMany(one => one.Upstreams)),
                _options.ResolverAddresses));
    }

    private (TunnelKeys?, KernelFeature) OpenTunnelKeys()
    {
        var (feature, userspace) = KernelFeatures.ProbeTunnel(_options.TunnelUserspace);
        if (userspace)
            Log.Userspace(_logger);
        try
        {
            return (feature.Present ? new TunnelKeys(_options, Membership.NodeId, userspace, _time.GetUtcNow()) : null, feature);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return (null,
                feature with { Present = false, Otherwise = $"cannot create a WireGuard key ({e.Message}); fix the error and restart" });
        }
    }

    private void SayFeatures()
    {
        foreach (var missing in Features.Where(feature => !feature.Present))
            Log.Missing(_logger, missing.Name, missing.Otherwise);
    }

    /// <returns>Null where it is not wanted or not possible, and the feature that makes it possible; none where it is not wanted.</returns>
    private static (KernelAnswers? Answers, KernelFeature[] Feature) MakeKernelAnswers(DaemonOptions options, TimeProvider time)
    {
        const string feature = "dns-in-kernel";
        // What is to be seen must come by the daemon.
        if (!options.DnsInKernel || options.DnsLogEvery > 0 || options.DnstapFile is not null)
            return (null, []);
        try
        {
            return (new KernelAnswers(new DnsServerOptions().ClientQueriesPerSecond, time), [new KernelFeature(feature, false, true, "")]);
        }
        catch (KernelException e)
        {
            return (null,
                [new KernelFeature(feature, false, false,
                    $"the daemon answers all DNS queries itself, because in-kernel answers are unavailable: {e.Message}")]);
        }
    }

    private static DnsForwardConfig Forwarding(DaemonOptions options) => new()
    {
        Upstreams = options.Upstreams,
        ResolvConfPath = options.Upstreams.Count == 0 ? options.ResolvConf : null,
        Domains = options.DomainUpstreams,
    };

    /// <summary>Kept on disk, so that a client's cookie is good after a restart too.</summary>
    private static byte[] CookieSecret(string state)
    {
        var path = Path.Combine(state, CookieSecretFile);
        if (File.Exists(path) && File.ReadAllBytes(path) is { Length: CookieSecretLength } kept)
            return kept;
        var secret = RandomNumberGenerator.GetBytes(CookieSecretLength);
        WholeFile.Replace(path, secret);
        return secret;
    }

    private sealed record HostState(int Mtu, bool UsesIPv6, IReadOnlyList<IPNetwork> Routes, IReadOnlyList<IPNetwork> Lans,
        IReadOnlyList<IPAddress> NameServers);

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Warning, "kernel: feature {Feature} is missing; {Otherwise}")]
        public static partial void Missing(ILogger logger, string feature, string otherwise);

        [LoggerMessage(3, LogLevel.Warning, "encryption uses wireguard-go, which needs about 60 times the CPU of an unencrypted network")]
        public static partial void Userspace(ILogger logger);
    }
}
