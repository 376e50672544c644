using System.Collections.Immutable;
using System.Globalization;
using System.Security.Cryptography;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// Tells apart two histories of one incarnation, as a disk rollback produces them. Every start of a manager begins a timeline by writing
/// a key with a random name. A revision's history is named by its timeline and a digest of its change; the digest covers a rollback that
/// restarted no manager. Immutable.
/// </summary>
/// <param name="Starts">The keys with the revisions that wrote them, oldest first.</param>
internal sealed record Timelines(long Incarnation, ImmutableList<(string Key, long Revision)> Starts)
{
    public const int MaxKept = 200;
    private const char Separator = '.';

    // A restore copies the keys of earlier incarnations, whose revisions then mean nothing.
    private string Prefix => PrefixOf(Incarnation);

    private IEnumerable<(string Key, long Revision)> Own => Starts.Where(one => one.Key.StartsWith(Prefix, StringComparison.Ordinal));

    public static Timelines Of(StoreIdentity identity, RangePage all) => all.Items
        .Where(item => item.Key.StartsWith(Keys.TimelinePrefix, StringComparison.Ordinal))
        .Aggregate(new Timelines(identity.Incarnation, []), (timelines, item) => timelines.With(new KeyChange(item.Key, item)));

    public static Timelines Of(HistorySummary summary) => new(summary.Incarnation,
        [.. summary.Starts.OrderBy(start => start.Value).Select(start => (PrefixOf(summary.Incarnation) + start.Key, start.Value))]);

    public static string TimelineOf(string history) => history.Split(Separator)[0];

    public static string? DigestOf(string? history) => history?.Split(Separator) is [_, { Length: > 0 } digest] ? digest : null;

    public Timelines With(KeyChange change)
    {
        var others = Starts.RemoveAll(one => one.Key == change.Key);
        return this with
        {
            Starts = change.Value is { } value ? [.. others.Add((change.Key, value.CreateRevision)).OrderBy(one => one.Item2)] : others,
        };
    }

    public HistorySummary UpTo(long revision) =>
        new(Incarnation, revision, Own.ToDictionary(one => one.Key[Prefix.Length..], one => one.Revision));

    /// <summary>Adds the start of a timeline to a transaction, and removes old ones.</summary>
    /// <remarks>
    /// Each start guards and writes the one before. An etcd member that follows the log with other data then takes no further start, so
    /// its revisions keep a name of their own.
    /// </remarks>
    public void Begin(Draft draft, string id)
    {
        if (Starts is [.., var (last, _)])
        {
            draft.GuardUnchanged(last);
            if (last.StartsWith(Prefix, StringComparison.Ordinal))
                draft.Mark(last, last[Prefix.Length..]);
        }
        draft.Mark(Prefix + id, id);
        foreach (var (key, _) in Starts.Except(Own.TakeLast(MaxKept)))
            draft.Release(key);
    }

    /// <returns>The timeline that a revision is on, and its first revision; an empty id before the first timeline.</returns>
    public (string Id, long Start) At(long revision)
    {
        var prefix = Prefix;
        var (key, start) = Starts.FindLast(one => one.Revision <= revision && one.Key.StartsWith(prefix, StringComparison.Ordinal));
        return (key?[prefix.Length..] ?? "", start);
    }

    /// <summary>Whether a revision with that history is certainly on a timeline that this registry did not follow.</summary>
    public bool Excludes(long revision, string history) =>
        At(revision).Id is var id && id != TimelineOf(history) && (id.Length > 0 || Own.Count() < MaxKept);

    /// <summary>The name of the history that ends with a batch. Every manager computes the same, live or from the store's log.</summary>
    public string Name(WatchBatch batch)
    {
        ulong digest = 0;
        foreach (var change in batch.Changes.Reverse().DistinctBy(change => change.Key))
        {
            if (change.Value is { } value)
                digest = unchecked(digest + BitConverter.ToUInt64(SHA256.HashData(value.Value.Span)));
        }
        return $"{At(batch.Revision).Id}{Separator}{(digest == 0 ? "" : digest.ToString("x", CultureInfo.InvariantCulture))}";
    }

    private static string PrefixOf(long incarnation) => $"{Keys.TimelinePrefix}{Names.Text(incarnation)}/";
}
