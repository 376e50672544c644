using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Dns;
using OverlayNet.Vip.Balancers;

namespace OverlayNet.Daemon.Managers;

/// <summary>What the <see cref="ManagerDuties"/> need of the data plane of the node that they run on.</summary>
internal interface IDataNode
{
    bool IsWitness { get; }

    /// <summary>The node's current routes to peer clusters.</summary>
    IPeerRoutes PeerRoutes { get; }

    /// <summary>A service's backends as this node finds them.</summary>
    ServiceBackends Observe(ServiceBackends backends);

    /// <summary>Connections from this node to a service's backends.</summary>
    IReadOnlyList<RealServerStatistics> ReadFlows(string serviceId);

    /// <summary>Resolves a name as the node's DNS server does for the host.</summary>
    Task<DnsExplanation> ResolveAsync(string name, string type);
}
