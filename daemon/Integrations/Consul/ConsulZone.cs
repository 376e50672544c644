using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Sync;
using OverlayNet.Dns;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Consul;

/// <summary>Gives the DNS server the domain <c>consul</c>, from the node's latest snapshot.</summary>
internal sealed class ConsulZone(IClusterView cluster, Func<PeerRoutes> peerRoutes, Func<ReachabilityTable> reachability) : IDynamicZone
{
    private volatile ConsulDns? _latest;

    public string Domain => ConsulDns.Domain;

    public ZoneAnswer Answer(ZoneQuery query)
    {
        var (snapshot, routes, table, names) = (cluster.Current, peerRoutes(), reachability(), _latest);
        if (names?.IsFor(snapshot, routes, table) != true)
            _latest = names = new ConsulDns(snapshot, routes, table, cluster.NodeId);
        var answer = new ZoneAnswer(Rcode.ServFail, []);
        Supervisor.Guard("consul dns", "", () => answer = names.Answer(query));
        return answer;
    }
}
