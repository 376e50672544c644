using System.Collections.Immutable;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// Changes an index of a snapshot, from a key to a set of ids. Each set that was touched becomes a new object, by which planners know of a
/// change; it is copied once, however many ids come or go.
/// </summary>
internal sealed class IndexBuilder(ImmutableDictionary<string, ImmutableHashSet<string>> from)
{
    private readonly Dictionary<string, ImmutableHashSet<string>.Builder> _touched = [];

    public IndexBuilder()
        : this(ImmutableDictionary<string, ImmutableHashSet<string>>.Empty)
    {
    }

    public void Add(string key, string id) => Of(key).Add(id);

    public void Remove(string key, string id) => Of(key).Remove(id);

    public ImmutableDictionary<string, ImmutableHashSet<string>> ToImmutable()
    {
        var index = from.ToBuilder();
        foreach (var (key, ids) in _touched)
        {
            if (ids.Count == 0)
                index.Remove(key);
            else
                index[key] = ids.ToImmutable();
        }
        return index.ToImmutable();
    }

    private ImmutableHashSet<string>.Builder Of(string key) =>
        _touched.TryGetValue(key, out var ids) ? ids : _touched[key] = from.GetValueOrDefault(key, []).ToBuilder();
}
