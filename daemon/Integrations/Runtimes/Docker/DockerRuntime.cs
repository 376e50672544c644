using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>Everything between this node's agent and the host's Docker: what Docker asks of us, and what we follow of Docker.</summary>
internal sealed partial class DockerRuntime : IAsyncDisposable
{
    // Docker kills a container 10 s after its stop signal, and the rest of the shutdown must fit in that time too.
    private static readonly TimeSpan SignalWait = TimeSpan.FromSeconds(1), MaxStopWait = TimeSpan.FromSeconds(7);
    private static readonly TimeSpan StopPollInterval = TimeSpan.FromMilliseconds(100);
    private readonly TimeProvider _time;
    private readonly IRuntimeNode _agent;
    private readonly DockerEndpoints _endpoints;
    private readonly DockerApi _api;
    private readonly NetworkMirror _mirror;
    private readonly DockerFollower _follower;
    private readonly string _pluginSocket;

    private DockerRuntime(DaemonOptions options, IRuntimeNode agent, HttpClient nodeHttp, TimeProvider time, ILoggerFactory loggers)
    {
        var logger = loggers.CreateLogger<DockerRuntime>();
        (_agent, _time) = (agent, time);
        _pluginSocket = options.DockerPluginSocket!;
        var bindings = new NetworkBindings(options.State, time);
        if (bindings.Damage is { } damage)
            Log.Damaged(logger, damage);
        _endpoints = new DockerEndpoints(agent, time);
        Ipam = new IpamDriver(agent.Attachments, _endpoints, time);
        Swarm = new SwarmDriver(agent);
        _api = new DockerApi(options.DockerSocket);
        var connections = new ContainerConnections(_api);
        Users = new NetworkUsers(agent, _api, connections, bindings, nodeHttp);
        // Docker finds a driver by the name of its socket's file.
        _mirror = new NetworkMirror(agent, _api, connections, bindings, Users,
            new SwarmLeaveRecovery(options.State, connections, time, logger), Path.GetFileNameWithoutExtension(_pluginSocket), logger);
        var pins = new SandboxPins(_pluginSocket);
        Driver = new NetworkDriver(agent, _endpoints, Ipam, bindings, _mirror, new GatewayChoice(_api, connections), pins,
            new ContainerGroups(_api), options.ResolverAddresses, logger);
        _follower = new DockerFollower(agent, _endpoints, _api, _mirror, bindings, pins,
            new DefaultRouteKeeper(_endpoints, connections, bindings, pins, logger), new DockerClaims(agent, connections, bindings), time,
            logger);
    }

    public IpamDriver Ipam { get; }

    public NetworkDriver Driver { get; }

    public SwarmDriver Swarm { get; }

    public NetworkUsers Users { get; }

    public DockerApi Api => _api;

    public static DockerRuntime Start(DaemonOptions options, IRuntimeNode agent, HttpClient nodeHttp, TimeProvider time,
        ILoggerFactory loggers)
    {
        var runtime = new DockerRuntime(options, agent, nodeHttp, time, loggers);
        agent.Attachments.AddRecogniser(new AttachedContainers(runtime._api, RuntimeLabels.DockerContainer, time).LabelsAsync);
        runtime._follower.Start();
        return runtime;
    }

    /// <summary>
    /// When dockerd shuts down, it stops a daemon that runs in a container together with all other containers. Unless the daemon reports
    /// their stop signals first, they stay in their services; and Docker waits 15 s for each driver call that it does not answer.
    /// </summary>
    public async Task WaitForStoppingContainersAsync()
    {
        if (!File.Exists("/.dockerenv") || !_follower.IsConnected || !_endpoints.All.Any())
            return;
        var begun = _time.GetTimestamp();
        await Task.Delay(SignalWait, _time);
        while (_time.GetElapsedTime(begun) < MaxStopWait && _endpoints.All.Any(one => RuntimeStates.Of(one) == RuntimeState.Stopping))
            await Task.Delay(StopPollInterval, _time);
        // Docker releases an address after it has deleted the endpoint.
        await Task.Delay(StopPollInterval * 5, _time);
    }

    public async ValueTask DisposeAsync()
    {
        await _follower.DisposeAsync();
        _mirror.Dispose();
        _api.Dispose();
    }

    /// <param name="pluginError">Why the plugin's socket is not served, if so.</param>
    public PartStatus Status(string? pluginError)
    {
        var state = _follower.State;
        var count = _endpoints.All.Count(endpoint => !DockerEndpoints.IsLease(endpoint));
        var error = pluginError ?? state.Error ?? (_follower.Problems.Count > 0 ? _follower.Problems.First() : null);
        return new PartStatus
        {
            Name = "docker",
            Revision = _agent.AppliedRevision,
            Ok = error is null,
            LastError = error,
            Detail = $"{(pluginError is null ? "driver listening" : "driver not listening")}, {state.Text}, {count} endpoints",
        };
    }

    public IEnumerable<Finding> Examine(string? pluginError)
    {
        if (pluginError is not null)
            yield return DoctorChecks.DockerPlugin.Found(_pluginSocket,
                "the Docker network driver is not listening on its socket", pluginError,
                "check the setting docker.plugin in overlaynetd.yaml");
        if (_follower.State.Error is { } error)
            yield return DoctorChecks.DockerApi.Found(_follower.State.Text,
                "the Docker API is unavailable: container names, labels, health and stop signals are not picked up, nor are new networks",
                error,
                "check that dockerd is running and that the setting docker.socket in overlaynetd.yaml is correct");
        foreach (var problem in _follower.Problems)
            yield return DoctorChecks.DockerContainer.Found("containers", problem, null, null);
        // The health summary has those that belong to a service.
        foreach (var exit in _agent.Exits.Read().Where(exit => exit is { IsFinishedJob: false, ServiceIds: [] }))
            yield return DoctorChecks.DockerContainer.Found(exit.Name, $"container {exit.Name} keeps restarting", null,
                $"read its log with 'docker logs {exit.Name}'");
        foreach (var (network, problem) in _mirror.SwarmProblems)
            yield return DoctorChecks.DockerNetwork.Found(network, problem, null, null);
        foreach (var (network, reason) in _mirror.Missing)
            yield return DoctorChecks.DockerNetwork.Found(network, "the network could not be created in Docker on this host", reason,
                "rename or remove the conflicting Docker network, or use the overlay network only with 'overlaynet attach'");
    }

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Error, "docker: the saved mapping of Docker networks to overlay networks is damaged: {Damage}")]
        public static partial void Damaged(ILogger logger, string damage);
    }
}
