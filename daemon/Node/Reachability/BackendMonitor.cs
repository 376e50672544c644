using System.Collections.Immutable;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Reachability;

/// <summary>
/// Puts the results of health checks into the reachability table: always this node's own checks of external backends, and while no
/// manager decides, what each container's own node finds.
/// </summary>
internal sealed class BackendMonitor(
    IClusterView cluster, ManagerContact managers, HealthAgent checks, ReachabilityStore store, HttpClient http, TimeProvider time)
{
    private const int MaxNodesAsked = 100;
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(1), PeriodWhileAsking = TimeSpan.FromSeconds(1.5);

    // Managers that have returned need some seconds to learn what has happened meanwhile.
    private static readonly TimeSpan CatchUpTime = TimeSpan.FromSeconds(20);

    // By node id. A node that stops answering keeps its last answer.
    private readonly Dictionary<string, Dictionary<string, EndpointState?>> _differences = [];
    private long? _awayAt;
    private int _turn;

    public Loop Loop => new("backend states", UpdateAsync) { FirstWait = Period, IsFixedRate = true };

    /// <summary>This node's answer to <see cref="NodeToNodeApi.Backends"/>.</summary>
    /// <exception cref="RegistryException">It does not know its backends.</exception>
    public List<OwnBackendState> OwnBackends() => cluster.Synced
        ? OwnBackends(cluster.Current)
        : throw Refuse.Unavailable("this node has no copy of the registry yet");

    private List<OwnBackendState> OwnBackends(Snapshot snapshot)
    {
        // A node whose checks nearly all time out is more likely at fault itself.
        var isTrusted = !checks.Trust().Distrusted;
        return BackendStates.OfNode(snapshot, cluster.NodeId, id => isTrusted ? Passing(id) : null);
    }

    private bool? Passing(string backendId) => checks.Standing(backendId)?.Passing;

    private async Task<TimeSpan> UpdateAsync(CancellationToken stop)
    {
        var (snapshot, isAway) = (cluster.Current, managers.IsAway);
        checks.CheckAllExternals(isAway);
        if (isAway)
            _awayAt = time.GetTimestamp();
        else if (store.Table.BackendStates.IsEmpty || time.GetElapsedTime(_awayAt ?? 0) > CatchUpTime)
            _awayAt = null;

        var states = _awayAt is null ? [] : await AskAsync(snapshot, stop);
        if (_awayAt is null)
            _differences.Clear();
        store.Update(table => table with
        {
            FailingExternals = [.. snapshot.Externals.Where(one => one.IsPassing && Passing(one.Id) == false).Select(one => one.Id)],
            // With a manager, a new difference is only a change that is on its way.
            BackendStates = states.Where(state => isAway || table.BackendStates.ContainsKey(state.Key)).ToImmutableDictionary(),
        });
        return _awayAt is null ? Period : PeriodWhileAsking;
    }

    private async Task<List<KeyValuePair<string, EndpointState?>>> AskAsync(Snapshot snapshot, CancellationToken stop)
    {
        var servers = LocalNetworks.WithIngress(snapshot, cluster.NodeId).SelectMany(snapshot.EndpointsOf)
            .Where(endpoint => endpoint.ServiceId is not null && endpoint.NodeId != cluster.NodeId).Select(endpoint => endpoint.NodeId)
            .Distinct().Order(StringComparer.Ordinal).Select(snapshot.Nodes.GetValueOrDefault).OfType<Node>().Chunk(MaxNodesAsked).ToList();
        var asked = servers.Count == 0 ? [] : servers[_turn = (_turn + 1) % servers.Count];
        foreach (var (node, answer) in await NodeQueries.AskAsync(http, asked, NodeToNodeApi.Backends, stop))
            _differences[node.Id] = BackendStates.Differences(snapshot, node.Id, answer);
        _differences[cluster.NodeId] = BackendStates.Differences(snapshot, cluster.NodeId, OwnBackends(snapshot));
        return [.. _differences.Values.SelectMany(states => states), .. BackendStates.OfExternals(snapshot, Passing)];
    }
}
