using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace OverlayNet.Tools.Capture.Flows;

/// <summary>A dictionary of bounded size. When it is full, it forgets the half that has been used least recently.</summary>
/// <param name="forgotten">Gets each entry that is dropped.</param>
internal sealed class RecentTable<TKey, TValue>(Action<TKey, TValue>? forgotten = null) where TKey : notnull
{
    public const int Capacity = 32768;
    private Dictionary<TKey, TValue> _recent = [], _older = [];

    /// <summary>It has had to drop entries.</summary>
    public bool HasOverflowed { get; private set; }

    public bool TryGet(TKey key, [MaybeNullWhen(false)] out TValue value)
    {
        if (_recent.TryGetValue(key, out value))
            return true;
        if (!_older.Remove(key, out value))
            return false;
        Add(key, value);
        return true;
    }

    public bool Contains(TKey key) => _recent.ContainsKey(key) || _older.ContainsKey(key);

    public void Set(TKey key, TValue value)
    {
        ref var slot = ref CollectionsMarshal.GetValueRefOrNullRef(_recent, key);
        if (!Unsafe.IsNullRef(ref slot))
        {
            slot = value;
            return;
        }
        _older.Remove(key);
        Add(key, value);
    }

    public void ForgetAll()
    {
        Forget(_older);
        Forget(_recent);
    }

    private void Add(TKey key, TValue value)
    {
        if (_recent.Count >= Capacity / 2)
        {
            HasOverflowed |= _older.Count > 0;
            Forget(_older);
            (_recent, _older) = (_older, _recent);
        }
        _recent[key] = value;
    }

    private void Forget(Dictionary<TKey, TValue> entries)
    {
        foreach (var (key, value) in entries)
            forgotten?.Invoke(key, value);
        entries.Clear();
    }
}
