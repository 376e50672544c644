using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Sync;
using OverlayNet.Dns;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Consul;

/// <summary>Gives the DNS server the domain <c>consul</c>, from the node's latest snapshot.</summary>
internal sealed class ConsulZone(IClusterView cluster, Func<PeerRoutes> peerRoutes) : IDynamicZone
{
    private volatile ConsulDns? _latest;

    public string Domain => ConsulDns.Domain;

    public ZoneAnswer Answer(ZoneQuery query)
    {
        var (snapshot, routes, names) = (cluster.Current, peerRoutes(), _latest);
        if (names?.IsFor(snapshot, routes) != true)
            _latest = names = new ConsulDns(snapshot, routes);
        var answer = new ZoneAnswer(Rcode.ServFail, []);
        Supervisor.Guard("consul dns", "", () => answer = names.Answer(query));
        return answer;
    }
}
