using System.Collections.Immutable;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <param name="Error">Why Docker is not followed although it is there; null: it is followed, or there is none.</param>
internal sealed record DockerState(string Text, string? Error);

/// <summary>
/// Follows Docker's API for what libnetwork does not tell its drivers: the names, labels and state of containers, and the names of
/// networks. It dispatches Docker's events, and syncs everything at each connection, when the cluster's networks change, and periodically.
/// </summary>
internal sealed partial class DockerFollower : IAsyncDisposable
{
    private const string Name = "docker";

    /// <summary>Only events show that a container is being stopped, so those that the daemon may have missed are read again.</summary>
    private static readonly TimeSpan Replay = TimeSpan.FromMinutes(10);
    private readonly LoopGroup _loops;
    private readonly Lock _publishing = new();
    private readonly IRuntimeNode _agent;
    private readonly NetworkMirror _mirror;
    private readonly NetworkBindings _bindings;
    private readonly DefaultRouteKeeper _routes;
    private readonly DockerClaims _claims;
    private readonly RuntimeConnection _connection;
    private readonly ContainerFollower _containers;
    private readonly DockerEndpointRepair _repair;
    private readonly ChangeSignal _syncNow = new();
    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private ImmutableDictionary<string, Network> _seenNetworks = ImmutableDictionary<string, Network>.Empty;
    private DateTimeOffset _connectedAt;
    private volatile bool _knowsAllContainers;
    private volatile string? _syncError;
    private volatile string _version = "";

    public DockerFollower(IRuntimeNode agent, DockerEndpoints endpoints, DockerApi docker, NetworkMirror mirror, NetworkBindings bindings,
        SandboxPins pins, DefaultRouteKeeper routes, DockerClaims claims, TimeProvider time, ILogger logger)
    {
        (_agent, _mirror, _routes, _claims, _time, _logger) = (agent, mirror, routes, claims, time, logger);
        _loops = new LoopGroup(time);
        _connection = new RuntimeConnection(Name, docker, Replay, time, logger);
        var matched = new DockerContainerEndpoints(endpoints, agent.Endpoints, pins);
        _containers = new ContainerFollower(Name, agent, matched, _connection, time, logger, _loops.Stopping)
        {
            Refreshed = PublishNeighbours,
            KnowsSignals = true,
            Inspect = async (id, stop) =>
            {
                if (await docker.ContainerAsync(id, stop) is not { } container)
                    return null;
                await matched.FollowNamespaceAsync(container);
                return container with { UsesHostServers = DockerResolvConf.UsesHostServers(container.ResolvConfPath) };
            },
        };
        _bindings = bindings;
        _repair = new DockerEndpointRepair(agent, endpoints, bindings, pins, _containers, time, logger);
    }

    /// <summary>What could not be done for single containers.</summary>
    public IReadOnlyList<string> Problems => [.. _repair.Problems, .. _containers.Problems];

    public bool IsConnected => _connection.IsConnected;

    public DockerState State => !_connection.Api.Exists ? new("no Docker on this host", null)
        : !_connection.IsConnected ? new("Docker API not reachable", _connection.Error ?? "not connected yet")
        : new($"connected to Docker {_version}, {_connection.LastEvent}", _syncError);

    public void Start() => _loops.Start(
        new Loop(Name, ContainerFollower.SyncPeriod, TrySyncAsync) { WakeOn = () => [_syncNow.Next] },
        new Loop("docker changes", Loop.UntilWoken, SyncIfNetworksChanged) { WakeOn = () => [_agent.Cluster.Changed] },
        _claims.Watch(() => _connection.IsConnected),
        _containers.Loop,
        _connection.Watch(() => true, OnConnected, OnEvent));

    public async ValueTask DisposeAsync()
    {
        await _loops.DisposeAsync();
    }

    private async Task SyncAsync(CancellationToken stop)
    {
        _version = (await _connection.Api.VersionAsync(stop)).Version;
        await _mirror.SyncAsync(stop);
        await _repair.SyncAsync(_connection.Api, stop);
        _knowsAllContainers = true;
        PublishNeighbours();
    }

    private void PublishNeighbours()
    {
        if (!_knowsAllContainers)
            return;
        lock (_publishing)
            _agent.SetDnsNeighbours(BridgeNeighbours.Of(_containers.Inspected, id => _bindings.Find(id) is not null));
    }

    private void OnConnected()
    {
        (_syncError, _connectedAt) = (null, _time.GetUtcNow());
        _syncNow.Set();
        _claims.Refresh();
    }

    private void OnEvent(DockerEvent entry)
    {
        var at = DateTimeOffset.UnixEpoch.AddTicks(entry.TimeNano / TimeSpan.NanosecondsPerTick);
        // A replayed event would move the route of a container that has been running with it since.
        if (at >= _connectedAt)
            _routes.OnEvent(entry, _loops.Stopping);
        if (entry.Action is "create" or "start" or "destroy" or "connect" or "disconnect")
            _claims.Refresh();
        if (_mirror.IsAffectedBy(entry))
            _syncNow.Set();
        if (entry.Actor is not { ID: { Length: > 0 } id } actor)
            return;
        switch (entry.Type, entry.Action)
        {
            case ("container", "kill") when StopSignals.Parse(actor.Attributes?.GetValueOrDefault("signal")) is { } signal:
                _containers.Signal(id, signal, at);
                break;
            case ("container", "start" or "die" or "stop" or "rename" or "pause" or "unpause"):
            case ("container", "health_status: healthy" or "health_status: unhealthy"):
                _containers.Refresh(id);
                break;
            case ("network", "connect" or "disconnect") when actor.Attributes?.GetValueOrDefault("container") is { Length: > 0 } container:
                _containers.Refresh(container);
                break;
            case ("network", "create" or "destroy"):
                _syncNow.Set();
                break;
        }
    }

    private async Task TrySyncAsync(CancellationToken stop)
    {
        if (!_connection.IsConnected || !_agent.Cluster.Synced)
            return;
        try
        {
            await SyncAsync(stop);
            _syncError = null;
        }
        catch (Exception e) when (e is DockerException or RegistryException)
        {
            _syncError = e.Reason();
            Log.NotSynced(_logger, e.Reason());
        }
    }

    private void SyncIfNetworksChanged()
    {
        var networks = _agent.Cluster.Current.Networks;
        if (networks != _seenNetworks)
            _syncNow.Set();
        _seenNetworks = networks;
    }

    private static partial class Log
    {
        [LoggerMessage(12, LogLevel.Warning, "docker: could not sync containers and networks with Docker, will retry: {Reason}")]
        public static partial void NotSynced(ILogger logger, string reason);
    }
}
