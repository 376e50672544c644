using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Api;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Diagnosis;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Metrics;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Daemon.Runtimes.Docker;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Telemetry;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Hosting;

/// <summary>
/// The daemon's life: a socket that always answers; once the node is a member, its agent; on a manager, the registry
/// and the listener for other nodes.
/// </summary>
internal sealed partial class NodeDaemon(DaemonOptions options, TimeProvider time, ILoggerFactory loggers) : INodeControl, IAsyncDisposable
{
    private static readonly TimeSpan MaxApplyTime = TimeSpan.FromSeconds(90);
    private static readonly TimeSpan ManagerTimeout = TimeSpan.FromSeconds(45);
    private readonly ILogger _logger = loggers.CreateLogger<NodeDaemon>();
    private readonly SemaphoreSlim _membershipGate = new(1, 1);
    private readonly List<PluginServer> _dockerPlugins = [];
    private string? _dockerPluginError;
    private StateLock? _lock;
    private WebApplication? _local;
    private EventLog? _events, _audit;
    private readonly MetricsPage _metrics = new();
    private IDisposable? _tracing;
    private Member? _member;

    public bool Alive => _member is not { } member || member.Agent.Reconciler.BusyFor < MaxApplyTime;

    /// <summary>What this node is, in a few words.</summary>
    public string Summary => _member is { } member ? $"node {member.Local.Membership.NodeName}" : "not a member of a cluster yet";

    /// <summary>Where the options came from; null: they cannot be reloaded.</summary>
    public RunningConfiguration? Configuration { get; init; }

    private StoreArchive Archive => new(options.State, time, _logger);

    private SqliteFiles Databases => new(time, loggers);

    private OptionalListeners Listeners => field ??= new OptionalListeners(options, this, () => _member, time, loggers);

    /// <summary>Starts what the state directory says this node is.</summary>
    /// <exception cref="StateLockedException">Another daemon works on the state.</exception>
    public async Task StartAsync()
    {
        FileOps.CreateDirectory(options.State, FileOps.PrivateDirectory);
        _lock = StateLock.Acquire(options.State);
        Supervisor.Failed += SayFailure;
        _audit = EventLog.Open(options.State, options.NodeName, time, fileName: EventLog.AuditFileName);
        RestartTracing();
        ThrowIfSocketAnswers();
        foreach (var clash in PortClashes.Of(options))
            Log.PortClash(_logger, clash);
        ResolvConf.RepairModes();
        await new EtcdPreflight(options, time).CleanUpAsync();
        if (NodeIdentity.Load(options.State) is { } identity)
            await StartMemberAsync(identity, null);
        else
            Supervisor.Guard("start", "stale firewall rules", KernelClearing.RemoveStaleRules);
        FileOps.CreateDirectory(Path.GetDirectoryName(options.Socket)!, FileOps.PublicDirectory);
        _local = WebHost.Build(loggers, kestrel => kestrel.ListenLocal(options.Socket));
        LocalApi.Map(_local, this, () => _member, _audit, _logger);
        await ServeDockerAsync(_local.Lifetime);
        // Before the socket answers, so that no reload opens them at the same time.
        await Listeners.ApplyAsync(_ => options);
        await _local.StartAsync();
        var watch = new PartWatch(Parts, failed => _member?.Agent.Observations.FailedParts = failed);
        _ = watch.Loop.RunAsync(time, _local.Lifetime.ApplicationStopping);
        Log.Ready(_logger, options.Socket, Summary);
    }

    public async Task<ReloadReport> ReloadAsync(CancellationToken cancellation)
    {
        await _membershipGate.WaitAsync(cancellation);
        try
        {
            return Configuration is null
                ? new ReloadReport([], [], [])
                : await new ConfigurationReload(Configuration, Listeners, _member, RestartTracing, _logger).RunAsync();
        }
        finally
        {
            _membershipGate.Release();
        }
    }

    private void RestartTracing()
    {
        _tracing?.Dispose();
        _tracing = TraceExport.Start(options.OtlpEndpoint, options.NodeName);
    }

    public string Metrics() => _metrics.Write(_member is { } member ? page => member.Reports.WriteMetrics(_metrics, page) : null);

    public Snapshot? Known =>
        _member is { } member && (member.Registry is not null || member.Agent.Follower.Synced) ? member.Services.Current : null;

    public NodeContext RequireMember() => (_member ?? throw NotMember()).Local;

    public NodeServices Services => (_member ?? throw NotMember()).Reports.Services;

    public HttpClient PeerHttp => (_member ?? throw NotMember()).Http;

    public HttpClient NodeHttp => (_member ?? throw NotMember()).NodeHttp;

    public StatusReport Status()
    {
        IReadOnlyList<PartStatus> parts = [.. Parts(), .. Archive.Parts()];
        return _member is { } member
            ? member.Reports.Status.Build(member.Registry?.Heartbeats.NodeLags(), parts)
            : new StatusReport { Daemon = "running", Pid = Environment.ProcessId, Version = Protocol.Release, Parts = parts };
    }

    public IReadOnlyList<PartStatus> Parts() => _member?.Reports.Parts(_dockerPluginError, Listeners.Failures) ?? [];

    public DoctorReport Doctor() => (_member ?? throw NotMember()).Reports.Examine(_dockerPluginError, Listeners.Failures);

    public FirewallReport Firewall() =>
        FirewallNeeds.Of(options, _member?.Local.Membership.HostAddress ?? options.NodeAddress, Known, _member?.Local.IsWitness == true);

    public async Task<bool> InitAsync(InitRequest request, CancellationToken cancellation)
    {
        await _membershipGate.WaitAsync(cancellation);
        try
        {
            if (request.IfNeeded && _member is { } member)
            {
                await new ExistingMembership(member, time).CheckAsync(request, cancellation);
                return false;
            }
            ThrowIfMember();
            IRegistryStore store = ExternalStore.IsUsed(options)
                ? await CreateExternalAsync(cancellation)
                : Databases.Open(Path.Combine(options.State, StoreFiles.DatabaseFile));
            NodeIdentity identity;
            try
            {
                identity = await ClusterInit.RunAsync(store, options.State, request with
                {
                    Address = request.Address ?? options.NodeAddress ?? HostFacts.DefaultAddress(),
                    AdvertiseAddress = request.AdvertiseAddress ?? options.AdvertiseAddress,
                    Dc = request.Dc ?? options.Dc,
                    ClusterDomain = request.ClusterDomain ?? options.ClusterDomain,
                }, options.NodeName, null, time, cancellation, options.CertificateLife);
            }
            catch
            {
                await store.DisposeAsync();
                throw;
            }
            if (store is IEmbeddedStore embedded)
            {
                Archive.KeepFiles("etcd-*", StoreRecord.FileName);
                await StartMemberAsync(identity, embedded);
                return true;
            }
            await store.DisposeAsync();
            await StartMemberAsync(identity, null);
            await _member!.Manager!.Ready.WaitAsync(ManagerTimeout, time, cancellation);
            return true;
        }
        finally
        {
            _membershipGate.Release();
        }
    }

    private async Task<EtcdStore> CreateExternalAsync(CancellationToken cancellation)
    {
        try
        {
            return await ExternalStore.CreateAsync(options, loggers.CreateLogger<EtcdStore>(), time, cancellation);
        }
        catch (RegistryStoreException e)
        {
            throw Refuse.Unavailable(e);
        }
    }

    public async Task<bool> JoinAsync(JoinClusterRequest request, CancellationToken cancellation)
    {
        await _membershipGate.WaitAsync(cancellation);
        try
        {
            var target = new JoinTarget(request, options);
            if (_member is { } member)
            {
                if (request.IfNeeded && await new ExistingMembership(member, time).SatisfiesAsync(request, target, cancellation))
                    return false;
                await target.JoinAsync((token, host) => member.RejoinAsync(request, token, host, cancellation));
                return true;
            }
            var details = new JoinDetails
            {
                NodeName = request.NodeName ?? options.NodeName,
                Address = request.Address ?? options.NodeAddress,
                AdvertiseAddress = request.AdvertiseAddress ?? options.AdvertiseAddress,
                ApiPort = options.ApiPort,
                Dc = options.GivenDc,
                Witness = request.Witness,
                RequireEtcd = new EtcdPreflight(options, time).RequireAsync,
            };
            await target.JoinAsync(async (token, host) =>
                await StartMemberAsync(await JoinClient.JoinAsync(options.State, token, host, details, cancellation), null));
            if (_member?.Manager is { } manager)
                await manager.Ready.WaitAsync(ManagerTimeout, time, cancellation);
            return true;
        }
        catch (TimeoutException)
        {
            throw Refuse.Unavailable("the node has joined as a manager, but has not opened the cluster database yet: " +
                $"{_member?.Manager?.Store.Trouble}");
        }
        finally
        {
            _membershipGate.Release();
        }
    }

    public ManagerPart RequireManager() => _member is not { } member ? throw NotMember()
        : member.Manager ?? throw Refuse.Conflict("not-a-manager", "node", member.Local.Membership.NodeName,
            "this node is a worker, and this command must run on a manager",
            "run the command on a manager; see 'overlaynet node ls'");

    public async Task<StepsReport> RestoreAsync(RestoreRequest request, CancellationToken cancellation)
    {
        if (_member is not null)
            return await RequireManager().Recovery.RestoreAsync(request, cancellation);
        await _membershipGate.WaitAsync(cancellation);
        try
        {
            ThrowIfMember();
            var prepared = FirstRestore.Prepare(options, request, time);
            await FirstRestore.RefuseWhileClusterWorksAsync(prepared, cancellation);
            var preview = prepared.Backup.Preview(request.File, prepared.Plan.Changes);
            if (request.DryRun)
                return preview;
            // A host that has lost its identity may still have a store.
            Archive.KeepFiles(StoreFiles.DatabaseFile + "*", "etcd-*", StoreRecord.FileName);
            var restored = await FirstRestore.RunAsync(options, prepared, Databases, time, cancellation);
            await StartMemberAsync(restored.Identity, restored.Store);
            return preview with
            {
                Steps = [.. preview.Steps, .. restored.Steps],
                Incarnation = restored.Store.Identity.Incarnation,
                Revision = _member!.Registry!.Current.Revision,
            };
        }
        finally
        {
            _membershipGate.Release();
        }
    }

    public async ValueTask DisposeAsync()
    {
        await (_member?.Docker?.WaitForStoppingContainersAsync() ?? Task.CompletedTask);
        foreach (var plugin in _dockerPlugins)
            await EndAsync("Docker network plugin", plugin.DisposeAsync);
        await EndAsync("listeners", () => Listeners.CloseAsync());
        // Before the sockets close: on a manager the agent reaches the registry by the local one.
        await (_member?.Agent.HandOverVipsAsync() ?? Task.CompletedTask);
        if (_local is { } local)
            await EndAsync("socket", async () => await local.StopAsync(TimeSpan.FromSeconds(1)));
        if (_member is { } member)
            await EndAsync("member", member.DisposeAsync);
        _events?.Dispose();
        _audit?.Dispose();
        if (_local is not null)
        {
            await EndAsync("socket", _local.DisposeAsync);
            // Only our own: one that was refused the state must not take the socket from the daemon that has it.
            File.Delete(options.Socket);
        }
        _lock?.Dispose();
        _membershipGate.Dispose();
        _metrics.Dispose();
        _tracing?.Dispose();
        Supervisor.Failed -= SayFailure;
    }

    /// <summary>One part that does not end in good order keeps no other from it.</summary>
    private static Task EndAsync(string part, Func<ValueTask> stop) =>
        Supervisor.GuardAsync("stop", part, () => stop().AsTask(), CancellationToken.None);

    private void SayFailure(LoopFailure failure)
    {
        if (!failure.Repeated)
            Log.LoopFailed(_logger, failure.Exception, failure.Loop, failure.Item.Length > 0 ? failure.Item : "main loop");
    }

    /// <summary>The daemon goes on without Docker when its socket cannot be served: status and doctor say so.</summary>
    private async Task ServeDockerAsync(IHostApplicationLifetime lifetime)
    {
        if (options.DockerPluginSocket is not { } local)
            return;
        // Swarm mode takes global drivers from managed plugins only; tools/docker-plugin makes one that leads to this socket.
        var swarm = Path.Combine(Path.GetDirectoryName(options.Socket)!, "docker-swarm.sock");
        // The registry of a manager is asked through the API's socket, which comes last.
        var ready = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        lifetime.ApplicationStarted.Register(ready.SetResult);
        foreach (var (path, scope) in new[] { (local, PluginScope.Local), (swarm, PluginScope.Global) })
        {
            try
            {
                _dockerPlugins.Add(
                    await PluginServer.StartAsync(path, scope, ready.Task, () => (_member ?? throw NotMember()).Docker!, loggers));
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException or SocketException)
            {
                _dockerPluginError = e.Message;
                Log.DockerNotServed(_logger, path, e.Message);
            }
        }
    }

    private async Task StartMemberAsync(NodeIdentity identity, IEmbeddedStore? store)
    {
        var membership = identity.Membership;
        _events ??= EventLog.Open(options.State, membership.NodeName, time);
        _audit!.Node = membership.NodeName;
        _member = await Member.StartAsync(options, identity, store, _events, _audit, time, loggers);
        _events.Append("daemon", "start", membership.NodeName, $"version {Protocol.Release}, pid {Environment.ProcessId}");
    }

    /// <summary>A socket file may be left over, or belong to a living daemon with another state directory: only asking tells.</summary>
    private void ThrowIfSocketAnswers()
    {
        using var probe = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        try
        {
            probe.Connect(new UnixDomainSocketEndPoint(options.Socket));
        }
        catch (SocketException)
        {
            return;
        }
        throw new IOException(
            $"socket {options.Socket} is in use by another daemon; stop the other daemon, or choose another path with --socket");
    }

    private void ThrowIfMember()
    {
        if (_member is { } member)
            throw JoinClient.AlreadyMember(member.Local.Membership);
    }

    internal static RegistryException NotMember() => Refuse.Conflict("not-a-member", "node", null, "this node is not a member of a " +
        "cluster yet", "create a cluster with 'overlaynet init', or join one with 'overlaynet join --token TOKEN HOST'");

    internal static partial class Log
    {
        [LoggerMessage(1, LogLevel.Information, "ready on {Socket}: {What}")]
        public static partial void Ready(ILogger logger, string socket, string what);

        [LoggerMessage(3, LogLevel.Error, "docker: cannot listen on plugin socket {Path}: {Reason}")]
        public static partial void DockerNotServed(ILogger logger, string path, string reason);

        [LoggerMessage(7, LogLevel.Warning, "port conflict: {Clash}")]
        public static partial void PortClash(ILogger logger, string clash);

        [LoggerMessage(6, LogLevel.Error, "background task '{Loop}' hit an error ({Item}) and continues")]
        public static partial void LoopFailed(ILogger logger, Exception exception, string loop, string item);

        [LoggerMessage(2, LogLevel.Information, "node {NodeId}: left the cluster")]
        public static partial void Left(ILogger logger, string nodeId);
    }
}
