using OverlayNet.Contracts;
using OverlayNet.Tools.Capture.Cluster;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Selections;

/// <summary>The underlay's traffic with another node; for this node its VXLAN, VRRP and API; without a node all VXLAN and VRRP.</summary>
internal sealed class NodeSelection(Node? first, string nodeId) : Selection
{
    private readonly PerView<Node> _node = new(view =>
        first is null ? null : view.Node(first.Id) ?? view.Snapshot.Nodes.FirstOrDefault(node => node.Name == first.Name));

    private bool IsOtherNode => first is not null && first.Id != nodeId;

    public override CaptureScope ScopeIn(ClusterView view) => new()
    {
        HasVxlan = true,
        IsOneHost = IsOtherNode,
        HostFilter = first is null ? VrrpFilter
            : IsOtherNode ? $"host {(_node[view] ?? first).Address}"
            : $"{VrrpFilter} or tcp port {Text.Number(first.ApiPort)}",
        Missing = first is not null && _node[view] is null ? $"node {first.Name}" : null,
    };

    public override bool Contains(in CapturedPacket captured, ClusterView view)
    {
        var packet = captured.Packet;
        // A removed node may still be sending.
        if (IsOtherNode)
            return (_node[view] ?? first!) is var node
                && Mentions(packet, address => address.Equals(node.Address) || view.NodesAt[address].Contains(node));
        return (packet.Quoted ?? packet).Vxlan is not null || packet.Ip?.Protocol == Vip.Vrrp.VrrpPacket.ProtocolNumber
            || packet is { Udp: not null, Malformed: not null }
            || (first is not null && packet.Tcp is { } tcp && (tcp.SourcePort == first.ApiPort || tcp.DestinationPort == first.ApiPort));
    }
}
