using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Vip.Health;

namespace OverlayNet.Daemon.Health;

/// <summary>Selects the backends whose state may change. On a live node, it skips the healthy ones without a check. Pure.</summary>
internal static class SuspectPolicy
{
    /// <param name="probersOf">The nodes that check an external backend.</param>
    public static List<Suspect> Find(HealthInput input, Func<Snapshot, Backend, IReadOnlyList<Node>> probersOf)
    {
        var (snapshot, outliers, suspects) = (input.Snapshot, EjectionPolicy.FindOutliers(input), new List<Suspect?>());
        var ailing = snapshot.Ailing.Concat(outliers.Keys.Select(snapshot.FindBackend).OfType<Backend>())
            .ToLookup(backend => backend.Endpoint.NodeId);
        foreach (var node in snapshot.Nodes.Values)
        {
            if (input.IsSilent(node))
                suspects.AddRange(OnSilentNode(input, node, outliers));
            else if (input.Reports.BackendsCheckedBy(node.Id).Count > 0 || ailing.Contains(node.Id))
                suspects.AddRange(OnLiveNode(input, node, ailing[node.Id], outliers));
        }
        suspects.AddRange(snapshot.Externals.Select(backend => OfExternal(input, backend, probersOf)));
        return [.. suspects.OfType<Suspect>().DistinctBy(suspect => suspect.Backend.Id)];
    }

    private static IEnumerable<Suspect> OnSilentNode(HealthInput input, Node node, Dictionary<string, Outlier?> outliers)
    {
        var duration = input.SinceHeartbeat(node.Id) ?? TimeSpan.Zero;
        // Only an unadmitted node's containers tell how recent its copy of the registry is.
        var lastUpdate = node.Unadmitted
            ? input.Snapshot.EndpointsOf(node).Where(one => one.Kind == EndpointKind.Container).Max(one => (long?)one.CreatedAtUnixMs) ?? 0
            : (input.Now - input.Silence(node.Id)).ToUnixTimeMilliseconds();
        var silence = new NodeSilence(duration, lastUpdate, IsBrief: duration < HealthInput.WithdrawAfter && node.State == NodeState.Ready,
            HasTimedOut: input.HasTimedOut(node) && input.LiveNodeCount * 2 >= input.Snapshot.Nodes.Count);
        foreach (var backend in input.Snapshot.BackendsOn(node.Id))
        {
            if (ContainerPhase(backend) is { } phase and not HealthPhase.Starting)
                yield return new(backend, HealthTargets.CheckOf(input.Snapshot, backend), phase)
                { Silence = silence, Outlier = outliers.GetValueOrDefault(backend.Id) };
        }
    }

    private static IEnumerable<Suspect> OnLiveNode(
        HealthInput input, Node node, IEnumerable<Backend> ailing, Dictionary<string, Outlier?> outliers)
    {
        var (snapshot, reports) = (input.Snapshot, input.Reports);
        var reported = reports.BackendsCheckedBy(node.Id).Select(snapshot.FindBackend).OfType<Backend>();
        foreach (var backend in ailing.Concat(reported.Where(one => one.Node?.Id == node.Id)))
        {
            // A paused container fails every check, which must not delay its return.
            if (ContainerPhase(backend) is not { } phase || backend.Runtime == RuntimeState.Paused)
                continue;
            var (check, own) = (HealthTargets.CheckOf(snapshot, backend), reports.Result(node.Id, backend.Id));
            // Passing the check of its previous service does not admit it to a new one.
            if (phase == HealthPhase.Starting && own?.Service is { } checkedFor
                && checkedFor != snapshot.Services.GetValueOrDefault(backend.ServiceId ?? "")?.Name)
                own = null;
            var outlier = outliers.GetValueOrDefault(backend.Id);
            var isFailing = outlier is not null || (own is not null && !RiseFall.IsSuccess((ProbeOutcome)own.Outcome));
            if (phase != HealthPhase.Healthy || (check is not null && isFailing))
                yield return new(backend, check, phase) { Own = own, IsOwnTrusted = !reports.IsDistrusted(node.Id), Outlier = outlier };
        }
    }

    private static Suspect? OfExternal(HealthInput input, Backend backend, Func<Snapshot, Backend, IReadOnlyList<Node>> probersOf)
    {
        if (HealthPhases.Of(backend.StoredState) is not { } phase || HealthTargets.CheckOf(input.Snapshot, backend) is not { } check)
            return null;
        var results = probersOf(input.Snapshot, backend).Where(node => !input.IsSilent(node) && !input.Reports.IsDistrusted(node.Id))
            .Select(node => input.Reports.Result(node.Id, backend.Id));
        return new(backend, check, phase) { Own = ExternalProbers.Agree([.. results]), IsOwnTrusted = true };
    }

    private static HealthPhase? ContainerPhase(Backend backend) =>
        backend.Endpoint.Kind == EndpointKind.Container ? HealthPhases.Of(backend.StoredState) : null;
}
