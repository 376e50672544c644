using System.Globalization;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Consul;

/// <summary>Deregisters instances whose container is gone, or whose DeregisterCriticalServiceAfter has passed.</summary>
internal sealed class ConsulExpiry(IConsulNode agent, RegistrationStore store, TimeProvider time)
{
    public const string Name = "consul deregistrations";

    // The minimum is Consul's. A container may be detached for a moment, as by 'podman network reload'.
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(5), MinCritical = TimeSpan.FromMinutes(1);

    private HashSet<Registration> _detached = [];

    public Loop Loop => Loop.Every(Name, Period, ExpireAsync);

    private async Task ExpireAsync(CancellationToken stop)
    {
        if (!agent.Cluster.Synced)
            return;
        var (snapshot, before) = (agent.Cluster.Current, _detached);
        _detached = [.. store.All.Values.Select(one => one.Service).Where(one => RegisteredContainers.IsDetached(snapshot, one))];
        before.IntersectWith(_detached);
        store.Change(all =>
            all.RemoveRange(all.Where(one => before.Contains(one.Value.Service) || IsDue(one.Value, time)).Select(one => one.Key)));
        foreach (var backend in Due(snapshot, agent.Cluster.NodeId, time.GetUtcNow()))
            await Supervisor.GuardAsync(Name, backend.Name, () => new UnregisteredBackends(agent, stop).DeregisterAsync(backend), stop);
    }

    internal static bool IsDue(LocalRegistration one, TimeProvider time) => one.Service.ServiceId != Registration.NodeChecks
        && one.Checks.Any(check => check is { State.Status: RegisteredCheck.Critical, Definition.DeregisterAfter: { } after }
            && time.GetElapsedTime(check.StatusSince) is var critical && critical >= after && critical >= MinCritical);

    /// <summary>Of the containers that an earlier release registered.</summary>
    internal static List<Backend> Due(Snapshot snapshot, string nodeId, DateTimeOffset now) =>
    [
        .. snapshot.BackendsOn(nodeId).Where(backend => backend.ServiceId is not null
            && (backend.IsFailing || backend.State == EndpointState.Starting)
            && long.TryParse(backend.Labels.GetValueOrDefault(ConsulLabels.CheckExpiry), NumberStyles.None, CultureInfo.InvariantCulture,
                out var after)
            && now.ToUnixTimeMilliseconds() - backend.StateSinceUnixMs >= Math.Max(after, MinCritical.TotalMilliseconds)),
    ];
}
