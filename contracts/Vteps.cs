using System.Net;

namespace OverlayNet.Contracts;

/// <summary>
/// Where a network's frames for each node go. Inside the tunnel that is an IPv6 address, unless some node's kernel has no IPv6: a VXLAN
/// device has one address family, so then all nodes use IPv4. Pure.
/// </summary>
public sealed class Vteps(string clusterId, IEnumerable<Node> nodes)
{
    /// <summary>Among <see cref="Node.Features"/>: the node can carry VXLAN over IPv4 inside the tunnel.</summary>
    public const string Feature = "tunnel-ipv4";

    /// <summary>Reserved addresses, which exist only in the tunnel's namespace.</summary>
    public static readonly IPNetwork TunnelRange4 = IPNetwork.Parse("240.0.0.0/4");

    private readonly Lazy<IngressAddresses?> _ipv4 = new(() =>
        nodes.Where(node => NodeTunnel.Of(node) is not null).ToList() is var members
        && members.Exists(node => node.LacksIPv6()) && members.TrueForAll(node => node.Features.Contains(Feature))
            ? new IngressAddresses(nodes.Select(node => node.Id))
            : null);

    public bool TunnelUsesIPv4 => _ipv4.Value is not null;

    /// <summary>In an encrypted network, a node without a key gets an address that nobody has.</summary>
    public IPAddress Of(Network network, Node node) =>
        network.Encrypted ? InTunnel(node.Id, NodeTunnel.Of(node)?.Active.Generation ?? 0) : node.Address;

    /// <param name="generation">Of the node's key. The two keys of a rotation differ in its lowest bit.</param>
    public IPAddress InTunnel(string nodeId, int generation)
    {
        if (_ipv4.Value?.Of(nodeId, v6: false).GetAddressBytes() is not { } octets)
            return TunnelAddresses.Of(clusterId, nodeId, generation);
        octets[0] |= (byte)((generation & 1) << 3);
        return new IPAddress(octets);
    }
}
