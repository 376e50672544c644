using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// Remembers when the name of a network, service or floating VIP was last removed or renamed, for <c>apply --revision</c>. Each name is a
/// key, and the key's revision is the record, so that restarts and compaction do not affect it.
/// </summary>
internal static class RemovedNames
{
    public const string Prefix = "meta/removed-name/";

    /// <summary>This many of the newest names are kept.</summary>
    public const int Kept = 2000;

    // A longer label was set by hand, and is no file's name.
    private const int MaxSetLength = 63;

    public static string Key(string kind, string name, string? network = null) =>
        network is null ? $"{Prefix}{kind}/{name}" : $"{Prefix}{kind}/{network}/{name}";

    /// <summary>Written with the key of any object that the cluster files of this name own.</summary>
    public static string SetKey(string set) => Key("set", Uri.EscapeDataString(set));

    public static void Record(Draft draft)
    {
        Record(draft, Kinds.Network, network => network.Labels);
        Record(draft, Kinds.Service, service => service.Labels);
        Record(draft, Kinds.Vip, vip => vip.Labels);
    }

    /// <summary>Whether every removal after a revision is still recorded.</summary>
    public static bool AreKnownSince(RegistryState state, long revision) =>
        state.RemovedNameKeys.Count < Kept || state.RemovedNameKeys.Any(key => state.Key(key).Mod <= revision);

    /// <returns>How many it forgets.</returns>
    public static int ForgetOldest(Draft draft)
    {
        var keys = draft.State.RemovedNameKeys;
        var oldest = keys.OrderBy(key => draft.State.Key(key).Mod).Take(Math.Min(keys.Count - Kept, Draft.MaxChunk)).ToList();
        foreach (var key in oldest)
        {
            draft.GuardUnchanged(key);
            draft.Release(key);
        }
        return oldest.Count;
    }

    private static void Record<T>(Draft draft, ObjectKind<T> kind, Func<T, IReadOnlyDictionary<string, string>> labelsOf) where T : class
    {
        var renamed = from after in draft.Objects.OfType<T>()
                      let before = draft.Snapshot.All(kind).GetValueOrDefault(kind.IdOf(after))
                      where before is not null && kind.NameOf!(before) != kind.NameOf(after)
                      select before;
        foreach (var gone in draft.Deleted(kind).Concat(renamed).ToList())
        {
            var network = gone is Service service ? draft.Snapshot.Networks.GetValueOrDefault(service.NetworkId) : null;
            draft.Mark(Key(kind, kind.NameOf!(gone), network?.Name), kind.IdOf(gone));
            if (labelsOf(gone).GetValueOrDefault(ApplyRequest.SetLabel) is { Length: > 0 and <= MaxSetLength } set)
                draft.Mark(SetKey(set), kind.IdOf(gone));
        }
    }
}
