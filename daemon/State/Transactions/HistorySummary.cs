using System.Text.Json.Serialization;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// The history of one incarnation up to a revision. <see cref="Timelines"/> depend on the store's revisions, which a backup or a new
/// store does not keep, so those carry this summary instead.
/// </summary>
/// <param name="Starts">The first revision of each timeline, by its id.</param>
public sealed record HistorySummary(long Incarnation, long Revision, IReadOnlyDictionary<string, long> Starts)
{
    [JsonIgnore]
    public RegistryPosition End => new(Incarnation, Revision, Timelines.Of(this).At(Revision).Id);

    public static HistorySummary Of(StoreIdentity identity, RangePage all) => Timelines.Of(identity, all).UpTo(all.Revision);

    /// <summary>Whether this history has passed a copy's revision with other changes.</summary>
    public bool Contradicts(RegistryPosition copy) => copy.Incarnation == Incarnation && copy.Revision <= Revision
        && copy.History is { } history && Timelines.Of(this).Excludes(copy.Revision, history);

    /// <summary>Whether a copy has changes that are not part of this history.</summary>
    public bool Lacks(RegistryPosition copy) => copy.IsAfter(End) || Contradicts(copy);
}
