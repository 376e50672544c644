using System.Text.Json;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// A peered cluster must not decide which programs our nodes run, or where. This compares what a transaction would store with what is
/// stored, so it does not depend on the route or the fields of the request. A peer may stop a program, and change what does not affect it.
/// </summary>
internal static class PeerProgramPolicy
{
    /// <param name="Check">As JSON: records compare their lists by reference.</param>
    private sealed record ExecRun(string ServiceId, string Check, string NodeId, string Netns, string? NetnsIdentity);

    /// <exception cref="RegistryException">403: the draft would add, change or relocate a program.</exception>
    public static void Check(Draft draft, string peer)
    {
        foreach (var written in draft.Objects)
        {
            var problem = written switch
            {
                Service service => Problem(draft.Snapshot, service),
                Endpoint endpoint => Problem(draft.Snapshot, endpoint),
                FloatingVip vip => Problem(draft.Snapshot, vip),
                Node node => Problem(draft.Snapshot, node),
                _ => null,
            };
            if (problem is not null)
                throw Refuse.Forbidden($"peer {peer}", $"a peer may not make this cluster's nodes run programs, and this request {problem}",
                    "run the command on a manager of the target cluster, without --dc, or use a check such as http:/path or tcp");
        }
    }

    private static string? Problem(Snapshot before, Service service) =>
        ExecJson(service.Health) is { } check && check != ExecJson(before.Services.GetValueOrDefault(service.Id)?.Health)
            ? $"sets or changes the exec check of service '{service.Name}'"
            : null;

    private static string? Problem(Snapshot before, Endpoint endpoint)
    {
        var existing = before.Endpoints.TryGetValue(endpoint.Id, out var stored) ? ExecRuns(before, stored) : [];
        return ExecRuns(before, endpoint).Except(existing).Any()
            ? $"starts, changes or moves an exec check of endpoint '{endpoint.Name}'"
            : null;
    }

    /// <summary>Most settings of a VIP decide where its programs run or what their arguments are, so none may change.</summary>
    private static string? Problem(Snapshot before, FloatingVip vip) =>
        RunsPrograms(vip) && (!before.Vips.TryGetValue(vip.Id, out var stored) || Json(stored) != Json(vip))
            ? $"creates or changes floating VIP '{vip.Name}', which runs a track, notify or takeover program"
            : null;

    /// <summary>Labels select the nodes of a floating VIP, and each of those runs its programs.</summary>
    private static string? Problem(Snapshot before, Node node)
    {
        var stored = before.Nodes.GetValueOrDefault(node.Id);
        var joined = before.Vips.Values.FirstOrDefault(vip => RunsPrograms(vip) && vip.PriorityOf(node) > 0
            && (stored is null || vip.PriorityOf(stored) == 0));
        return joined is null
            ? null
            : $"adds node '{node.Name}' to floating VIP '{joined.Name}', which runs a track, notify or takeover program";
    }

    /// <summary>For each service of an endpoint, its own exec check or the one that it inherits.</summary>
    private static IEnumerable<ExecRun> ExecRuns(Snapshot snapshot, Endpoint endpoint)
    {
        foreach (var serviceId in endpoint.Served())
        {
            var own = serviceId == endpoint.ServiceId
                ? endpoint.Health
                : endpoint.FurtherServices.First(further => further.ServiceId == serviceId).Health;
            if (ExecJson(own ?? snapshot.Services.GetValueOrDefault(serviceId)?.Health) is { } check)
                yield return new ExecRun(serviceId, check, endpoint.NodeId, endpoint.Netns, endpoint.NetnsIdentity);
        }
    }

    private static bool RunsPrograms(FloatingVip vip) =>
        vip.Notify is not null || vip.NotifyStates.Count > 0 || vip.NotifyScripts is not null || vip.OnTakeover is not null
        || vip.Tracks.Any(track => track.RunsProgram());

    /// <returns>Null: it is not an exec check.</returns>
    private static string? ExecJson(HealthCheck? check) =>
        check is { Kind: CheckKind.Exec } ? JsonSerializer.Serialize(check, OverlayNetJson.Default.HealthCheck) : null;

    private static string Json(FloatingVip vip) => JsonSerializer.Serialize(vip, OverlayNetJson.Default.FloatingVip);
}
