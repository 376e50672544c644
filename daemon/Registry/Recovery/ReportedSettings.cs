using System.Text.Json;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// Keeps the weight, check and drain of a running container that the restored registry also has. Newer containers return with theirs, and
/// a mixture of old and new values could leave a service without any backend.
/// </summary>
internal static class ReportedSettings
{
    public static RestoreConflict? Plan(Draft draft, Endpoint reported)
    {
        if (!draft.Snapshot.Endpoints.TryGetValue(reported.Id, out var stored)
            || (stored.NodeId, stored.CreatedAtUnixMs) != (reported.NodeId, reported.CreatedAtUnixMs))
            return null;
        var after = stored with
        {
            Weight = Names.Weight(reported.Weight),
            Health = stored.ServiceId == reported.ServiceId ? reported.Health : stored.Health,
            FurtherServices = [.. stored.FurtherServices.Select(
                one => reported.FurtherServices.FirstOrDefault(other => other.ServiceId == one.ServiceId) ?? one)],
        };
        if (reported.StateSinceUnixMs > stored.StateSinceUnixMs && (IsOutOfService(stored) || IsOutOfService(reported)))
            after = after with { State = reported.State, StateSinceUnixMs = reported.StateSinceUnixMs, RampEighths = reported.RampEighths };
        if (Json(after) != Json(stored))
            draft.Put(after);
        return null;
    }

    private static bool IsOutOfService(Endpoint endpoint) => endpoint.State is EndpointState.Draining or EndpointState.Maintenance;

    private static string Json(Endpoint endpoint) => JsonSerializer.Serialize(endpoint, Kinds.Endpoint.Json);
}
