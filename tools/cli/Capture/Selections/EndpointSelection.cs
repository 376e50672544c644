using OverlayNet.Contracts;
using OverlayNet.Tools.Capture.Cluster;
using OverlayNet.Tools.Capture.Files;

namespace OverlayNet.Tools.Capture.Selections;

/// <summary>Everything at a local container's bridge port. For any other endpoint, the frames with its addresses in the tunnel.</summary>
internal sealed class EndpointSelection(Endpoint first, NetworkSelection network, string nodeId) : Selection
{
    private readonly PerView<Endpoint> _endpoint = new(view => view.Snapshot.Endpoints.FirstOrDefault(one => one.Id == first.Id)
        ?? view.Snapshot.Endpoints.FirstOrDefault(one => one.Name == first.Name && one.NetworkId == network.In(view)?.Id));

    // While the endpoint is gone, the tunnel is watched too: it may return on another node.
    public override CaptureScope ScopeIn(ClusterView view) =>
        _endpoint[view] is { Kind: EndpointKind.Container } here && here.NodeId == nodeId
        ? new CaptureScope { Network = network.ScopeIn(view).Network, OnlyLink = ObjectNames.HostVeth(here) }
        : network.ScopeIn(view) with { OnlyLink = ObjectNames.Tunnel, Missing = _endpoint[view] is null ? $"endpoint {first.Name}" : null };

    public override bool Contains(in CapturedPacket captured, ClusterView view)
    {
        if (_endpoint[view] is not { } endpoint || network.FrameOf(captured, view) is not { } frame)
            return false;
        if (captured.Interface.NetworkLink is { } link and not ObjectNames.Tunnel)
            return link == ObjectNames.HostVeth(endpoint);
        // With IPVS, its packets have the service VIP's address.
        var mac = ClusterView.MacOf(endpoint);
        return frame.Ethernet?.Source == mac || frame.Ethernet?.Destination == mac
            || Mentions(frame, address => address.Equals(endpoint.Address4) || address.Equals(endpoint.Address6));
    }
}
