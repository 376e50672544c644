using OverlayNet.Contracts;
using OverlayNet.Daemon.Federation;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Vip.Balancers;
using OverlayNet.Vip.Ingress;

namespace OverlayNet.Daemon.Managers;

/// <summary>What the manager's API works on.</summary>
/// <param name="OwnRegistry">Null on a worker, which answers reads only.</param>
public sealed record ManagerApiServices(ClusterRegistry? OwnRegistry, ClusterSecrets? Secrets, JoinService? Join) : ApiServices(OwnRegistry)
{
    /// <summary>Live flows and connections to a service's real servers from this node, by service id; null where there is no agent to
    /// ask.</summary>
    public Func<string, IReadOnlyList<RealServerStatistics>>? Flows { get; init; }

    /// <summary>Tells one request who holds ports of this host; null: not looked at.</summary>
    public Func<Func<PortRange, PortHolder?>?>? NewPortHolderFinder { get; init; }

    /// <summary>Null on a worker.</summary>
    internal HealthController? Health { get; init; }

    /// <summary>What this node knows of checks; null: nothing.</summary>
    public IHealthViews? HealthViews { get; init; }

    /// <summary>This node's current routes to peer clusters.</summary>
    public Func<IPeerRoutes>? PeerRoutes { get; init; }

    /// <summary>Gives a service's backends as this node finds them.</summary>
    public Func<ServiceBackends, ServiceBackends> Observe { get; init; } = backends => backends;

    /// <summary>The other managers and the store's members; null on a worker.</summary>
    internal ManagerPart? Part { get; init; }

    /// <summary>Null on a worker.</summary>
    internal ManagerRemoval? Removal { get; init; }

    /// <summary>Null on a worker.</summary>
    internal PeerFollower? Federation { get; init; }
}
