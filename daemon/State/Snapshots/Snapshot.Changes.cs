namespace OverlayNet.Daemon.Registry;

/// <summary>One endpoint in two snapshots; null where it does not exist.</summary>
public readonly record struct EndpointChange(Endpoint? Before, Endpoint? After)
{
    public IEnumerable<Endpoint> Versions => new[] { Before, After }.OfType<Endpoint>();
}

public sealed partial class Snapshot
{
    private readonly History _history;

    /// <summary>
    /// What has changed since an earlier snapshot, in the commonest case: nothing but endpoints. It costs what has changed, however large
    /// the registry is.
    /// </summary>
    /// <returns>Null: other objects have changed too, or the two snapshots have no known common ancestor.</returns>
    public IReadOnlyList<EndpointChange>? EndpointChangesSince(Snapshot earlier)
    {
        if (!SharesAllExcept(earlier, Kinds.Endpoint, Kinds.VipHolder, Kinds.Reservation))
            return null;
        var ids = new HashSet<string>();
        // A node's uncommitted changes branch off from the registry's history, so both sides may have steps of their own.
        for (var (step, other) = (_history, earlier._history); step != other; step = step.Before)
        {
            if (step.Entries < other.Entries)
                (step, other) = (other, step);
            if (step.Before is null)
                return null;
            ids.UnionWith(step.EndpointIds);
        }
        return [.. ids.Select(id => new EndpointChange(earlier.Endpoints.GetValueOrDefault(id), Endpoints.GetValueOrDefault(id)))];
    }

    /// <summary>Which endpoints each of the last revisions changed. It refers to no snapshot, and so keeps none in memory.</summary>
    private sealed class History
    {
        private const int MaxEntries = 1024;

        public History? Before { get; private init; }

        public List<string> EndpointIds { get; private init; } = [];

        public int Entries { get; init; }

        public History Then(List<string> endpointIds) => endpointIds.Count == 0 ? this
            : Entries + endpointIds.Count > MaxEntries ? new History()
            : new History { Before = this, EndpointIds = endpointIds, Entries = Entries + endpointIds.Count };
    }
}
