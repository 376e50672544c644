using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Health;

/// <summary>
/// Looks after the endpoints that a restored registry lacks and that this node still uses (<see cref="SnapshotFollower.Held"/>). Their
/// own node registers them again, and the other nodes check that they still answer.
/// </summary>
/// <param name="standing">This node's check of the endpoint with an id.</param>
internal sealed partial class HeldEndpoints(string nodeId, RegistryClient registry, SnapshotFollower follower,
    Func<string, CheckStanding?> standing, EventLogger events, TimeProvider time, ILogger logger)
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1), MaxUnchecked = TimeSpan.FromSeconds(15);

    private readonly HashSet<string> _reasserted = [];
    private long _heldSince = time.GetTimestamp();

    public Loop Loop => Loop.Every("held endpoints", Interval, ReconcileAsync);

    public async Task ReconcileAsync(CancellationToken cancellation)
    {
        if (follower.Held.Count == 0)
            _heldSince = time.GetTimestamp();
        // The next restore may lose the same ones again.
        _reasserted.IntersectWith(follower.Held.Keys);
        foreach (var endpoint in follower.Held.Values)
        {
            if (endpoint.Kind == EndpointKind.Node)
            {
                if (!follower.Held.Values.Any(other => other.Kind == EndpointKind.Container
                    && (other.NodeId, other.NetworkId) == (endpoint.NodeId, endpoint.NetworkId)))
                    follower.Retire(endpoint.Id);
            }
            else if (endpoint.NodeId == nodeId)
            {
                if (!_reasserted.Contains(endpoint.Id))
                    await ReassertAsync(endpoint, cancellation);
            }
            else if (standing(endpoint.Id) is { Passing: false } failing)
            {
                Retire(endpoint, $"the health check failed: {failing.Reason}");
            }
            else if (standing(endpoint.Id) is null && time.GetElapsedTime(_heldSince) > MaxUnchecked
                && follower.Committed.Nodes.GetValueOrDefault(endpoint.NodeId)?.State == NodeState.Ready)
            {
                Retire(endpoint, "its node is running and has not registered it again");
            }
        }
    }

    /// <summary>Registers a container of this node again, with its id and addresses.</summary>
    private async Task ReassertAsync(Endpoint endpoint, CancellationToken cancellation)
    {
        try
        {
            NetworkNamespace.Open(endpoint.Netns).Dispose();
        }
        catch (KernelException)
        {
            Retire(endpoint, "its network namespace no longer exists");
            return;
        }
        try
        {
            await registry.CreateEndpointAsync(
                new EndpointCreateRequest
                {
                    Id = endpoint.Id,
                    Name = endpoint.Name,
                    NodeId = nodeId,
                    Network = endpoint.NetworkId,
                    Service = string.Join(',', endpoint.Served()),
                    Ip = endpoint.Address4?.ToString(),
                    Ip6 = endpoint.Address6?.ToString(),
                    Aliases = [.. endpoint.Aliases],
                    Weight = endpoint.Weight,
                    Netns = endpoint.Netns,
                    RestartName = endpoint.RestartName,
                    Interface = endpoint.Interface,
                    Labels = new Dictionary<string, string>(endpoint.Labels),
                }, cancellation);
            var (_, revision) = await registry.UpdateEndpointAsync(endpoint.Id, new EndpointUpdateRequest { State = endpoint.State },
                cancellation);
            _reasserted.Add(endpoint.Id);
            Log.Reasserted(logger, endpoint.Id, endpoint.Name, revision);
            events("endpoint", "reassert", endpoint.Name,
                "registered again: the endpoint runs on this node but was missing from the restored cluster state", revision);
        }
        catch (RegistryException e) when (e.Error.Code == "address-taken")
        {
            // Another node may only have reserved the address, and then gives it up. An endpoint or service that has it ends the hold.
        }
        catch (RegistryException e) when (e.Status is StatusCodes.Status409Conflict or StatusCodes.Status404NotFound
            or StatusCodes.Status400BadRequest)
        {
            Retire(endpoint, e.Message);
        }
        catch (RegistryException)
        {
            // No manager answers: held until one does.
        }
    }

    private void Retire(Endpoint endpoint, string why)
    {
        follower.Retire(endpoint.Id);
        Log.Retired(logger, endpoint.Id, endpoint.Name, why);
        events("endpoint", "retire", endpoint.Name,
            $"removed an endpoint that is missing from the restored cluster state: {why}", follower.Current.Revision);
    }

    private static partial class Log
    {
        [LoggerMessage(2, LogLevel.Warning,
            "endpoint {Id} ({Name}): missing from the restored cluster state; registered again at revision {Revision}")]
        public static partial void Reasserted(ILogger logger, string id, string name, long revision);

        [LoggerMessage(3, LogLevel.Warning, "endpoint {Id} ({Name}): missing from the restored cluster state and now removed: {Why}")]
        public static partial void Retired(ILogger logger, string id, string name, string why);
    }
}
