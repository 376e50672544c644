using System.Security.Cryptography;
using Microsoft.Extensions.Logging;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Api;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Diagnosis;
using OverlayNet.Daemon.Discovery;
using OverlayNet.Daemon.Hosting;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel.Loops;
using OverlayNet.Simulation.Machines;
using OverlayNet.Simulation.Time;

namespace OverlayNet.Simulation.Daemons;

/// <summary>
/// One run of a member's daemon: the product's own parts, wired as in <see cref="Member"/> and <see cref="NodeAgent"/>, without the data
/// plane and the <see cref="ManagerDuties"/>.
/// </summary>
internal sealed class SimulatedDaemon
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(2);
    private readonly Machine _machine;
    private readonly DaemonOptions _options;
    private readonly IdentityHolder _identity;
    private readonly ManagerHost _host;
    private readonly ManagerDirectory _directory;
    private readonly RegistryClient _client;
    private readonly NodeContext _local;
    private readonly Heartbeat _heartbeat;
    private readonly MemberRole _role;
    private readonly CertificateKeeper _certificates;
    private readonly LoopGroup _loops;
    private readonly ApiServices _notOpen = new ManagerApiServices(null, null, null) { Starting = () => "it is not open" };
    private ApiRoute[] _ownRoutes = [];

    public SimulatedDaemon(Lan lan, Machine machine, NodeIdentity identity, ProcessLife life, ILoggerFactory loggers)
    {
        (_machine, Life, _options, _loops) = (machine, life, OptionsOf(machine), new LoopGroup(life));
        var (id, state) = (identity.Membership.NodeId, machine.Disk.State);
        _identity = machine.Identity = new IdentityHolder(identity);
        var transport = new FakeTransport(lan, machine, life);
        _host = new ManagerHost(transport, new FakeEtcdHost(lan, machine, life), new FakeDatabases(machine.Disk, life), life, loggers);
        _directory = new ManagerDirectory(_options, _identity, transport, () => Follower!.Committed, life);
        var own = new Uri($"https://{machine.Host}:{Lan.ApiPort}");
        _client = new RegistryClient(new HttpClient(transport.ToManagers()) { Timeout = Timeout.InfiniteTimeSpan },
            new ManagerSelector(_directory.Managers, id, () => Registry is null ? null : own, life), life,
            new OwnSession(state, life, loggers.CreateLogger<OwnSession>()))
        { Known = () => Follower!.Committed };
        var events = EventLog.Open(state, machine.Name, life);
        Follower = new SnapshotFollower(_client, new SnapshotFile(state, life), life, loggers.CreateLogger<SnapshotFollower>(),
            new Reassertion(id, _client, new RemovedPeers(state), events).AssertAsync);
        Follower.Load();
        _local = new NodeContext(identity.Membership, Follower, events, life);
        _heartbeat = new Heartbeat(_client, Period, Compose, life, loggers.CreateLogger<Heartbeat>());
        _role = new MemberRole(state, _identity, _local, _client, _heartbeat, loggers.CreateLogger<Member>());
        _certificates = new CertificateKeeper(state, _identity, _role.Gate, _local, _client, () => Manager, loggers.CreateLogger<Member>());
        _heartbeat.Answered += Follower.Heard;
        _heartbeat.Answered += _certificates.Heard;
        var contact = new ManagerContact(() => _heartbeat.Acknowledged, () => _heartbeat.Trouble is not null, Period, life)
        { IsDiverged = () => Follower.Divergence is not null };
        var journal = new EndpointJournal(new JournalFiles(state, life), Follower, life);
        journal.Resume();
        var remotes = new RemoteReadiness(_client, Follower, contact, new(() => [], _ => throw new NotSupportedException(), life),
            loggers.CreateLogger<RemoteReadiness>());
        var committer = new JournalCommitter(id, journal, _client, Follower, contact, remotes, events.Logger, life,
            loggers.CreateLogger<JournalCommitter>());
        var reserve = new AddressReserve(id, state, journal, _client, Follower, contact, life);
        reserve.Resume();
        Endpoints = new EndpointWriter(id, _client, Follower, contact, journal, committer, reserve, events.Logger, life,
            loggers.CreateLogger<EndpointWriter>());
        Fences = new Fences(id, _client, Follower, lan.Clock, life, loggers);
        machine.Listener = new ApiListener(machine.Address, life, Routes);
        _loops.Start([.. Follower.Loops, .. Fences.Loops, committer.Loop, reserve.Loop]);
    }

    public ProcessLife Life { get; }

    public SnapshotFollower Follower { get; }

    public EndpointWriter Endpoints { get; }

    public Fences Fences { get; }

    public Membership Self => _identity.Current.Membership;

    public ManagerPart? Manager => _role?.Manager;

    public ClusterRegistry? Registry => Manager?.Registry;

    /// <summary>The managers say that this node was removed.</summary>
    public bool IsRemoved => _heartbeat.Rejection is { Code: not ErrorCodes.NodeUnadmitted };

    /// <summary>The part of <c>status</c> that is about recovery.</summary>
    public IEnumerable<Finding> Findings =>
        new RecoveryFindings(_local, _heartbeat, _client.Session, _identity.Current, _directory, Manager, _certificates.SigningFailure)
            .All();

    /// <summary>The line of <c>status</c> for a node that the managers do not accept; null: they do.</summary>
    public string? Rejection => _heartbeat.Rejection?.Remedy;

    public static DaemonOptions OptionsOf(Machine machine) => new() { State = machine.Disk.State, NodeName = machine.Name };

    /// <param name="store">An embedded store that is open already.</param>
    public async Task StartAsync(IEmbeddedStore? store)
    {
        await StartRoleAsync(store);
        _loops.Start(new Loop("heartbeat", Period, _ => _heartbeat.BeatAsync()),
            new Loop("role", Period, FollowRoleAsync),
            new Loop("ended containers", Period, WithdrawEnded),
            _certificates.Watch(() => _role.IsConnected),
            _directory.Watch(new NodeProbe(_identity, _host.Transport, Life), () => _role.IsConnected,
                node => Manager?.MustProbe(node) == true));
    }

    /// <summary>Takes the identity that joining again gave.</summary>
    public async Task RejoinAsync(NodeIdentity identity)
    {
        await _role.Gate.WaitAsync();
        _certificates.Rejoined(identity);
        _role.Gate.Release();
        _local.Membership = identity.Membership;
        _directory.PointTo(identity.Membership.Managers);
    }

    /// <summary>As kill -9 does. The gates of floating VIPs close at their deadlines.</summary>
    public void Kill()
    {
        (_machine.Listener, _machine.Disk.CachedCopy) = (null, Follower.Saved);
        Life.End();
        _local.Events.Dispose();
    }

    private async Task StartRoleAsync(IEmbeddedStore? store)
    {
        if (Self.Role == NodeRole.Manager)
        {
            _role.Manager = new ManagerPart(_options, _identity, new ManagersNode(Follower, _client), _directory, _local.Events, _host);
            await _role.Manager.StartAsync(store);
        }
        _ownRoutes = DiscoveryRoutes.For(_local, Manager, _directory);
    }

    private IEnumerable<(ApiRoute, ApiServices)> Routes()
    {
        foreach (var route in _ownRoutes)
            yield return (route, new ApiServices(null));
        var isManager = Self.Role == NodeRole.Manager || _identity.Current.CertifiedRole == NodeRole.Manager;
        foreach (var route in isManager ? ManagerRoutes.All : [])
            yield return (route, Manager?.Services ?? _notOpen);
    }

    private async Task FollowRoleAsync(CancellationToken stop)
    {
        try
        {
            if (await _role.FollowAsync(stop) is null)
                return;
            _machine.Listener!.StopApplication();
            await StartRoleAsync(null);
        }
        catch (Exception e) when (e is RegistryException or IOException or HttpRequestException or CryptographicException)
        {
            // Tried again, as in Member.
        }
    }

    private void WithdrawEnded()
    {
        foreach (var endpoint in Follower.Current.ContainersOn(Self.NodeId).Where(endpoint => !File.Exists(endpoint.Netns)))
            Endpoints.Withdraw(endpoint.Id, "its network namespace no longer exists");
    }

    private HeartbeatRequest Compose() => new()
    {
        NodeId = Self.NodeId,
        AppliedRevision = Follower.Committed.Revision,
        EndedNamespaces = ConflictUpkeep.Ended(Follower.Committed.Nodes.GetValueOrDefault(Self.NodeId), File.Exists),
        Store = _role.StoreState,
        Features = [Reserves.Feature, Catalog.Feature],
        Version = Protocol.Release,
        ProtocolVersion = Protocol.Version,
        Trust = _role.Trust.Trust,
        Issuer = _role.Trust.Issuer,
    };
}
