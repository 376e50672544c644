using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Consul;

/// <summary>The cluster as one read request sees it at one moment.</summary>
internal sealed class ConsulView
{
    private static readonly TimeSpan MaxSilence = TimeSpan.FromSeconds(5);

    /// <param name="isLocal">For the agent's routes, which show this node's registrations before the managers have them.</param>
    public ConsulView(ConsulCall call, bool isLocal)
    {
        var (agent, dc) = (call.Runtime.Agent, call.Query("dc"));
        (Call, Snapshot, var routes) = (call, agent.Listed, agent.PeerRoutes);
        if (dc is not null && !ConsulCatalog.HasDatacenter(Snapshot, dc))
            throw new ConsulException(StatusCodes.Status500InternalServerError, "No path to datacenter");
        Index = Math.Max(1, Snapshot.Revision) + routes.Changes;
        Age = agent.Cluster.SinceContact ?? TimeSpan.FromDays(1);
        HasLeader = Age < MaxSilence && !agent.Cluster.Stale;
        if (isLocal)
            Snapshot = Snapshot.WithRegistrations(agent.Cluster.NodeId, call.Runtime.Store.All.Values.Select(one => one.ToContract()));
        Catalog = new ConsulCatalog(Snapshot, dc, call.Query("ns") is var ns && ns is "default" or "*" ? null : ns, routes.Current)
        {
            Client = call.ClientIn(Snapshot),
            NodeMeta = call.All("node-meta"),
        };
    }

    public ConsulCall Call { get; }

    public Snapshot Snapshot { get; }

    public ConsulCatalog Catalog { get; }

    /// <summary>Never 0, which resets a client. The routes to peers count too, since the health of imports depends on them.</summary>
    public long Index { get; }

    /// <summary>The time since the last contact with a manager.</summary>
    public TimeSpan Age { get; }

    public bool HasLeader { get; }

    public Node Self => Snapshot.Nodes.GetValueOrDefault(Call.Runtime.Agent.Cluster.NodeId) ?? throw ConsulException.NoLeader();

    public List<string> Peers =>
        [.. Snapshot.Managers.Select(node => new IPEndPoint(node.Address, node.ApiPort).ToString()).Order(StringComparer.Ordinal)];
}
