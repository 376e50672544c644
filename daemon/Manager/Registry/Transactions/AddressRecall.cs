using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// Asks nodes to release reserved addresses that one request needs. A manager never takes them itself: a node that is cut off may be
/// using them.
/// </summary>
internal sealed class AddressRecall(RegistryCore core)
{
    /// <summary>Several nodes are asked, because one that counts as ready may have just failed.</summary>
    private const int MaxNodes = 3;
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(5);
    private readonly long _started = core.Time.GetTimestamp();

    /// <returns>Whether one of the reservations has ended, so that the request can be planned again.</returns>
    public async Task<bool> TryAsync(IReadOnlyList<Reservation> candidates, CancellationToken cancel)
    {
        var left = Timeout - core.Time.GetElapsedTime(_started);
        if (left <= TimeSpan.Zero)
            return false;
        var asked = (await core.WriteAsync(draft => Plan(draft, candidates), cancel)).Value;
        if (asked.Count == 0)
            return false;
        using var timeout = new CancellationTokenSource(left, core.Time);
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancel, timeout.Token);
        try
        {
            for (var snapshot = core.Current; asked.TrueForAll(snapshot.Reservations.ContainsKey);)
                snapshot = await core.Replica.WaitForChangeAsync(snapshot.Revision, limit.Token);
            return true;
        }
        catch (OperationCanceledException) when (!cancel.IsCancellationRequested)
        {
            return false;
        }
    }

    /// <returns>The ids of the reservations to wait for.</returns>
    private List<string> Plan(Draft draft, IReadOnlyList<Reservation> candidates)
    {
        if (candidates.FirstOrDefault(one => !draft.Snapshot.Reservations.ContainsKey(one.Id)) is { } ended)
            return [ended.Id];
        var chosen = candidates.Select(one => draft.Snapshot.Reservations[one.Id])
            .Where(one => draft.Snapshot.Nodes.GetValueOrDefault(one.NodeId) is null or { State: NodeState.Ready })
            .OrderBy(one => one.ForNode).ThenBy(one => one.Recalled).ThenBy(one => one.CreatedAtUnixMs)
            .DistinctBy(one => one.NodeId).Take(MaxNodes).ToList();
        foreach (var reservation in chosen)
        {
            // No node follows a dry run's copy of the registry.
            if (core.Replica.IsCopy || !draft.Snapshot.Nodes.ContainsKey(reservation.NodeId))
                draft.Unreserve(reservation);
            else if (!reservation.Recalled)
                draft.Put(reservation with { Recalled = true });
        }
        return chosen.ConvertAll(one => one.Id);
    }
}
