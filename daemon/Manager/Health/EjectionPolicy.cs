using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Vip.Health;

namespace OverlayNet.Daemon.Health;

/// <summary>Passive health: ejects backends whose clients' connections fail, once an active check has failed too. Pure.</summary>
internal static class EjectionPolicy
{
    /// <returns>By backend id.</returns>
    public static Dictionary<string, Outlier?> FindOutliers(HealthInput input) => (
        from service in HealthTargets.EjectingServices(input.Snapshot)
        let members = input.Snapshot.BackendsOf(service).Own.All.Select(backend => backend.Id).ToHashSet()
        from outlier in Outliers.Find(members.Count, input.Reports.Samples.Where(sample => members.Contains(sample.Id)))
        select outlier).ToDictionary(outlier => outlier.Id, outlier => (Outlier?)outlier);

    /// <summary>One failed check is enough where so many clients agree.</summary>
    public static bool IsConfirmed(Suspect suspect) => suspect.LastCheckFailed || suspect.Peers.Failing > suspect.Peers.Passing;

    /// <param name="failed">The ids of the backends that their checks alone withdraw now.</param>
    /// <returns>The ids of the worst confirmed outliers, up to the service's limit.</returns>
    public static List<string> Select(Snapshot snapshot, Service? service, List<Suspect> suspects, HashSet<string> failed)
    {
        if (service?.Health is not { EjectPercent: > 0 } check || suspects.TrueForAll(suspect => suspect.Outlier is null))
            return [];
        var members = snapshot.BackendsOf(service).Own.All.Where(backend => backend.IsPassing || backend.IsFailing).ToList();
        return [.. suspects
            .Where(one => one is { Outlier: not null, Status.Serves: true, IsNodeSilent: false } && IsConfirmed(one))
            .OrderByDescending(one => one.Outlier!.Value.FailureRate).ThenBy(one => one.Backend.Id, StringComparer.Ordinal)
            .Select(one => one.Backend.Id).Where(id => !failed.Contains(id))
            .Take(Outliers.MaxEjections(members.Count, members.Count(backend => backend.IsFailing) + failed.Count, check.EjectPercent))];
    }
}
