using System.Collections.Concurrent;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Agent;

/// <summary>
/// The steps in the life of this node's container endpoints, for every runtime: create, connect, mark as ready, remove. A write returns
/// once this node's snapshot has it, so that the runtime's next call finds it. Only a container that is new to the node
/// needs a manager (see <see cref="EndpointWriter"/>). Refusals are a <see cref="RegistryException"/>.
/// </summary>
internal sealed partial class LocalEndpoints(
    string nodeId, EndpointWriter writer, SnapshotFollower follower, Reconciler reconciler, RemoteReadiness remotes,
    ILogger<LocalEndpoints> logger)
{
    private static readonly TimeSpan BuildTimeout = TimeSpan.FromSeconds(15);
    private readonly ConcurrentDictionary<string, byte> _markingReady = new();

    // Ids of the endpoints for which an attach request is in progress.
    private readonly ConcurrentDictionary<string, bool> _attaching = new();

    // Ids of the endpoints that the previous run of the daemon left in the state 'starting'.
    private ConcurrentDictionary<string, bool>? _interrupted;

    /// <summary>Without those whose removal is queued.</summary>
    public IEnumerable<Endpoint> All => follower.Current is var snapshot && snapshot.Nodes.TryGetValue(nodeId, out var node)
        ? snapshot.EndpointsOf(node).Where(endpoint => endpoint.Kind == EndpointKind.Container)
        : [];

    /// <summary>Runs an attach request, which alone decides when its endpoint is ready.</summary>
    public async Task<T> AttachingAsync<T>(string id, Func<Task<T>> attach)
    {
        _attaching[id] = true;
        try
        {
            return await attach();
        }
        finally
        {
            _attaching.TryRemove(id, out _);
        }
    }

    /// <summary>Allocates the addresses. The endpoint is in the state 'starting'.</summary>
    /// <param name="required">Aliases that the user gave explicitly.</param>
    public Task<(Endpoint Endpoint, long Revision)> CreateAsync(EndpointCreateRequest request, IEnumerable<string> required,
        CancellationToken cancellation) =>
        WriteAsync(request.Aliases, required, aliases => writer.CreateAsync(request with { Aliases = aliases }, cancellation));

    public Task<(Endpoint Endpoint, long Revision)> UpdateAsync(Endpoint endpoint, EndpointUpdateRequest request) =>
        WriteAsync(request.Aliases, [], aliases => writer.UpdateAsync(endpoint.Id, request with { Aliases = aliases }));

    /// <summary>Waits until the endpoint is in this node's kernel and the network's other nodes can send to it.</summary>
    public async Task ConnectAsync(Endpoint endpoint, long revision)
    {
        var outcome = await AppliedAsync(endpoint, revision);
        if (outcome.Gone.Contains(endpoint.Id))
            throw Refuse.Invalid("netns-gone", "netns", endpoint.Netns, "the namespace was deleted while it was being attached",
                "create the namespace and attach it again");
        if (outcome.Errors.TryGetValue(endpoint.Id, out var error) || outcome.Errors.TryGetValue(endpoint.NetworkId, out error))
            throw Failure(StatusCodes.Status500InternalServerError, "kernel", endpoint, error);
        await remotes.WaitAsync(endpoint, revision);
    }

    /// <summary>Waits until this node's kernel and DNS reflect a revision.</summary>
    public async Task<ApplyOutcome> AppliedAsync(Endpoint endpoint, long revision)
    {
        try
        {
            return await reconciler.ApplyThroughAsync(revision).WaitAsync(BuildTimeout);
        }
        catch (TimeoutException)
        {
            throw Failure(StatusCodes.Status504GatewayTimeout, "build-timeout", endpoint,
                $"this node did not apply the change to endpoint {endpoint.Name} within {BuildTimeout.TotalSeconds:0} s");
        }
    }

    /// <summary>Removes an endpoint. Without a manager, the endpoint is disconnected on this node and its removal is queued.</summary>
    public async Task RemoveAsync(Endpoint endpoint)
    {
        var revision = await writer.RemoveAsync(endpoint);
        await AppliedAsync(endpoint, revision);
        Log.Removed(logger, endpoint.Id, endpoint.Name, revision);
    }

    /// <summary>
    /// Marks endpoints as ready for which no attach request is waiting: those whose interface the runtime configures itself, those
    /// that a restart of the daemon interrupted, and those whose health check was removed before they passed it. Called after each apply.
    /// </summary>
    public void OnApplied(ApplyOutcome outcome)
    {
        _interrupted ??= new(All.Where(one => one.State == EndpointState.Starting).Select(one => KeyValuePair.Create(one.Id, true)));
        foreach (var (id, @interface) in outcome.Ready)
        {
            if (follower.Current.Endpoints.GetValueOrDefault(id) is { State: EndpointState.Starting, Netns.Length: > 0 } endpoint
                && (RuntimeLabels.IsConfiguredByRuntime(endpoint) || _interrupted.ContainsKey(id)) && _markingReady.TryAdd(id, 0))
                Supervisor.Begin("endpoints", endpoint.Name, () =>
                    MarkReadyAsync(endpoint, new() { State = EndpointState.Healthy, Interface = @interface }));
        }
        foreach (var endpoint in All.Where(one => one is { ServiceId: not null, Netns.Length: > 0 } && !_attaching.ContainsKey(one.Id)))
        {
            if (Admission(endpoint, outcome) is { } request && _markingReady.TryAdd(endpoint.Id, 0))
                Supervisor.Begin("endpoints", endpoint.Name, () => MarkReadyAsync(endpoint, request));
        }
    }

    /// <returns>The update for a backend that waits for a check that its service no longer has; null: there is none.</returns>
    private EndpointUpdateRequest? Admission(Endpoint endpoint, ApplyOutcome outcome)
    {
        var isUnfinished = endpoint.State == EndpointState.Starting && (_interrupted!.ContainsKey(endpoint.Id)
            || outcome.Errors.ContainsKey(endpoint.Id) || RuntimeLabels.IsConfiguredByRuntime(endpoint));
        var waiting = isUnfinished ? null : Backend.AllOf(endpoint, null)
            .FirstOrDefault(one => one.StoredState == EndpointState.Starting && HealthTargets.CheckOf(follower.Current, one) is null);
        return waiting is null ? null
            : waiting.ServiceId == endpoint.ServiceId ? new() { State = EndpointState.Healthy }
            : new() { Further = new() { Service = waiting.ServiceId!, State = EndpointState.Healthy } };
    }

    private async Task MarkReadyAsync(Endpoint endpoint, EndpointUpdateRequest request)
    {
        try
        {
            await writer.UpdateAsync(endpoint.Id, request);
            _interrupted!.TryRemove(endpoint.Id, out _);
            Log.Ready(logger, endpoint.Id, endpoint.Name, request.Interface ?? endpoint.Interface);
        }
        catch (Exception e) when (e is RegistryException or IOException)
        {
            Log.NotReady(logger, endpoint.Id, endpoint.Name, e.Reason());
        }
        finally
        {
            _markingReady.TryRemove(endpoint.Id, out _);
        }
    }

    /// <summary>Older managers refuse aliases with underscores or dots; the container then gets only their other spelling.</summary>
    private static async Task<(Endpoint Endpoint, long Revision)> WriteAsync(List<string>? aliases, IEnumerable<string> required,
        Func<List<string>?, Task<(Endpoint Endpoint, long Revision)>> write)
    {
        var plain = aliases?.FindAll(alias => required.Contains(alias) || !alias.AsSpan().ContainsAny('_', '.'));
        try
        {
            return await write(aliases);
        }
        catch (RegistryException e) when (e.Error.Code == "invalid-name" && plain?.Count < aliases?.Count)
        {
            return await WriteAsync(plain, required, write);
        }
    }

    private static RegistryException Failure(int status, string code, Endpoint endpoint, string message) => new(status, new()
    {
        Code = code,
        Field = "netns",
        Value = endpoint.Netns,
        Message = message,
        Remedy = "run 'overlaynet doctor' to find the cause",
    });

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Information, "endpoint {Id} ({Name}): ready on interface {Interface}")]
        public static partial void Ready(ILogger logger, string id, string name, string @interface);

        [LoggerMessage(2, LogLevel.Warning, "endpoint {Id} ({Name}): could not be marked as ready, will retry: {Reason}")]
        public static partial void NotReady(ILogger logger, string id, string name, string reason);

        [LoggerMessage(3, LogLevel.Information, "endpoint {Id} ({Name}): detached, revision {Revision}")]
        public static partial void Removed(ILogger logger, string id, string name, long revision);
    }
}
