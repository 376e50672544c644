using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Dns;
using OverlayNet.Vip.Balancers;

namespace OverlayNet.Daemon.Managers;

/// <summary>All that a manager needs of the node that it runs on.</summary>
internal interface IManagersNode
{
    /// <summary>The node's copy of the registry, with its uncommitted changes.</summary>
    Snapshot Current { get; }

    /// <summary>The same without them.</summary>
    Snapshot Committed { get; }

    bool IsWitness { get; }

    /// <summary>The node's current routes to peer clusters.</summary>
    IPeerRoutes PeerRoutes { get; }

    /// <summary>A service's backends as this node finds them.</summary>
    ServiceBackends Observe(ServiceBackends backends);

    /// <summary>Connections from this node to a service's backends.</summary>
    IReadOnlyList<RealServerStatistics> ReadFlows(string serviceId);

    /// <summary>Resolves a name as the node's DNS server does for the host.</summary>
    Task<DnsExplanation> ResolveAsync(string name, string type);

    /// <summary>Asks the other managers for a place in their store.</summary>
    /// <param name="http">Has only connections with the manager's certificate.</param>
    /// <param name="generation">Gives a generation that is new enough although this node's copy may have a later one.</param>
    Task<StoreJoinResponse> JoinStoreAsync(StoreJoinRequest request, HttpClient http, Func<long?> generation, CancellationToken cancel);
}
