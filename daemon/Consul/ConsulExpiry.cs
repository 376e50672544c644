using System.Globalization;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Consul;

/// <summary>Deregisters instances of this node whose checks have failed for as long as they were registered with
/// (DeregisterCriticalServiceAfter).</summary>
/// <param name="agent">Null: there is no copy of the registry yet.</param>
internal sealed class ConsulExpiry(Func<NodeAgent?> agent, TimeProvider time)
{
    private const string Name = "consul deregistrations";

    // As in Consul.
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(30), Least = TimeSpan.FromMinutes(1);

    public Task RunAsync(CancellationToken stop) => Supervisor.LoopAsync(Name, async cancellation =>
    {
        while (true)
        {
            await Task.Delay(Pause, time, cancellation);
            if (agent() is not { } node)
                continue;
            foreach (var endpoint in Due(node.Follower.Current, node.Membership.NodeId, time.GetUtcNow()))
                await Supervisor.GuardAsync(Name, endpoint.Name,
                    () => new ConsulAgent(node).DeregisterAsync(ConsulCatalog.IdOf(endpoint), cancellation), cancellation);
        }
    }, stop, time);

    internal static List<Backend> Due(Snapshot snapshot, string nodeId, DateTimeOffset now) =>
    [
        .. snapshot.BackendsOn(nodeId).Where(backend => backend.ServiceId is not null
            && (backend.IsFailing || backend.State == EndpointState.Starting)
            && long.TryParse(backend.Labels.GetValueOrDefault(ConsulCatalog.ExpiryLabel), NumberStyles.None, CultureInfo.InvariantCulture,
                out var after)
            && now.ToUnixTimeMilliseconds() - backend.StateSinceUnixMs >= Math.Max(after, Least.TotalMilliseconds)),
    ];
}
