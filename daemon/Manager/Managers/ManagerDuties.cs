using OverlayNet.Contracts;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Federation;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Kernel.Loops;
using OverlayNet.Vip.Ingress;

namespace OverlayNet.Daemon.Managers;

/// <summary>What a manager does with an open registry: it decides health, follows peer clusters, and resolves backends' names.</summary>
internal sealed class ManagerDuties(DaemonOptions options, string nodeId, IDataNode node, EventLog events, TimeProvider time,
    ILoggerFactory loggers)
{
    /// <returns>The services, with what the duties add to the API.</returns>
    public ManagerApiServices Start(ManagerApiServices services, LoopGroup loops)
    {
        var registry = services.OwnRegistry!;
        // A node behind NAT may not reach its own address.
        var hosts = new HostProber(
            async (other, stop) => other.Id == nodeId || await HostProber.AnswersAsync(other.Address, other.ApiPort, stop), time);
        var health = new HealthController(registry, hosts, events, time, loggers);
        health.Start();
        var hold = new OfferHold(registry, () => registry.IsRolledBack || registry.HasDiverged(), time);
        var federation = new PeerFollower(registry, services.Secrets!, hold, nodeId, time);
        loops.Start(new BackendNames(registry, nodeId, node.ResolveAsync, events.Logger, time).Loop,
            new SummaryWriter(registry, nodeId, options.HeartbeatInterval, time).Loop, federation.Loop);
        return services with
        {
            Health = health,
            Federation = federation,
            PassToPeer = federation.PassOnAsync,
            AdmitPeerChange = hold.AdmitChangeAsync,
            HealthViews = health,
            PeerRoutes = () => node.PeerRoutes,
            Observe = node.Observe,
            Flows = node.ReadFlows,
            NewPortHolderFinder = () => node.IsWitness ? null : HostSockets.HolderFinder(NodeResolver.Reserved(options.ResolverAddresses)),
        };
    }
}
