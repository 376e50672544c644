using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// What a node is to the others when it hands them connections from outside: addresses and a MAC that are the same in all networks and
/// follow from its id, so that it needs no address of a subnet and no row of the registry.
/// </summary>
public sealed record IngressNode(IPAddress Address4, IPAddress Address6, MacAddress Mac);

/// <summary>The nodes that take part in publishing ports on every node. Pure.</summary>
public static class IngressNodes
{
    /// <summary>
    /// The word for it in <see cref="Node.Features"/>. Daemons of earlier releases do not say it: they would not know the way back, so
    /// nothing is handed to them in this way, nor by them.
    /// </summary>
    public const string Feature = "ingress";

    public static bool IsOne(Snapshot snapshot, string nodeId) =>
        snapshot.Nodes.TryGetValue(nodeId, out var node) && IsOne(node);

    /// <summary>By the node's id.</summary>
    public static IReadOnlyDictionary<string, IngressNode> Of(Snapshot snapshot)
    {
        var all = new IngressAddresses(snapshot.Nodes.Keys);
        return snapshot.Nodes.Values.Where(IsOne).Select(node => node.Id).Order(StringComparer.Ordinal)
            .ToDictionary(id => id, id => new IngressNode(all.Of(id, v6: false), all.Of(id, v6: true), new MacAddress(all.MacOf(id))));
    }

    private static bool IsOne(Node node) => !node.Witness && node.Features.Contains(Feature);
}
