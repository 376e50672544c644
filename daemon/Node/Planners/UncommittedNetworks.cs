using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Planners;

/// <summary>
/// The networks in which a node runs containers that the registry does not have yet. Other nodes may have no route back to those
/// containers, so the node uses its own backends where it has any. Pure.
/// </summary>
public sealed record UncommittedNetworks(string NodeId, IReadOnlySet<string> NetworkIds)
{
    public static UncommittedNetworks None { get; } = new("", new HashSet<string>());

    /// <param name="created">A node's uncommitted endpoints.</param>
    public static UncommittedNetworks Of(IReadOnlyList<Endpoint> created) =>
        created.Count == 0 ? None : new(created[0].NodeId, created.Select(endpoint => endpoint.NetworkId).ToHashSet());

    public ServiceBackends Restrict(ServiceBackends backends) =>
        NetworkIds.Contains(backends.Service.NetworkId) ? backends.PreferringNode(NodeId) : backends;

    public bool Equals(UncommittedNetworks? other) => NodeId == other?.NodeId && NetworkIds.SetEquals(other.NetworkIds);

    public override int GetHashCode() => NetworkIds.Count;
}
