using System.Collections.Concurrent;
using System.Collections.Immutable;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>
/// Keeps this node's endpoints in line with the containers of Docker or podman. Events, the periodic sync and changes of the cluster state
/// all go through each container's <see cref="TrackedContainer"/>, so they cannot race.
/// </summary>
/// <param name="name">The runtime's name in logs and events.</param>
internal sealed partial class ContainerFollower(
    string name, IRuntimeNode agent, IRuntimeEndpoints endpoints, RuntimeConnection connection, TimeProvider time, ILogger logger,
    CancellationToken stop)
{
    /// <summary>Time between two syncs of all containers.</summary>
    public static readonly TimeSpan SyncPeriod = TimeSpan.FromSeconds(10);

    private static readonly TimeSpan OutageCheckPeriod = TimeSpan.FromSeconds(1);
    private readonly Lock _gate = new();
    private readonly Dictionary<string, (TrackedContainer Container, long UsedAt)> _containers = [];
    private readonly ConcurrentDictionary<string, string> _problems = new();

    // By endpoint id: when it was first seen awaiting its inspection. Only the loop uses it.
    private Dictionary<string, long> _waitingSince = [];
    private Dictionary<string, Endpoint> _seen = [];
    private ImmutableDictionary<string, Service>? _seenServices;
    private long _inspectedAt = time.GetTimestamp();

    /// <summary>Settings of containers that could not be applied.</summary>
    public IReadOnlyList<string> Problems => [.. _problems.Values.Order(StringComparer.Ordinal)];

    /// <summary>The latest inspection of each known container.</summary>
    public IReadOnlyList<DockerContainer> Inspected
    {
        get
        {
            lock (_gate)
                return [.. _containers.Values.Select(entry => entry.Container.Container).OfType<DockerContainer>()];
        }
    }

    /// <summary>Called after each inspection that <see cref="Refresh"/> has started.</summary>
    public Action? Refreshed { get; init; }

    /// <summary>The runtime's events name each signal, and reach <see cref="Signal"/>.</summary>
    public bool KnowsSignals { get; init; }

    /// <summary>Null: the runtime's API is asked directly.</summary>
    public Func<string, CancellationToken, Task<DockerContainer?>>? Inspect { get; init; }

    /// <summary>Inspects a container and updates its endpoints, in the background.</summary>
    public void Refresh(string id) => Begin(id, async () =>
    {
        await InspectAsync(id);
        Refreshed?.Invoke();
    });

    /// <summary>Refreshes the container that a function finds, if it has endpoints.</summary>
    public void RefreshFound(string subject, Func<Task<string?>> find) => Begin(subject, async () =>
    {
        if (await find() is { } id && endpoints.All.Any(endpoint => endpoints.ContainerOf(endpoint) == id))
            Refresh(id);
    });

    /// <summary>Takes a container out of its services if the signal stops it, without asking the runtime.</summary>
    public void Signal(string id, int signal, DateTimeOffset at)
    {
        Track(id).RecordSignal(signal, at);
        Apply(id);
    }

    /// <summary>Inspects these containers, and forgets all others.</summary>
    /// <param name="list">Lists the ids.</param>
    /// <param name="inspected">Called with each container right after its inspection.</param>
    /// <returns>False: a container could not be inspected.</returns>
    /// <exception cref="DockerException">The list could not be read.</exception>
    public async Task<bool> SyncAsync(Func<Task<IEnumerable<string>>> list, Func<DockerContainer, Task>? inspected = null)
    {
        var begun = time.GetTimestamp();
        var ids = (await list()).ToHashSet();
        // A container that had an event meanwhile may be missing from the list.
        Forget((id, usedAt) => !ids.Contains(id) && usedAt < begun);
        var complete = true;
        foreach (var id in ids)
        {
            var done = false;
            await Supervisor.GuardAsync(name, $"container {id}", () => LogFailureAsync(id, async () =>
            {
                if (await InspectAsync(id) is { } container && inspected is not null)
                    await inspected(container);
                done = true;
            }), stop);
            complete &= done;
        }
        return complete;
    }

    /// <summary>Reacts to changes of endpoints and services, and to an outage of the runtime's API.</summary>
    public Loop Loop => new($"{name} endpoints", _ => FollowEndpointsAsync()) { WakeOn = () => [agent.Cluster.Changed] };

    private async Task<TimeSpan> FollowEndpointsAsync()
    {
        var services = agent.Cluster.Current.Services;
        var current = endpoints.All.ToDictionary(endpoint => endpoint.Id);
        foreach (var endpoint in current.Values)
        {
            var isNew = !_seen.TryGetValue(endpoint.Id, out var before) || before.CreatedAtUnixMs != endpoint.CreatedAtUnixMs;
            if (isNew)
            {
                _waitingSince.Remove(endpoint.Id);
                connection.RetryNow();
            }
            if (endpoints.ContainerOf(endpoint) is not { } id)
                continue;
            if (isNew && connection.Api.Exists)
                Refresh(id);
            else if (!ReferenceEquals(before, endpoint) || _seenServices != services)
                Apply(id);
        }
        (_seen, _seenServices) = (current, services);
        var held = current.Values.Where(endpoint => RuntimeStates.Of(endpoint) != RuntimeState.Running).ToList();
        foreach (var id in held.Select(endpoints.ContainerOf).OfType<string>().Distinct().Where(id => Track(id).DependsOnPorts))
            Apply(id);
        await ReleaseDuringOutageAsync(held);
        return held.Count > 0 ? OutageCheckPeriod : Loop.UntilWoken;
    }

    private async Task<DockerContainer?> InspectAsync(string id)
    {
        var tracked = Track(id);
        await tracked.InspectAsync();
        Volatile.Write(ref _inspectedAt, time.GetTimestamp());
        agent.Exits.Set(id, tracked.Exit(KnowsSignals));
        if (tracked.Container is { } container)
        {
            Apply(id);
            return container;
        }
        // The CNI plugin also serves other runtimes than podman.
        foreach (var endpoint in endpoints.All.Where(one => endpoints.ContainerOf(one) == id && ApiOutagePolicy.AwaitsInspection(one)))
            await ReleaseAsync(endpoint);
        return null;
    }

    private void Apply(string id) => Begin(id, async () =>
    {
        var tracked = Track(id);
        await tracked.ApplyAsync();
        Report(id, tracked);
    });

    private async Task ReleaseDuringOutageAsync(List<Endpoint> held)
    {
        _waitingSince = held.Where(ApiOutagePolicy.AwaitsInspection)
            .ToDictionary(endpoint => endpoint.Id, endpoint => _waitingSince.GetValueOrDefault(endpoint.Id, time.GetTimestamp()));
        var expired = connection.DisconnectedFor >= ApiOutagePolicy.ReportLifetime
            && time.GetElapsedTime(Volatile.Read(ref _inspectedAt)) >= ApiOutagePolicy.ReportLifetime;
        if (expired && held.Count > _waitingSince.Count)
            Forget((_, _) => true);
        TimeSpan? sinceFailure = connection.FailedAt is not 0 and var at ? time.GetElapsedTime(at) : null;
        foreach (var endpoint in held.Where(endpoint => _waitingSince.TryGetValue(endpoint.Id, out var since)
            ? ApiOutagePolicy.StopsWaiting(connection.Api.Exists, time.GetElapsedTime(since), sinceFailure)
            : expired))
        {
            await LogFailureAsync(endpoint.Name, async () =>
            {
                await ReleaseAsync(endpoint);
                Log.Released(logger, name, endpoint.Id, endpoint.Name);
            });
        }
    }

    private Task ReleaseAsync(Endpoint endpoint) =>
        endpoints.UpdateAsync(endpoint, new EndpointUpdateRequest { Labels = RuntimeStates.With(endpoint.Labels, RuntimeState.Running) });

    private TrackedContainer Track(string id)
    {
        lock (_gate)
        {
            var container = _containers.GetValueOrDefault(id).Container
                ?? new TrackedContainer(endpoints, () => agent.Cluster.Current,
                    () => (Inspect ?? connection.Api.ContainerAsync)(id, stop), time);
            _containers[id] = (container, time.GetTimestamp());
            return container;
        }
    }

    private void Forget(Func<string, long, bool> which)
    {
        lock (_gate)
        {
            foreach (var id in _containers.Where(entry => which(entry.Key, entry.Value.UsedAt)).Select(entry => entry.Key).ToList())
                _containers.Remove(id);
            foreach (var id in _problems.Keys.Where(id => !_containers.ContainsKey(id)))
                _problems.TryRemove(id, out _);
        }
    }

    private void Report(string id, TrackedContainer tracked)
    {
        if (tracked is not { Problem: { } problem, Container: { } container })
        {
            _problems.TryRemove(id, out _);
            return;
        }
        var text = $"container {container.Name.TrimStart('/')}: {problem}";
        lock (_gate)
        {
            if (_problems.GetValueOrDefault(id) == text)
                return;
            _problems[id] = text;
        }
        Log.Problem(logger, name, text);
        agent.Events.Append(name, "problem", container.Name.TrimStart('/'), problem);
    }

    private void Begin(string id, Func<Task> work) => Supervisor.Begin(name, id, () => LogFailureAsync(id, work));

    /// <summary>The next sync repeats what fails here.</summary>
    private async Task LogFailureAsync(string container, Func<Task> work)
    {
        try
        {
            await work();
        }
        catch (Exception e) when (e is RegistryException { Status: StatusCodes.Status404NotFound } || stop.IsCancellationRequested)
        {
            // The container has ended and its endpoint is gone, or the daemon is stopping.
        }
        catch (Exception e) when (e is DockerException or RegistryException or OperationCanceledException)
        {
            Log.NotUpdated(logger, name, container, e.Reason());
        }
    }

    private static partial class Log
    {
        [LoggerMessage(13, LogLevel.Warning, "{Runtime}: container {Container}: could not update its endpoints, will retry: {Reason}")]
        public static partial void NotUpdated(ILogger logger, string runtime, string container, string reason);

        [LoggerMessage(16, LogLevel.Warning, "{Runtime}: could not apply a container's network settings: {Problem}")]
        public static partial void Problem(ILogger logger, string runtime, string problem);

        [LoggerMessage(17, LogLevel.Warning,
            "{Runtime}: endpoint {Id} ({Name}): the runtime's API is unavailable, so the container is assumed to be ready for traffic")]
        public static partial void Released(ILogger logger, string runtime, string id, string name);
    }
}
