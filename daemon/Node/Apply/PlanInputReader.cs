using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Apply;

/// <summary>Gathers the planners' input. Nothing else that changes is read between here and the plans.</summary>
public sealed class PlanInputReader(Func<NodeFacts> readFacts, TimeProvider time)
{
    private IPv4View? _ipv4View;

    public PlanInput Read(LocalRegistry registry, IReadOnlySet<string> suppressed)
    {
        var node = readFacts();
        var snapshot = node.KernelHasIPv6 ? registry.Merged : (_ipv4View ??= new IPv4View(node.NodeId)).Of(registry.Merged);
        // The tunnels of other nodes lead to the address that the registry has, which may change while the daemon runs.
        if (snapshot.Nodes.TryGetValue(node.NodeId, out var self))
            node = node with { UnderlayAddress = self.Address };
        return new PlanInput(snapshot, node, time.GetUtcNow())
        {
            Suppressed = suppressed,
            Uncommitted = UncommittedNetworks.Of(registry.Changes.Created),
            Reused = ReusedAddresses.Of(registry.Changes.Created, registry.Changes.Predecessors),
            NamespaceKeys = ReadNamespaceKeys(snapshot, node.NodeId),
        };
    }

    /// <summary>Each is a system call, so read only for redirected DNS queries and for containers on several networks.</summary>
    private static Dictionary<string, string> ReadNamespaceKeys(Snapshot snapshot, string nodeId)
    {
        var containers = snapshot.ContainersOn(nodeId).ToList();
        var hasSeveralNetworks = containers.Exists(endpoint => endpoint.NetworkId != containers[0].NetworkId);
        return containers.Where(endpoint => hasSeveralNetworks || RedirectedContainer.IsCandidate(endpoint))
            .Select(endpoint => endpoint.Netns).Distinct().ToDictionary(path => path, NamespaceKey.Of);
    }
}
