using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Runtimes.Docker;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Runtimes.Podman;

/// <summary>
/// Follows podman's Docker-compatible API for what podman does not tell its network plugins: labels, host names and the state of
/// containers. It connects once the node has an endpoint that may be podman's.
/// </summary>
internal sealed class PodmanFollower : IAsyncDisposable
{
    private const string Name = "podman";

    /// <summary>podman has no event for the beginning of a stop; only the container's status shows it.</summary>
    private static readonly TimeSpan StopPollPeriod = TimeSpan.FromMilliseconds(500);

    /// <summary>podman 4 sends the event of a HEALTHCHECK before it stores the result.</summary>
    private static readonly TimeSpan HealthResultDelay = TimeSpan.FromMilliseconds(500);
    private readonly LoopGroup _loops;
    private readonly IRuntimeNode _agent;
    private readonly DockerApi _api;
    private readonly PodmanEndpoints _endpoints;
    private readonly Pods _pods;
    private readonly RuntimeConnection _connection;
    private readonly ContainerFollower _containers;
    private readonly ChangeSignal _syncNow = new();
    private readonly TimeProvider _time;
    private volatile string? _pollError;

    public PodmanFollower(string socket, IRuntimeNode agent, TimeProvider time, ILogger<PodmanFollower> logger)
    {
        (_agent, _time, _loops) = (agent, time, new LoopGroup(time));
        _api = new DockerApi(socket, Name);
        _endpoints = new PodmanEndpoints(agent.Endpoints);
        _connection = new RuntimeConnection(Name, _api, replay: null, time, logger);
        _pods = new Pods(_api);
        _containers = new ContainerFollower(Name, agent, _endpoints, _connection, time, logger, _loops.Stopping)
        {
            Inspect = _pods.InspectAsync,
        };
        agent.Attachments.AddRecogniser(new AttachedContainers(_api, RuntimeLabels.PodmanContainer, time).LabelsAsync);
    }

    /// <summary>Whether the socket exists, so that new containers wait for podman's report.</summary>
    public bool IsAvailable => _api.Exists;

    private string? Error => _connection.IsConnected ? _pollError : _endpoints.All.Any() ? _connection.Error : null;

    public void Start() => _loops.Start(
        new Loop(Name, ContainerFollower.SyncPeriod, _ => SyncAsync()) { WakeOn = () => [_syncNow.Next] },
        new Loop("podman stops", PollStopsAsync) { WakeOn = () => [_agent.Cluster.Changed] },
        _containers.Loop,
        _connection.Watch(() => _endpoints.All.Any(), _syncNow.Set, OnEvent));

    public async ValueTask DisposeAsync()
    {
        await _loops.DisposeAsync();
        _api.Dispose();
    }

    /// <returns>Null: nothing shows that podman is used on this node.</returns>
    public PartStatus? Status()
    {
        var count = _endpoints.All.Count(endpoint =>
            endpoint.Labels.ContainsKey(RuntimeLabels.NetavarkContainer) || endpoint.Labels.ContainsKey(RuntimeLabels.PodmanContainer));
        var error = Error ?? _containers.Problems.FirstOrDefault();
        var state = _connection.IsConnected ? $"connected to podman, {_connection.LastEvent}"
            : _api.Exists ? "podman API not reachable"
            : "no API socket, so container labels, health and stops are not followed (systemctl enable --now podman.socket)";
        return count == 0 && error is null ? null : new PartStatus
        {
            Name = Name,
            Revision = _agent.AppliedRevision,
            Ok = error is null,
            LastError = error,
            Detail = $"{state}, {count} endpoints",
        };
    }

    public IEnumerable<Finding> Examine()
    {
        if (Error is { } error)
            yield return DoctorChecks.PodmanApi.Found(Name,
                "the podman API is unavailable: container labels, host names, health and stops are not picked up", error,
                "run 'systemctl restart podman.socket', and check the setting podman.socket in overlaynetd.yaml");
        foreach (var problem in _containers.Problems)
            yield return DoctorChecks.PodmanContainer.Found("containers", problem, null, null);
    }

    private void OnEvent(DockerEvent entry)
    {
        if (entry is not { Type: "container", Actor.ID: var id })
            return;
        // The event 'kill' does not name the signal, so it may be a reload as well as a stop.
        var isHealth = entry.Action.StartsWith("health_status", StringComparison.Ordinal);
        if (isHealth || entry.Action is "start" or "restore" or "die" or "rename" or "pause" or "unpause")
            Refresh(id);
        if (isHealth)
            Supervisor.Begin(Name, id, async () =>
            {
                await Task.Delay(HealthResultDelay, _time);
                Refresh(id);
            });
    }

    private void Refresh(string id)
    {
        if (HasEndpoints(id))
            _containers.Refresh(id);
        else if (_endpoints.All.Any())
            _containers.RefreshFound(id, () => _pods.OwnerAsync(id, _loops.Stopping));
    }

    private bool HasEndpoints(string id) => _endpoints.All.Any(endpoint => _endpoints.ContainerOf(endpoint) == id);

    private async Task SyncAsync()
    {
        if (_connection.IsConnected)
            await _containers.SyncAsync(() => Task.FromResult(_endpoints.All.Select(_endpoints.ContainerOf).OfType<string>()));
    }

    private async Task<TimeSpan> PollStopsAsync(CancellationToken stop)
    {
        if (!_endpoints.All.Any(endpoint => endpoint.ServiceId is not null && RuntimeLabels.IsFollowed(endpoint)))
        {
            _pollError = null;
            return Loop.UntilWoken;
        }
        await Task.Delay(StopPollPeriod, _time, stop);
        try
        {
            // Taken first, so that the stop does not count against a run of the container that begins during the request.
            var askedAt = _time.GetUtcNow();
            foreach (var container in _connection.IsConnected ? await _api.StoppingContainersAsync(stop) : [])
            {
                if (HasEndpoints(container.Id))
                    _containers.Signal(container.Id, StopSignals.Term, askedAt);
                else
                    Refresh(container.Id);
            }
            _pollError = null;
        }
        catch (DockerException e)
        {
            _pollError = e.Message;
        }
        return TimeSpan.Zero;
    }
}
