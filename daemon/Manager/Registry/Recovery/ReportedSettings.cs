using System.Text.Json;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// Keeps the name, services, weight, check and drain of a running container that the restored registry also has. Newer containers return
/// with theirs, and a mixture of old and new values could leave a service without any backend.
/// </summary>
internal static class ReportedSettings
{
    /// <summary>Plans the next step from the report of the container's own node.</summary>
    public static RestoreConflict? Plan(Draft draft, Endpoint reported, AssertRequest report) =>
        Merge(draft, reported, report, (stored, newer) =>
        {
            var isNewState = stored.ServiceId != newer.ServiceId
                || (newer.StateSinceUnixMs > stored.StateSinceUnixMs && (IsOutOfService(stored) || IsOutOfService(newer)));
            var state = isNewState ? newer : stored;
            return stored with
            {
                ServiceId = newer.ServiceId,
                FurtherServices = newer.FurtherServices,
                Weight = Names.Weight(newer.Weight),
                Health = newer.Health,
                Aliases = newer.Aliases,
                Labels = newer.Labels,
                State = state.State,
                StateSinceUnixMs = state.StateSinceUnixMs,
                RampEighths = state.RampEighths,
            };
        });

    /// <summary>From another node's report, only the name and newly joined services are taken.</summary>
    public static RestoreConflict? PlanUnconfirmed(Draft draft, Endpoint reported, AssertRequest report) =>
        Merge(draft, reported, report, (stored, newer) => ServedServices.Add(stored, newer, newer.Served()));

    private static RestoreConflict? Merge(Draft draft, Endpoint reported, AssertRequest report, Func<Endpoint, Endpoint, Endpoint> merge)
    {
        if (!draft.Snapshot.Endpoints.TryGetValue(reported.Id, out var stored)
            || (stored.NodeId, stored.Kind, stored.CreatedAtUnixMs) != (reported.NodeId, reported.Kind, reported.CreatedAtUnixMs))
            return null;
        var (newer, conflict) = ReportedEndpoints.PlanServices(draft, draft.Snapshot.Networks[stored.NetworkId], reported, report);
        if (draft.IsEmpty && merge(stored, newer) is var after && Json(after) != Json(stored))
        {
            EndpointPlans.JoinServices(draft, after);
            draft.Put(after);
        }
        return draft.IsEmpty ? PlanName(draft, stored, Names.Served("name", reported.Name)) : conflict;
    }

    /// <summary>Containers may have exchanged names, so one whose report is still to come gives way, and then gets its own.</summary>
    private static RestoreConflict? PlanName(Draft draft, Endpoint stored, string wanted)
    {
        if (stored.Name == wanted)
            return null;
        var holder = draft.Snapshot.EndpointsNamed(wanted, draft.Snapshot.Networks[stored.NetworkId])
            .FirstOrDefault(one => one.Kind == EndpointKind.Container && one.Id != stored.Id);
        // An unconfirmed endpoint's conflict was listed when it got its suffix.
        if (holder is not null && !ReportedEndpoints.HasNotReported(draft, holder.NodeId))
            return stored.Unconfirmed ? null : ReportedObjects.SameName(wanted, stored);
        var (renamed, name) = holder is null ? (stored, wanted) : (holder, ReportedObjects.OtherName(holder.Name));
        draft.Put(renamed with { Name = name });
        EndpointPlans.MoveName(draft, renamed, name);
        return null;
    }

    private static bool IsOutOfService(Endpoint endpoint) => endpoint.State is EndpointState.Draining or EndpointState.Maintenance;

    private static string Json(Endpoint endpoint) => JsonSerializer.Serialize(endpoint, Kinds.Endpoint.Json);
}
