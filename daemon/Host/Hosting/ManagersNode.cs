using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Dns;
using OverlayNet.Vip.Balancers;

namespace OverlayNet.Daemon.Hosting;

/// <summary>Connects the manager's code to the node's, which it does not reference.</summary>
internal sealed class ManagersNode(NodeAgent agent) : IManagersNode
{
    public Snapshot Current => agent.Follower.Current;

    public Snapshot Committed => agent.Follower.Committed;

    public bool IsWitness => agent.Local.IsWitness;

    public IPeerRoutes PeerRoutes => agent.PeerProber.Routes;

    public ServiceBackends Observe(ServiceBackends backends) => agent.Reachability.Table.Apply(agent.Follower.Current, backends);

    public IReadOnlyList<RealServerStatistics> ReadFlows(string serviceId) => agent.Plane.ReadFlows(serviceId);

    public Task<DnsExplanation> ResolveAsync(string name, string type) =>
        agent.Dns.ExplainAsync(name, type, IPAddress.Loopback, networkId: null, forward: true);

    public Task<StoreJoinResponse> JoinStoreAsync(StoreJoinRequest request, HttpClient http, Func<long?> generation,
        CancellationToken cancel) => agent.Registry.Over(http, generation).JoinStoreAsync(request, cancel);
}
