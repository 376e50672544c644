using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Api;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Consul;
using OverlayNet.Daemon.Diagnosis;
using OverlayNet.Daemon.Discovery;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.RemoteDiagnosis;
using OverlayNet.Daemon.Runtimes.Docker;
using OverlayNet.Daemon.Runtimes.Podman;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Hosting;

/// <summary>What runs while this node is a member: everywhere the agent; the listener for other nodes; on a manager the registry too, which
/// comes and goes with its role.</summary>
internal sealed partial class Member : IAsyncDisposable
{
    private static readonly TimeSpan RoleRetry = TimeSpan.FromSeconds(1),
        ListenRetry = TimeSpan.FromSeconds(5), Look = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan RejoinTimeout = TimeSpan.FromSeconds(10);

    private readonly DaemonOptions _options;
    private readonly IdentityHolder _identity;
    private readonly EventLog _events, _audit;
    private readonly TimeProvider _time;
    private readonly ILoggerFactory _loggers;
    private readonly HttpClient _http;
    private readonly HttpClient _nodeHttp;
    private readonly CaptureStream _captures;
    private readonly HostExamination _host;
    private readonly ProbeAgents _probes;
    private readonly PathAnswers _paths = new();
    private readonly ManagerDirectory _directory;
    private readonly RepeatFilter _refusals;
    private readonly ManagerApiServices _copy;
    private readonly NodeProbe _nodeProbe;
    private readonly LoopGroup _loops;
    private WebApplication? _remote;
    private string? _notListening;
    private long _listenedAt;
    private bool _hasManagerRoutes;
    private readonly TlsTransport _transport;
    private readonly CertificateKeeper _certificates;

    private Member(DaemonOptions options, NodeIdentity identity, EventLog events, EventLog audit, TimeProvider time, ILoggerFactory loggers)
    {
        _options = options;
        _identity = new IdentityHolder(identity);
        (_events, _audit) = (events, audit);
        _time = time;
        _loggers = loggers;
        _transport = new TlsTransport(_identity);
        _http = new HttpClient(_transport.ToManagers()) { Timeout = Timeout.InfiniteTimeSpan };
        _nodeHttp = new HttpClient(_transport.ToMembers()) { Timeout = Timeout.InfiniteTimeSpan };
        _refusals = new RepeatFilter(time);
        _nodeProbe = new NodeProbe(_identity, _transport, time);
        _loops = new LoopGroup(time);
        _captures = new CaptureStream(options.Socket, options.State);
        _host = new HostExamination(options.Socket, options.State, time);
        _probes = new ProbeAgents(options.Socket, options.State, time);
        _directory = new ManagerDirectory(options, _identity, _transport, () => Agent!.Follower.Committed, time);
        var selector = new ManagerSelector(_directory.Managers, identity.Membership.NodeId, Own, time);
        var session = new OwnSession(options.State, time, loggers.CreateLogger<OwnSession>());
        _place = new OwnPlace(options.State, options.NodeName, options.NodeAddress, time, options.AdvertiseAddress);
        var client = new RegistryClient(_http, selector, time, session) { Known = () => Agent!.Follower.Committed };
        Agent = new NodeAgent(options, identity.Membership, client, events, time, loggers, _nodeHttp, _identity);
        Integrations = new IntegrationsNode(Agent);
        Projects = new ProjectInventory(Agent.Follower, () => Docker?.Api, _nodeHttp);
        Reports = new MemberReports(this, options);
        Consul = new ConsulRuntime(Integrations, options, time, loggers);
        Agent.Follower.Twin = () => Registry?.Current;
        Role = new MemberRole(options.State, _identity, Local, client, Agent.Heartbeat, loggers.CreateLogger<Member>());
        (Agent.Composer.Trust, Agent.Composer.StoreState) = (() => Role.Trust, () => Role.StoreState);
        _certificates = new CertificateKeeper(
            options.State, _identity, Role.Gate, Local, client, () => Manager, loggers.CreateLogger<Member>());
        Agent.Heartbeat.Answered += _certificates.Heard;
        _copy = new ManagerApiServices(null, null, null)
        {
            ReadFrom = () => Agent.Journal.Listed,
            CopyIsStale = () => Agent.Follower.Stale || !(Agent.Follower.SinceContact < TimeSpan.FromSeconds(5)),
            Flows = Agent.Plane.ReadFlows,
            HealthViews = Agent.Health,
            PeerRoutes = () => Agent.PeerProber.Routes,
            Observe = new DataNode(Agent).Observe,
            Starting = () => Manager is not { } manager ? "this node is not a manager"
                : manager.Store.Trouble is { Length: > 0 } trouble ? trouble
                : "the manager is still opening the cluster database",
            Audit = audit,
            Time = time,
            Logger = loggers.CreateLogger<ManagerApiServices>(),
        };
    }

    /// <summary>Null on a worker, and on a manager whose store is not open.</summary>
    public ClusterRegistry? Registry => Manager?.Registry;

    /// <summary>Null on a worker.</summary>
    public ManagerPart? Manager => Role.Manager;

    public MemberRole Role { get; }

    public ProjectInventory Projects { get; }

    /// <summary>What the registry's routes work on: the registry itself, or the agent's copy.</summary>
    public ManagerApiServices Services => Manager is null ? _copy with { Starting = null } : Manager.Services ?? _copy;

    public NodeAgent Agent { get; }
    public NodeContext Local => Agent.Local;
    public IntegrationsNode Integrations { get; }
    public MemberReports Reports { get; }

    public NodeIdentity Identity => _identity.Current;

    /// <summary>Other nodes take whoever has a manager's certificate for a manager, and try the next one only after a 503.</summary>
    private bool NeedsManagerRoutes => Manager is not null || Identity.CertifiedRole == NodeRole.Manager;

    public RecoveryFindings Recovery =>
        new(Local, Agent.Heartbeat, Agent.Registry.Session, Identity, _directory, Manager, _certificates.SigningFailure);

    /// <summary>To managers, with this node's certificate of the moment.</summary>
    public HttpClient Http => _http;

    /// <summary>To any other node, with this node's certificate of the moment.</summary>
    public HttpClient NodeHttp => _nodeHttp;

    /// <summary>Null when Docker is not served.</summary>
    public DockerRuntime? Docker { get; private set; }

    /// <summary>Null until the agent has started.</summary>
    public PodmanFollower? Podman { get; private set; }

    public ConsulRuntime Consul { get; }

    /// <param name="store">An SQLite store that is open already.</param>
    public static async Task<Member> StartAsync(DaemonOptions options, NodeIdentity identity, IEmbeddedStore? store, EventLog events,
        EventLog audit, TimeProvider time, ILoggerFactory loggers)
    {
        var member = new Member(options, identity, events, audit, time, loggers);
        try
        {
            if (identity.Membership.Role == NodeRole.Manager)
                await member.StartManagerAsync(store);
            else
                await member.StartListenerAsync();
            member.LookAtHost();
            member.Consul.Start(member._loops);
            member.Agent.Start();
            member.Podman = new PodmanFollower(options.PodmanSocket, member.Integrations, time, loggers.CreateLogger<PodmanFollower>());
            member.Agent.Attachments.AwaitsRuntime = () => member.Podman.IsAvailable;
            member.Podman.Start();
            member.Docker = options.DockerPluginSocket is null
                ? null
                : DockerRuntime.Start(options, member.Integrations, member.NodeHttp, time, loggers);
            member._loops.Start(
                new Loop("role", member.FollowRoleAsync) { WakeOn = () => [member.Agent.Follower.Changed], IsFixedRate = true },
                member._certificates.Watch(() => member.Role.IsConnected),
                member._directory.Watch(member._nodeProbe, () => member.Role.IsConnected,
                    node => member.Manager?.MustProbe(node) == true));
            return member;
        }
        catch
        {
            await member.DisposeAsync();
            throw;
        }
    }

    /// <summary>Gets a new certificate and the managers' addresses with a token, as the same node. Nothing else is touched.</summary>
    public async Task RejoinAsync(JoinClusterRequest request, string token, string host, CancellationToken cancel)
    {
        var membership = Identity.Membership;
        if (Agent.Registry.Session is { IsCopy: true } || (request.Witness && !Local.IsWitness))
            throw JoinClient.AlreadyMember(membership);
        if (JoinToken.Parse(token) is null)
            throw Refuse.Conflict("already-member", "token", null,
                $"this node is already a member of cluster {membership.ClusterId}, and the value is not a join token",
                "to join that cluster again, copy the whole token that 'overlaynet token show' prints on a manager");
        membership.RefuseOther(request.NodeName, request.Address, request.AdvertiseAddress);
        await Role.Gate.WaitAsync(cancel);
        try
        {
            _certificates.Rejoined(await JoinClient.JoinAsync(_options.State, token, host, new JoinDetails
            {
                NodeName = membership.NodeName,
                Address = membership.HostAddress,
                AdvertiseAddress = membership.Address,
                ApiPort = _options.ApiPort,
                Dc = Agent.Follower.Committed.Nodes.GetValueOrDefault(membership.NodeId)?.Dc ?? membership.Dc,
                Witness = Local.IsWitness,
                Previous = Identity,
                RequireEtcd = new EtcdPreflight(_options, _time).RequireAsync,
            }, cancel));
        }
        finally
        {
            Role.Gate.Release();
        }
        Local.Membership = Identity.Membership;
        _directory.PointTo(Identity.Membership.Managers);
        Agent.Heartbeat.Wake();
        _events.Append("node", "rejoin", membership.NodeName, $"joined the cluster again through {host}");
        // So that the operator's next command finds the node connected, and in its role.
        bool IsSettled() => Role.IsConnected
            && Agent.Follower.Committed.Nodes.GetValueOrDefault(membership.NodeId)?.Role == Local.Membership.Role
            && _certificates.LastAnswer is { MustReport: not true } answer && Agent.Follower.Committed.Revision >= answer.Revision;
        for (var begun = _time.GetTimestamp(); !IsSettled() && _time.GetElapsedTime(begun) < RejoinTimeout;)
            await Task.Delay(Look / 10, _time, cancel);
    }

    public async ValueTask DisposeAsync()
    {
        await _loops.DisposeAsync();
        _nodeProbe.Dispose();
        if (Docker is not null)
            await Docker.DisposeAsync();
        if (Podman is not null)
            await Podman.DisposeAsync();
        await Agent.DisposeAsync();
        _http.Dispose();
        _nodeHttp.Dispose();
        await StopListenerAsync();
        if (Manager is not null)
            await Manager.DisposeAsync();
        _identity.Dispose();
    }

    private Uri? Own() =>
        Manager?.Registry is null ? null : new HostPort(_identity.Current.Membership.Address.ToString(), _options.ApiPort).ToUri();

    private async Task StartManagerAsync(IEmbeddedStore? store)
    {
        // A copy of a manager would serve a registry of its own, or be a member of the store twice.
        if (store is null && await IsElsewhereAsync())
        {
            Log.ManagerElsewhere(_loggers.CreateLogger<Member>(), _identity.Current.Membership.Address);
            return;
        }
        var host = new ManagerHost(_transport, new EtcdHost(_options, _identity, _time), new SqliteFiles(_time, _loggers), _time, _loggers);
        var duties = new ManagerDuties(_options, Local.Membership.NodeId, new DataNode(Agent), _events, _time, _loggers);
        var manager = new ManagerPart(_options, _identity, new ManagersNode(Agent.Follower, Agent.Registry), _directory, _events, host)
        {
            StartDuties = (services, loops) => duties.Start(services with { Audit = _audit }, loops),
        };
        Role.Manager = manager;
        await manager.StartAsync(store);
        await StartListenerAsync();
    }

    /// <summary>
    /// A worker answers other nodes about itself only; one that cannot is a worker all the same, and tries again
    /// (<see cref="FollowRoleAsync"/>).
    /// So does a manager whose host has lost its address; one whose port is taken cannot do its work.
    /// </summary>
    private async Task StartListenerAsync()
    {
        _listenedAt = _time.GetTimestamp();
        _hasManagerRoutes = NeedsManagerRoutes;
        try
        {
            await ListenAsync(remote =>
            {
                if (_hasManagerRoutes)
                    ManagerApi.Map(remote, () => Manager?.Services ?? _copy);
            });
            if (_notListening is not null)
                Log.Listening(_loggers.CreateLogger<Member>(), _identity.Current.Membership.HostAddress, _options.ApiPort);
            _notListening = null;
        }
        catch (Exception e) when ((e is IOException or System.Net.Sockets.SocketException) && (Manager is null || !HasAddress()))
        {
            if (_notListening != e.Reason())
                Log.NotListening(_loggers.CreateLogger<Member>(), _identity.Current.Membership.HostAddress, _options.ApiPort, e.Reason());
            _notListening = e.Reason();
            await StopListenerAsync();
        }
    }

    private async Task ListenAsync(Action<WebApplication> map)
    {
        _remote = WebHost.Build(_loggers, kestrel => kestrel.Listen(
            _identity.Current.Membership.HostAddress, _options.ApiPort,
            listen => new HandshakeQueue(_time).UseHttps(listen, ClusterTls.CreateServer(_identity, RefusedCertificate))));
        map(_remote);
        foreach (var route in DiscoveryRoutes.For(Local, Manager, _directory))
            route.Map(_remote, () => new ApiServices(null));
        RemoteDiagnosisRoutes.Map(_remote, () => Services with { Starting = null }, Local, _captures, _paths, _host, _probes);
        TrafficRoutes.Map(_remote, () => Services with { Starting = null }, Local, Agent.Plane);
        PolicyRoutes.ForOtherNodes(Agent.Policy).Map(_remote, () => Services with { Starting = null });
        NodeToNodeApi.Backends.Answer(_ => Agent.Probes.OwnBackends()).Map(_remote, () => Services with { Starting = null });
        NodeToNodeApi.VipAbilities.Answer(_ => Agent.Probes.OwnAbilities()).Map(_remote, () => Services with { Starting = null });
        NodeToNodeApi.ComposeProject.Answer((call, query) => Projects.HereAsync(query, call.Aborted))
            .Map(_remote, () => Services with { Starting = null });
        NetworkUsers.Map(_remote, () => Services with { Starting = null }, () => Docker?.Users);
        EtcdPreflightRoute.Map(_remote, new EtcdPreflight(_options, _time), _identity);
        await _remote.StartAsync();
    }

    private async Task StopListenerAsync()
    {
        if (Interlocked.Exchange(ref _remote, null) is not { } remote)
            return;
        await remote.StopAsync(TimeSpan.FromSeconds(1));
        await remote.DisposeAsync();
    }

    private async Task<TimeSpan> FollowRoleAsync(CancellationToken stop)
    {
        try
        {
            // A copy of this node's machine takes no part in the node's floating VIPs.
            if (Agent.Registry.Session is { IsCopy: true })
                Agent.ReleaseVips();
            await FollowPlaceAsync();
            if (await Role.FollowAsync(stop) is { } role)
            {
                await StopListenerAsync();
                await (role == NodeRole.Manager ? StartManagerAsync(null) : StartListenerAsync());
            }
            else if (_remote is null ? _time.GetElapsedTime(_listenedAt) >= ListenRetry : NeedsManagerRoutes && !_hasManagerRoutes)
            {
                await StopListenerAsync();
                await StartListenerAsync();
            }
            return Look;
        }
        catch (Exception e) when (e is RegistryException or IOException or HttpRequestException or CryptographicException)
        {
            Log.RoleNotTaken(_loggers.CreateLogger<Member>(), e.Reason());
            await Task.Delay(RoleRetry, _time, stop);
            return TimeSpan.Zero;
        }
    }

    private void RefusedCertificate(X509Certificate2 certificate, string why)
    {
        if (!_refusals.IsNew($"{certificate.Thumbprint} {why}"))
            return;
        Log.CertificateRefused(_loggers.CreateLogger<Member>(), certificate.Subject, why);
        _events.Append("node", "certificate-refused", CertificateSubject.Of(certificate)?.NodeId ?? certificate.Subject, why);
    }

    private static partial class Log
    {
        [LoggerMessage(7, LogLevel.Warning,
            "cannot listen on {Address} port {Port}, so other nodes cannot request packet captures or path probes from this " +
                "node: {Reason}")]
        public static partial void NotListening(ILogger logger, System.Net.IPAddress address, int port, string reason);

        [LoggerMessage(8, LogLevel.Information, "listening for requests from other nodes again on {Address} port {Port}")]
        public static partial void Listening(ILogger logger, System.Net.IPAddress address, int port);

        [LoggerMessage(6, LogLevel.Warning, "refused a TLS connection with certificate {Subject}: {Why}")]
        public static partial void CertificateRefused(ILogger logger, string subject, string why);

        [LoggerMessage(9, LogLevel.Error,
            "another host with this manager's identity is running at {Address}, so this host does not act as a manager")]
        public static partial void ManagerElsewhere(ILogger logger, System.Net.IPAddress address);

        [LoggerMessage(10, LogLevel.Warning,
            "this node's name or address changed to {Name} at {Address}; it was {FormerName} at {FormerAddress}")]
        public static partial void Moved(ILogger logger, string name, System.Net.IPAddress address, string formerName,
            System.Net.IPAddress formerAddress);

        [LoggerMessage(2, LogLevel.Warning, "this node could not switch to its new role yet: {Reason}")]
        public static partial void RoleNotTaken(ILogger logger, string reason);
    }
}
