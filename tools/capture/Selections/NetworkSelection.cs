using OverlayNet.Contracts;
using OverlayNet.Tools.Capture.Cluster;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;

namespace OverlayNet.Tools.Capture.Selections;

/// <summary>Everything in a network's namespace, and the VXLAN packets with its VNI.</summary>
internal sealed class NetworkSelection(Network first) : Selection
{
    private readonly PerView<Network> _network =
        new(view => view.Network(first.Id) ?? view.Snapshot.Networks.FirstOrDefault(network => network.Name == first.Name));

    public Network? In(ClusterView view) => _network[view];

    // A removed network's namespace is still watched, because a successor with its name gets the same one.
    public override CaptureScope ScopeIn(ClusterView view) =>
        new() { Network = In(view) ?? first, HasVxlan = true, Missing = In(view) is null ? $"network {first.Name}" : null };

    public override bool Contains(in CapturedPacket captured, ClusterView view) =>
        captured.Interface.NetworkLink is not null || TunnelOf(captured, view) is not null;

    /// <summary>The network's own frame in a packet; null if it has none, or if too little of it is there.</summary>
    public DecodedPacket? FrameOf(in CapturedPacket captured, ClusterView view) =>
        captured.Interface.NetworkLink is not null ? captured.Packet : TunnelOf(captured, view)?.Inner;

    /// <summary>The packet if it is this network's VXLAN, or the one that it quotes if it is an ICMP error about such a packet.</summary>
    private DecodedPacket? TunnelOf(in CapturedPacket captured, ClusterView view) =>
        (captured.Packet.Quoted ?? captured.Packet) is { Vxlan: { } vxlan } packet && vxlan.Vni == In(view)?.Vni ? packet : null;
}
