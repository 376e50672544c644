using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Records which exports are withdrawn, so that a restore does not bring them back.</summary>
internal static class ExportPlans
{
    /// <summary>
    /// After a restore, the containers of a newer service with one of its names join a service. These are the peers to which only the older
    /// one is exported, and which must not reach them that way.
    /// </summary>
    public static List<string> ClosedBySuccessor(Service service, Service other) => other.CreatedAtUnixMs > service.CreatedAtUnixMs
        ? [.. (service.Peering?.ExportedTo ?? []).Where(peer => !PeeringRules.Exports(other, peer))]
        : [];

    /// <summary>Stores a service, and brings its records up to date.</summary>
    public static void Put(Draft draft, Service service)
    {
        var before = draft.Snapshot.Services.GetValueOrDefault(service.Id)?.Peering?.ExportedTo ?? [];
        var after = service.Peering?.ExportedTo ?? [];
        foreach (var peer in before.Except(after))
            draft.Mark(Keys.RemovedExport(service.Id, peer), service.Name);
        foreach (var key in after.Select(peer => Keys.RemovedExport(service.Id, peer)).Where(key => draft.State.Key(key).Mod != 0))
            draft.Release(key);
        draft.Put(service);
    }

    public static void Withdraw(Draft draft, Service service, IEnumerable<string> peers) => Put(draft, service with
    {
        Peering = PeeringRules.NullIfEmpty(service.Peering! with { ExportedTo = [.. service.Peering.ExportedTo.Except(peers)] }),
    });
}
