using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;

namespace OverlayNet.Daemon.Agent;

/// <summary>Records when this node's clients of a service fail over to a peer cluster, and when they return.</summary>
internal sealed class FailoverEvents(string nodeId, EventLogger events)
{
    private (object? Source, List<Service> WithFailover) _services = (null, []);

    // The peer that gets the new connections, by service id. Null: it has failed too, and nobody gets them.
    private Dictionary<string, string?> _active = [];

    public void Update(Snapshot snapshot, IPeerRoutes routes)
    {
        if (snapshot.Peers.IsEmpty && _active.Count == 0)
            return;
        if (!ReferenceEquals(_services.Source, snapshot.Services))
            _services = (snapshot.Services, [.. snapshot.Services.Values.Where(service => PeeringRules.FailoverOf(service) is not null)]);
        var active = (
            from service in _services.WithFailover
            where LocalNetworks.Builds(snapshot, nodeId, snapshot.Networks[service.NetworkId])
            let backends = snapshot.BackendsOf(service, routes)
            where backends.ActiveRemote is not null || (_active.ContainsKey(service.Id) && !backends.Eligible.Any())
            select (service.Id, backends.ActiveRemote?.Peer)).ToDictionary();
        foreach (var (id, peer) in active.Except(_active))
            Log(id, peer is null ? "failover-failed" : "failover",
                peer is null ? "new connections fail: no peer cluster has a backend either" : $"new connections go to peer cluster {peer}");
        foreach (var (id, peer) in _active.Where(entry => !active.ContainsKey(entry.Key) && IsServed(entry.Key)))
            Log(id, "failback",
                peer is null ? "new connections go to this cluster's backends" : $"new connections no longer go to peer cluster {peer}");
        _active = active;

        // Removing the failover setting ends a failover too, but gives the service no backend to return to.
        bool IsServed(string id) =>
            snapshot.Services.TryGetValue(id, out var service) && snapshot.BackendsOf(service, routes).Eligible.Any();

        void Log(string id, string action, string message) =>
            events(Kinds.Service, action, snapshot.Services[id].Name, message, snapshot.Revision);
    }
}
