using OverlayNet.Contracts;

namespace OverlayNet.Tools.Diagnosis.Readings;

/// <summary>What a node's own view changes in the registry's choice of backends, by its daemon's status. Pure.</summary>
/// <param name="status">Null: the daemon does not answer.</param>
internal sealed class NodeReachability(StatusReport? status, RegistrySnapshot snapshot)
{
    private readonly ILookup<(string?, bool), PathState> _broken =
        (status?.BrokenPaths ?? []).ToLookup(path => ((string?)path.Node, path.Encrypted), path => path.State);
    private readonly HashSet<string> _overridden = [.. status?.OverriddenBackends ?? []];

    public static string Describe(PathState state) => state == PathState.Down ? "is down" : "passes only small packets";

    /// <summary>The daemon finds the backend in another state than the registry has, and its balancers show the result.</summary>
    public bool IsOverridden(Backend backend) => _overridden.Contains(backend.Id);

    /// <summary>The overlay path to a container's node. Other backends have none that could break.</summary>
    public PathState PathTo(Backend backend) => _broken.Count == 0 || backend.Origin != BackendOrigin.Container ? PathState.Up
        : _broken[(snapshot.Nodes.FirstOrDefault(node => node.Id == backend.Endpoint.NodeId)?.Name,
            snapshot.Networks.Any(network => network.Id == backend.Endpoint.NetworkId && network.Encrypted))].FirstOrDefault();

    /// <summary>The eligible backends that get no new connections from this node, because others have a better path.</summary>
    public IReadOnlyList<Backend> Avoided(IEnumerable<Backend> eligible)
    {
        var paths = eligible.ToLookup(PathTo);
        return [.. paths.OrderBy(same => same.Key).Skip(1).SelectMany(same => same)];
    }
}
