using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Planners;

/// <summary>
/// The registry as the planners of a node without IPv6 see it: dual-stack networks have only IPv4, IPv6-only networks do not exist, and the
/// node takes no part in peerings. Consecutive views share what is unchanged, so that planning stays incremental.
/// </summary>
internal sealed class IPv4View(string nodeId)
{
    private readonly Lock _lock = new();
    private Snapshot _source = Snapshot.Empty, _view = Snapshot.Empty;

    public Snapshot Of(Snapshot snapshot)
    {
        lock (_lock)
        {
            if (snapshot == _source)
                return _view;
            _view = snapshot.EndpointChangesSince(_source) is { } changes
                ? _view.Edited(snapshot.Revision, view => Follow(view, changes))
                : snapshot.Edited(snapshot.Revision, view => RemoveIPv6(view, snapshot));
            _source = snapshot;
            return _view;
        }
    }

    private static void Follow(Snapshot.Builder view, IEnumerable<EndpointChange> changes)
    {
        foreach (var (before, after) in changes)
        {
            if (after?.Address4 is not null)
                view.Put(Kinds.Endpoint, after.WithoutIPv6());
            else if (before is not null)
                view.Delete(Kinds.Endpoint, before.Id);
        }
    }

    private void RemoveIPv6(Snapshot.Builder view, Snapshot snapshot)
    {
        foreach (var network in snapshot.Networks.Values.Where(network => network.Subnet6 is not null))
        {
            Follow(view, snapshot.EndpointsOf(network).Select(endpoint => new EndpointChange(endpoint, endpoint)));
            foreach (var service in snapshot.ServicesOf(network))
            {
                if (network.Subnet4 is null)
                    view.Delete(Kinds.Service, service.Id);
                else
                    view.Put(Kinds.Service, service.WithoutIPv6());
            }
            if (network.Subnet4 is null)
                view.Delete(Kinds.Network, network.Id);
            else
                view.Put(Kinds.Network, network.WithoutIPv6());
        }
        // After the first boot without IPv6, the registry knows neither of these until a manager has heard from the node.
        if (snapshot.Nodes.TryGetValue(nodeId, out var self) && !self.LacksIPv6())
            view.Put(Kinds.Node, self with { Features = [.. self.Features, IPv4Only.Feature, Vteps.Feature] });
        foreach (var peer in PeerRoutes.PeersOf(snapshot, nodeId))
            view.Put(Kinds.Peer, peer with { NodeNumbers = peer.NodeNumbers.Where(number => number.Key != nodeId).ToDictionary() });
    }
}
