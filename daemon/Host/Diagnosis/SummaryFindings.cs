using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>The health summary as findings of <c>doctor</c>. Pure.</summary>
internal static class SummaryFindings
{
    /// <summary>Rolling updates, promotions and moves of floating VIPs pass through other states than ok for about this long.</summary>
    private static readonly TimeSpan Transient = TimeSpan.FromSeconds(5);

    /// <summary>How long an object may be unknown without a fault, for example while its first backend starts.</summary>
    private static readonly TimeSpan MaxUnknown = TimeSpan.FromMinutes(1);

    public static IEnumerable<Finding> Of(HealthSummary summary, DateTimeOffset now) =>
        from entry in summary.Entries
        where entry.State != HealthState.Ok && (now - entry.Since)?.Duration() >= DelayOf(entry)
        select new Finding
        {
            Severity = (entry.State == HealthState.Down || entry.Check == DoctorChecks.ServicePlacement.Id) && !summary.Stale
                ? Severity.Error
                : Severity.Warning,
            Check = entry.Check ?? DoctorChecks.HealthUnknown.Id,
            Object = entry.Name,
            Message = $"{(entry.Kind == HealthEntry.Vip ? "floating VIP" : entry.Kind)} {entry.Name} is " +
                $"{(entry.State == HealthState.Unknown ? "in an unknown state" : entry.State.ToString().ToLowerInvariant())}: {entry.Reason}",
            Evidence = $"{(entry.Network is null ? "" : $"on network {entry.Network}, ")}since {entry.Since:u}" +
                (summary.Stale ? $"; the health summary is stale, because {summary.StaleReason}" : ""),
            Remedy = RemedyOf(entry),
            About = entry.Kind switch
            {
                HealthEntry.Node => [Subjects.Node(entry.Name), Subjects.Reason(entry.Reason)],
                HealthEntry.Manager => [Subjects.Node(entry.Name), Subjects.Managers],
                HealthEntry.Service => [Subjects.Service(entry.Name)],
                HealthEntry.Vip => [Subjects.Vip(entry.Name)],
                _ => null,
            },
        };

    private static TimeSpan DelayOf(HealthEntry entry) => entry switch
    {
        { Check: null } => MaxUnknown,
        { Kind: HealthEntry.Service, State: HealthState.Down } => TimeSpan.Zero,
        // Each restart may change the service's state.
        _ when entry.Check == DoctorChecks.ServiceRestarting.Id || entry.Check == DoctorChecks.ServicePlacement.Id => TimeSpan.Zero,
        _ => Transient,
    };

    private static string RemedyOf(HealthEntry entry) => entry.Kind switch
    {
        _ when entry.Check == DoctorChecks.ServicePath.Id => "run 'overlaynet doctor' on those nodes",
        _ when entry.Check == DoctorChecks.ServiceRestarting.Id => "read the container's log on its node, with 'docker logs NAME'",
        _ when entry.Check == DoctorChecks.ServicePlacement.Id => "remove those containers; if the service's data has moved to their " +
            $"node, run 'overlaynet service update --network {entry.Network} --node NODE {entry.Name}'",
        _ when entry.Check == DoctorChecks.ServiceReplicas.Id => "start the missing containers, for example with 'overlaynet compose " +
            $"up', or run 'overlaynet service update --network {entry.Network} --replicas COUNT {entry.Name}'",
        HealthEntry.Service => $"see 'overlaynet service backends --network {entry.Network} {entry.Name}' and 'overlaynet events " +
            "--cluster'; then start the servers" +
            (entry.State == HealthState.Down ? ", or remove the service if it is no longer needed" : ""),
        _ when entry.Check == DoctorChecks.VipSilent.Id =>
            "check the switch ports and VLANs of its nodes, and that VRRP passes between them",
        _ when entry.Check == DoctorChecks.VipUnreachable.Id || entry.Check == DoctorChecks.VipTwoOwners.Id
            || entry.Check == DoctorChecks.VipGateway.Id =>
            $"run 'overlaynet doctor' on the node that holds {entry.Name}",
        HealthEntry.Vip when entry.Check == DoctorChecks.VipService.Id =>
            $"repair that service, or forward to another service or port with 'overlaynet floating-vip update {entry.Name}'",
        HealthEntry.Vip => $"run 'overlaynet floating-vip explain {entry.Name}' on each of its nodes, and fix the cause that it names",
        HealthEntry.Peer => $"check 'overlaynet peer ls', and run 'overlaynet doctor' in cluster {entry.Name}",
        _ => $"run 'overlaynet doctor' on {entry.Name}; the command works even if the daemon is down",
    };
}
