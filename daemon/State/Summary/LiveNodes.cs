using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>The nodes whose heartbeats arrive, and what they observe.</summary>
/// <param name="byId">Null for a node of an earlier release, or one that sends its heartbeats to such a manager.</param>
internal sealed class LiveNodes(IReadOnlyDictionary<string, NodeObservations?> byId) : IPeerRoutes
{
    private readonly IReadOnlyDictionary<string, NodeObservations?> _byId = byId;

    private ILookup<string, string> CutOff => field ??= _byId
        .SelectMany(node => (node.Value?.UnreachablePeerNodes ?? []).Union(node.Value?.FailingBackends ?? [])
            .Union(node.Value?.BrokenPaths ?? []), (node, target) => (Target: target, Node: node.Key))
        .ToLookup(pair => pair.Target, pair => pair.Node);

    private ILookup<string, (string NodeId, string Name)> Restarting => field ??= Index(observed => observed?.RestartingContainers)
        .Select(entry => (NodeId: entry.Item1, Words: entry.Item2.Split(' ', 2)))
        .ToLookup(entry => entry.Words[0], entry => (entry.NodeId, entry.Words[^1]));

    private HashSet<string> FinishedJobs => field ??= [.. _byId.Values.SelectMany(observed => observed?.FinishedJobs ?? [])];

    /// <summary>Some observation concerns services, whose health may therefore change without a change of the registry.</summary>
    public bool ConcernsServices => HasBrokenPaths || Restarting.Count > 0 || FinishedJobs.Count > 0;

    public bool HasBrokenPaths { get; } = byId.Values.Any(observed => observed?.BrokenPaths is not null);

    public IReadOnlySet<(string NodeId, string VipId)> HeldVips => field ??= Index(observed => observed?.HeldVips);

    public IReadOnlySet<(string NodeId, string VipId)> HeardVips => field ??= Index(observed => observed?.HeardVips);

    public IReadOnlySet<(string NodeId, string VipId)> SilentVips => field ??= Index(observed => observed?.SilentVips);

    public IReadOnlySet<(string NodeId, string VipId)> UnansweredVips => field ??= Index(observed => observed?.UnansweredVips);

    public IReadOnlySet<(string NodeId, string VipId)> ContestedVips => field ??= Index(observed => observed?.ContestedVips);

    public PathFaults PathFaults => field ??= new(_byId);

    public IEnumerable<(string NodeId, string Name)> RestartingIn(Service service) => Restarting[service.Id];

    public bool HasFinishedJob(Service service) => FinishedJobs.Contains(service.Id);

    public bool Has(Node node) => _byId.ContainsKey(node.Id);

    public NodeObservations? ObservedBy(Node node) => _byId.GetValueOrDefault(node.Id);

    /// <summary>The ids of the nodes that cannot reach a peer's node or an external backend, or use a path.</summary>
    public IEnumerable<string> CutOffFrom(string id) => CutOff[id];

    /// <summary>False only if every node that reports its routes has none.</summary>
    public bool Reaches(Peer peer, PeerNode node) => CutOffFrom(PeerBackends.IdOf(peer, node)).Count() is var failing
        && (failing == 0 || failing < peer.NodeNumbers.Keys.Count(id => _byId.GetValueOrDefault(id) is not null));

    public bool IsSameAs(LiveNodes other) => _byId.Count == other._byId.Count
        && _byId.All(node => other._byId.TryGetValue(node.Key, out var observed) && observed == node.Value);

    private HashSet<(string, string)> Index(Func<NodeObservations?, IReadOnlyList<string>?> idsOf) =>
        [.. _byId.SelectMany(node => idsOf(node.Value) ?? [], (node, id) => (node.Key, id))];
}
