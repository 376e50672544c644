using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Health;

/// <summary>Endpoints that a registry of another incarnation lacks, and that this node goes on using: their owner puts them back, everybody
/// else looks whether they live.</summary>
internal sealed partial class HealthAgent
{
    private static readonly TimeSpan HeldEvery = TimeSpan.FromSeconds(1), MaxUnchecked = TimeSpan.FromSeconds(15);

    private readonly HashSet<string> _reasserted = [];

    private async Task MindHeldAsync(CancellationToken cancellation)
    {
        var heldSince = _time.GetTimestamp();
        while (!cancellation.IsCancellationRequested)
        {
            await Task.Delay(HeldEvery, _time, cancellation);
            if (_follower.Held.Count == 0)
                heldSince = _time.GetTimestamp();
            // The next restore may lose the same ones again.
            _reasserted.IntersectWith(_follower.Held.Keys);
            foreach (var endpoint in _follower.Held.Values)
            {
                if (endpoint.Kind == EndpointKind.Node)
                {
                    if (!_follower.Held.Values.Any(other => other.Kind == EndpointKind.Container
                        && (other.NodeId, other.NetworkId) == (endpoint.NodeId, endpoint.NetworkId)))
                        _follower.Retire(endpoint.Id);
                }
                else if (endpoint.NodeId == _nodeId)
                {
                    if (!_reasserted.Contains(endpoint.Id))
                        await ReassertAsync(endpoint, cancellation);
                }
                else if (_prober.Standing(endpoint.Id) is { Passing: false } standing)
                {
                    Retire(endpoint, $"the health check failed: {standing.Reason}");
                }
                else if (_prober.Standing(endpoint.Id) is null && _time.GetElapsedTime(heldSince) > MaxUnchecked
                    && _follower.Committed.Nodes.GetValueOrDefault(endpoint.NodeId)?.State == NodeState.Ready)
                {
                    Retire(endpoint, "its node is running and has not registered it again");
                }
            }
        }
    }

    /// <summary>The owner knows best: what runs here is registered again, with its id and addresses.</summary>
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
            await _registry.CreateEndpointAsync(
                new EndpointCreateRequest
                {
                    Id = endpoint.Id,
                    Name = endpoint.Name,
                    NodeId = _nodeId,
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
            var (_, revision) = await _registry.UpdateEndpointAsync(endpoint.Id, new EndpointUpdateRequest { State = endpoint.State },
                cancellation);
            _reasserted.Add(endpoint.Id);
            Log.Reasserted(_logger, endpoint.Id, endpoint.Name, revision);
            _events("endpoint", "reassert", endpoint.Name,
                "registered again: the endpoint runs on this node but was missing from the restored cluster state", revision);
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
        _follower.Retire(endpoint.Id);
        Log.Retired(_logger, endpoint.Id, endpoint.Name, why);
        _events("endpoint", "retire", endpoint.Name,
            $"removed an endpoint that is missing from the restored cluster state: {why}", _follower.Current.Revision);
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
