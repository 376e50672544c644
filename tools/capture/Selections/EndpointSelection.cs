using OverlayNet.Contracts;
using OverlayNet.Tools.Capture.Cluster;
using OverlayNet.Tools.Capture.Files;

namespace OverlayNet.Tools.Capture.Selections;

/// <summary>Everything at a local container's bridge port. For any other endpoint, the frames with its addresses in the tunnel.</summary>
internal sealed class EndpointSelection(Endpoint first, NetworkSelection network, string nodeId) : Selection
{
    private readonly PerView<Endpoint> _endpoint = new(view => view.Snapshot.Endpoints.FirstOrDefault(one => one.Id == first.Id)
        ?? view.Snapshot.Endpoints.FirstOrDefault(one => one.Name == first.Name && one.NetworkId == network.In(view)?.Id));

    // Once it has been gone or elsewhere, the tunnel stays watched, so that no move comes too fast for the capture.
    private bool _hasBeenAway;

    public override CaptureScope ScopeIn(ClusterView view)
    {
        var port = LocalPort(_endpoint[view]);
        _hasBeenAway |= port is null;
        return network.ScopeIn(view) with
        {
            HasVxlan = _hasBeenAway,
            AwaitsName = _endpoint[view] is null,
            OnlyLinks = [.. new[] { port, _hasBeenAway ? ObjectNames.Tunnel : null }.OfType<string>()],
            Missing = _endpoint[view] is null ? $"endpoint {first.Name}" : null,
        };
    }

    public override bool Contains(in CapturedPacket captured, ClusterView view)
    {
        if (_endpoint[view] is not { } endpoint || network.FrameOf(captured, view) is not { } frame)
            return false;
        if (LocalPort(endpoint) is { } port)
            return captured.Interface.NetworkLink == port;
        // With IPVS, its packets have the service VIP's address.
        var mac = ClusterView.MacOf(endpoint);
        return frame.Ethernet?.Source == mac || frame.Ethernet?.Destination == mac
            || Mentions(frame, address => address.Equals(endpoint.Address4) || address.Equals(endpoint.Address6));
    }

    private string? LocalPort(Endpoint? endpoint) =>
        endpoint is { Kind: EndpointKind.Container } && endpoint.NodeId == nodeId ? ObjectNames.HostVeth(endpoint) : null;
}
