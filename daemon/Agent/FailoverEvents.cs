using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;

namespace OverlayNet.Daemon.Agent;

/// <summary>Records when this node's clients of a service fail over to a peer cluster, and when they return.</summary>
internal sealed class FailoverEvents(string nodeId, EventLogger events)
{
    private (object? Source, List<Service> WithFailover) _services = (null, []);

    // The peer that gets the new connections, by service id.
    private Dictionary<string, string> _active = [];

    public void Update(Snapshot snapshot, IPeerRoutes routes)
    {
        if (snapshot.Peers.IsEmpty && _active.Count == 0)
            return;
        if (!ReferenceEquals(_services.Source, snapshot.Services))
            _services = (snapshot.Services, [.. snapshot.Services.Values.Where(service => PeeringRules.FailoverOf(service) is not null)]);
        var active = (
            from service in _services.WithFailover
            where LocalNetworks.Builds(snapshot, nodeId, snapshot.Networks[service.NetworkId])
            let remote = snapshot.BackendsOf(service, routes).ActiveRemote
            where remote is not null
            select (service.Id, remote.Peer)).ToDictionary();
        foreach (var (id, peer) in active.Except(_active))
            events(Kinds.Service, "failover", snapshot.Services[id].Name, $"new connections go to peer cluster {peer}", snapshot.Revision);
        foreach (var (id, peer) in _active.Where(entry => !active.ContainsKey(entry.Key) && snapshot.Services.ContainsKey(entry.Key)))
            events(Kinds.Service, "failback", snapshot.Services[id].Name, $"new connections no longer go to peer cluster {peer}",
                snapshot.Revision);
        _active = active;
    }
}
