using System.Collections.Concurrent;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>
/// What is known about one container, and the only writer of that knowledge to its endpoints. Inspections and writes each run one at a
/// time, but independently of each other: a stop signal is written at once, even while the runtime blocks an inspection.
/// </summary>
internal sealed class TrackedContainer
{
    private readonly IRuntimeEndpoints _endpoints;
    private readonly Func<Snapshot> _snapshot;
    private readonly TimeProvider _time;
    private readonly ConcurrentDictionary<int, DateTimeOffset> _signals = new();
    private readonly SerialJob _inspect, _apply;
    private volatile Inspection? _inspection;

    /// <param name="inspect">Asks the runtime; null: it has no such container.</param>
    public TrackedContainer(IRuntimeEndpoints endpoints, Func<Snapshot> snapshot, Func<Task<DockerContainer?>> inspect, TimeProvider time)
    {
        (_endpoints, _snapshot, _time) = (endpoints, snapshot, time);
        _inspect = new SerialJob(() => InspectOnceAsync(inspect));
        _apply = new SerialJob(ApplyOnceAsync);
    }

    /// <summary>Null: not inspected yet, or the runtime has no such container.</summary>
    public DockerContainer? Container => _inspection?.Container;

    /// <summary>A setting of the container that could not be applied; null: none.</summary>
    public string? Problem { get; private set; }

    /// <summary>Its state can change without an event, as it opens a port or outlives a signal.</summary>
    public bool DependsOnPorts =>
        Container is { } container && (ContainerLifecycle.WaitsForPort(container) || _signals.Keys.Any(StopSignals.MayStop));

    /// <summary>Null: it runs normally, was stopped, or is on none of the cluster's networks.</summary>
    /// <param name="knowsSignals">The runtime reports signals, which tell a stopped server from a finished job.</param>
    public ContainerExit? Exit(bool knowsSignals)
    {
        if (Container is not { } container)
            return null;
        var isFinished = knowsSignals && ContainerLifecycle.HasFinished(container, _signals);
        if (!isFinished && !ContainerLifecycle.KeepsRestarting(container, _time.GetUtcNow()))
            return null;
        // It may have no endpoint now, and may never have run long enough to join its services.
        var (snapshot, labels) = (_snapshot(), container.Config?.Labels ?? []);
        var networks = snapshot.Networks.Values
            .Where(network => container.NetworkSettings?.Networks?.ContainsKey(NetworkLabels.NameInDocker(network)) == true).ToList();
        var names = ComposeLabels.IsOneOff(labels) ? null : labels.GetValueOrDefault(DriverOptions.ServiceKey);
        return networks.Count == 0 ? null : new ContainerExit(container.Name.TrimStart('/'),
            [.. networks.SelectMany(network => ContainerNames.Services(snapshot, network, names).Ids)], isFinished);
    }

    /// <summary>Call <see cref="ApplyAsync"/> afterwards. Signals from before the container's last start have no effect.</summary>
    public void RecordSignal(int signal, DateTimeOffset at) => _signals.AddOrUpdate(signal, at, (_, known) => known > at ? known : at);

    /// <exception cref="DockerException">The runtime does not answer.</exception>
    public Task InspectAsync() => _inspect.RunAsync();

    /// <summary>Updates the container's endpoints from the last inspection and the signals. Does not call the runtime.</summary>
    /// <exception cref="RegistryException">The runtime state could not be stored.</exception>
    public Task ApplyAsync() => _apply.RunAsync();

    private static (string, long) Identity(Endpoint endpoint) => (endpoint.Id, endpoint.CreatedAtUnixMs);

    private async Task InspectOnceAsync(Func<Task<DockerContainer?>> inspect)
    {
        var existing = _endpoints.All.Select(Identity).ToHashSet();
        var container = await inspect();
        // Docker's state does not show a stop in progress, so after a restart of the daemon the label may be the only record of it.
        // A pod's state follows from its members alone.
        if (container is { PodMembers: null } && _inspection is null
            && _endpoints.Of(container).Any(one => RuntimeStates.Of(one.Endpoint) == RuntimeState.Stopping))
            RecordSignal(StopSignals.Term, _time.GetUtcNow());
        _inspection = container is null ? null : new Inspection(container, existing);
    }

    private async Task ApplyOnceAsync()
    {
        if (_inspection is not var (container, existing))
            return;
        var snapshot = _snapshot();
        // An endpoint that is newer than the inspection may belong to the container's next run.
        var endpoints = _endpoints.Of(container).Where(one => snapshot.Networks.ContainsKey(one.Endpoint.NetworkId)
            && (one.WasInspected || existing.Contains(Identity(one.Endpoint)))).ToList();
        var states = endpoints.Where(one => one.WasInspected).Select(one => (RuntimeState?)RuntimeStates.Of(one.Endpoint));
        var state = ContainerLifecycle.StateOf(container, _signals, states.FirstOrDefault(), _time.GetUtcNow(),
            ContainerServer.Of(snapshot, endpoints.ConvertAll(one => one.Endpoint)));
        var plan = new ContainerPlan(snapshot, container, endpoints);
        var problems = await Task.WhenAll(endpoints.Select(one => UpdateAsync(one, plan, state)));
        Problem = problems.OfType<string>().Order(StringComparer.Ordinal).FirstOrDefault() ?? UnusedLabel(container);
    }

    private static string? UnusedLabel(DockerContainer container) => container.State?.Running == true
        && container.HostConfig?.NetworkMode?.StartsWith("container:", StringComparison.Ordinal) == true
        && DriverOptions.Keys.FirstOrDefault(key => container.Config?.Labels?.ContainsKey(key) == true) is { } label
            ? $"the label {label} has no effect, because the container uses another container's network: put it on that container"
            : null;

    private async Task<string?> UpdateAsync(ContainerEndpoint attached, ContainerPlan plan, RuntimeState state)
    {
        var (change, problem) = plan.For(attached, state);
        try
        {
            if (change is not null)
                await _endpoints.UpdateAsync(attached.Endpoint, change);
            return problem;
        }
        catch (RegistryException e) when (e.Status is StatusCodes.Status400BadRequest or StatusCodes.Status409Conflict)
        {
            // A refused name or service must not keep the runtime state from being stored.
            if (change!.Labels is not null)
                await _endpoints.UpdateAsync(attached.Endpoint,
                    new EndpointUpdateRequest { Labels = change.Labels, Weight = change.Weight });
            return e.Message;
        }
    }

    /// <param name="Existing">The endpoints that existed before the runtime was asked.</param>
    private sealed record Inspection(DockerContainer Container, HashSet<(string, long)> Existing);
}
