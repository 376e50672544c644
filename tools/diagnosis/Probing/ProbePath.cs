using OverlayNet.Contracts;

namespace OverlayNet.Tools.Diagnosis.Probing;

/// <summary>The namespaces that a probe passes on one node, in their order.</summary>
internal sealed record ProbeEnd(string NodeId, params IReadOnlyList<ProbePlace> Places);

/// <summary>The nodes and namespaces on a probe's path.</summary>
/// <param name="Receiver">Null: the probe stays on the sender's node, or leaves the cluster.</param>
internal sealed record ProbePath(ProbeEnd Sender, ProbeEnd? Receiver = null, bool IsTunnelled = false)
{
    /// <summary>Other nodes that a probe from this node may pass, in their order.</summary>
    public IReadOnlyList<ProbeEnd> Further { get; init; } = [];

    /// <param name="from">A container, or a node's own endpoint in a network.</param>
    /// <param name="to">Null or external: the probe goes to the network's gateway, or through it.</param>
    public static ProbePath InNetwork(Endpoint from, Endpoint? to = null)
    {
        ProbePlace[] Inside(Endpoint? endpoint) => endpoint is { Kind: EndpointKind.Container } ? [new(EndpointId: endpoint.Id)] : [];
        var network = new ProbePlace(from.NetworkId);
        if (to?.NodeId == from.NodeId)
            return new ProbePath(new ProbeEnd(from.NodeId, [.. Inside(from), network, .. Inside(to)]));
        var sender = new ProbeEnd(from.NodeId, [.. Inside(from), network, ProbePlace.Host]);
        return to is { Kind: EndpointKind.Container or EndpointKind.Node }
            ? new ProbePath(sender, new ProbeEnd(to.NodeId, [ProbePlace.Host, network, .. Inside(to)]), IsTunnelled: true)
            : new ProbePath(sender);
    }

    /// <param name="to">Null: a host outside the cluster.</param>
    /// <param name="networkId">The network that the receiver forwards the probe into.</param>
    public static ProbePath BetweenHosts(string from, string? to, string? networkId = null)
    {
        ProbePlace[] receiving = networkId is null ? [ProbePlace.Host] : [ProbePlace.Host, new(networkId)];
        return from == to ? new(new ProbeEnd(from, receiving)) : new(new(from, ProbePlace.Host), to is null ? null : new(to, receiving));
    }
}
