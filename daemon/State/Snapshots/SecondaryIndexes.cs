using System.Collections.Immutable;

namespace OverlayNet.Daemon.Registry;

/// <summary>Finds the objects of a kind by other keys than their id and name. <see cref="SnapshotQueries"/> defines them.</summary>
internal sealed class SecondaryIndex<T>(ObjectKind<T> kind, Func<T, IEnumerable<string>> keysOf) where T : class
{
    public KeyIndex In(Snapshot snapshot) => snapshot.IndexesOf(kind).Get(keysOf, snapshot.All(kind));

    public IEnumerable<T> Exactly(Snapshot snapshot, string key) => In(snapshot).Exactly(key).Select(id => snapshot.All(kind)[id]);

    public IEnumerable<T> Overlapping(Snapshot snapshot, params IEnumerable<string> keys) =>
        keys.SelectMany(key => In(snapshot).Overlapping(key)).Distinct().Select(id => snapshot.All(kind)[id]);
}

/// <summary>
/// The secondary indexes of one version of one kind's objects. Each is built at its first use and updated from then on, so a node
/// pays only for those that it uses.
/// </summary>
internal sealed class SecondaryIndexes
{
    private ImmutableDictionary<Delegate, KeyIndex> _built =
        ImmutableDictionary.Create<Delegate, KeyIndex>(ReferenceEqualityComparer.Instance);

    public KeyIndex Get<T>(Func<T, IEnumerable<string>> keysOf, ImmutableDictionary<string, T> objects) =>
        _built.GetValueOrDefault(keysOf) ?? ImmutableInterlocked.GetOrAdd(ref _built, keysOf, KeyIndex.Of(objects, keysOf));

    /// <summary>For the next version, which <see cref="Update"/> may change until a snapshot has it.</summary>
    public SecondaryIndexes Copy() => new() { _built = _built };

    /// <summary>Takes one object's change; a version is null where the object does not exist.</summary>
    public void Update<T>(string id, T? before, T? after) where T : class
    {
        foreach (var (keysOf, index) in _built)
            _built = _built.SetItem(keysOf, index.With(id, Apply(keysOf, before), Apply(keysOf, after)));

        static string[] Apply(Delegate keysOf, T? value) => value is null ? [] : [.. ((Func<T, IEnumerable<string>>)keysOf)(value)];
    }
}
