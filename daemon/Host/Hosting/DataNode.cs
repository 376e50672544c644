using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Dns;
using OverlayNet.Vip.Balancers;

namespace OverlayNet.Daemon.Hosting;

/// <summary>Connects the manager's duties to the node's data plane, which they do not reference.</summary>
internal sealed class DataNode(NodeAgent agent) : IDataNode
{
    public bool IsWitness => agent.Local.IsWitness;

    public IPeerRoutes PeerRoutes => agent.PeerProber.Routes;

    public ServiceBackends Observe(ServiceBackends backends) => agent.Reachability.Table.Apply(agent.Follower.Current, backends);

    public IReadOnlyList<RealServerStatistics> ReadFlows(string serviceId) => agent.Plane.ReadFlows(serviceId);

    public Task<DnsExplanation> ResolveAsync(string name, string type) =>
        agent.Dns.ExplainAsync(name, type, IPAddress.Loopback, networkId: null, forward: true);
}
