using System.Collections.Immutable;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Planners;

/// <summary>The overlay path to a node. Encrypted networks share one, and the others share another.</summary>
public readonly record struct NodePath(string NodeId, bool Encrypted);

/// <summary>A floating VIP's address that another machine answers for too.</summary>
public sealed record AddressConflict(IPAddress Address, MacAddress Mac);

/// <summary>Why a member cannot serve its floating VIPs.</summary>
public enum YieldReason
{
    LostSegment,
    NoBackends,
}

/// <summary>
/// What one node has found out by itself about what it can reach. It lists only faults, so what was never probed counts as reachable.
/// It changes only this node's own traffic.
/// </summary>
public sealed record ReachabilityTable
{
    public static ReachabilityTable Empty { get; } = new();

    public ImmutableDictionary<NodePath, PathState> BrokenPaths { get; init; } = [];

    /// <summary>Paths that are up, but lose many packets. They are reported, and still used.</summary>
    public ImmutableHashSet<NodePath> LossyPaths { get; init; } = [];

    /// <summary>Ids of the external backends that pass according to the registry, and fail this node's own check.</summary>
    public ImmutableHashSet<string> FailingExternals { get; init; } = [];

    /// <summary>By backend id, the states that the registry lacks because it cannot be updated. Null: the backend has ended.</summary>
    public ImmutableDictionary<string, EndpointState?> BackendStates { get; init; } = [];

    /// <summary>Ids of the floating VIPs that do not answer this node or, if it holds them, get no answer from its gateway.</summary>
    public ImmutableHashSet<string> UnansweredVips { get; init; } = [];

    /// <summary>By id, the floating VIPs that this node holds.</summary>
    public ImmutableDictionary<string, AddressConflict> ContestedVips { get; init; } = [];

    /// <summary>By lease set, why this node leaves floating VIPs to another member.</summary>
    public ImmutableDictionary<string, YieldReason> YieldedVips { get; init; } = [];

    /// <summary>A service's backends as this node finds them.</summary>
    public ServiceBackends Apply(Snapshot snapshot, ServiceBackends backends)
    {
        if (BrokenPaths.IsEmpty && FailingExternals.IsEmpty && BackendStates.IsEmpty)
            return backends;
        var encrypted = snapshot.Networks.GetValueOrDefault(backends.Service.NetworkId)?.Encrypted == true;
        return backends.AsObserved(backend => BackendStates.TryGetValue(backend.Id, out var state) && state is null
            ? null
            // An operator's drain may not have reached the backend's node.
            : backend.AsObserved(PathTo(backend, encrypted), backend.IsDrained ? null : state));
    }

    /// <summary>The broken paths by node name, except those to a drained node that is switched off.</summary>
    public List<BrokenPath> Describe(Snapshot snapshot) =>
    [
        .. from path in BrokenPaths
           let node = snapshot.Nodes.GetValueOrDefault(path.Key.NodeId)
           where node is not (null or { Availability: NodeAvailability.Drain, State: not NodeState.Ready })
           orderby node.Name, path.Key.Encrypted
           select new BrokenPath(node.Name, path.Key.Encrypted, path.Value),
    ];

    /// <summary>The ids of the backends that this node finds in another state than the registry has.</summary>
    public List<string> OverriddenBackends() => [.. FailingExternals.Union(BackendStates.Keys).Order(StringComparer.Ordinal)];

    /// <returns>Null: this node does not leave the set to another member.</returns>
    public string? WhyYielded(string leaseSet) => !YieldedVips.TryGetValue(leaseSet, out var reason) ? null
        : reason == YieldReason.LostSegment ? "this node has lost the clients' network, and another member has not"
        : "this node reaches no backend of the floating VIP's services, and another member does";

    public bool Equals(ReachabilityTable? other) => ReferenceEquals(this, other) || (other is not null
        && AreEqual(BrokenPaths, other.BrokenPaths) && FailingExternals.SetEquals(other.FailingExternals)
        && AreEqual(BackendStates, other.BackendStates) && UnansweredVips.SetEquals(other.UnansweredVips)
        && AreEqual(ContestedVips, other.ContestedVips) && AreEqual(YieldedVips, other.YieldedVips)
        && LossyPaths.SetEquals(other.LossyPaths));

    public override int GetHashCode() => BrokenPaths.Count;

    private static bool AreEqual<TKey, TValue>(ImmutableDictionary<TKey, TValue> one, ImmutableDictionary<TKey, TValue> other)
        where TKey : notnull => one.Count == other.Count && one.All(other.Contains);

    private PathState PathTo(Backend backend, bool encrypted) =>
        backend.Origin == BackendOrigin.Container ? BrokenPaths.GetValueOrDefault(new(backend.Endpoint.NodeId, encrypted))
        : FailingExternals.Contains(backend.Id) ? PathState.Down
        : PathState.Up;
}
