using System.Collections.Immutable;

namespace OverlayNet.Daemon.Registry;

/// <summary>An immutable map from keys to ids. It is sorted, so it also finds the keys that begin with one another.</summary>
internal sealed class KeyIndex
{
    /// <summary>Sorts after every character of a key or an id.</summary>
    private const string End = "\uffff";
    private readonly ImmutableSortedSet<Entry> _entries;

    private KeyIndex(ImmutableSortedSet<Entry> entries) => _entries = entries;

    public int Count => _entries.Count;

    public static KeyIndex Of<T>(IEnumerable<KeyValuePair<string, T>> objects, Func<T, IEnumerable<string>> keysOf) =>
        new([.. objects.SelectMany(one => keysOf(one.Value).Select(key => new Entry(key, one.Key)))]);

    /// <summary>Replaces the keys of one id.</summary>
    public KeyIndex With(string id, string[] before, string[] after) => before.SequenceEqual(after) ? this : new(_entries
        .Except(before.Except(after).Select(key => new Entry(key, id))).Union(after.Except(before).Select(key => new Entry(key, id))));

    /// <returns>Ids in ordinal order.</returns>
    public IEnumerable<string> Exactly(string key) => Between(Position(key, ""), Position(key, End));

    public int CountOf(string key) => Position(key, End) - Position(key, "");

    /// <summary>The ids of the keys that begin with this one, and of those that it begins with. An id may come several times.</summary>
    public IEnumerable<string> Overlapping(string key)
    {
        var first = Position(key, "");
        foreach (var id in Between(first, Position(key + End, "")))
            yield return id;
        // A stored beginning of the key is also a beginning of the key's predecessor.
        while (first > 0)
        {
            key = key[..key.AsSpan().CommonPrefixLength(_entries[first - 1].Key)];
            first = Position(key, "");
            foreach (var id in Between(first, Position(key, End)))
                yield return id;
        }
    }

    private int Position(string key, string id) => _entries.IndexOf(new Entry(key, id)) is var found && found < 0 ? ~found : found;

    private IEnumerable<string> Between(int first, int end)
    {
        for (var position = first; position < end; position++)
            yield return _entries[position].Id;
    }

    private sealed record Entry(string Key, string Id) : IComparable<Entry>
    {
        public int CompareTo(Entry? other) =>
            string.CompareOrdinal(Key, other!.Key) is not 0 and var order ? order : string.CompareOrdinal(Id, other.Id);
    }
}
