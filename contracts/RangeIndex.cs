namespace OverlayNet.Contracts;

/// <summary>Finds the items whose ranges of ports or addresses overlap a range. It is an interval tree over a sorted array.</summary>
public sealed class RangeIndex<T>
{
    private readonly (UInt128 First, UInt128 Last, T Item)[] _entries;

    // At the middle of each part of the array: the highest number in that part.
    private readonly UInt128[] _highest;

    public RangeIndex(IEnumerable<T> items, Func<T, IEnumerable<(UInt128 First, UInt128 Last)>> rangesOf)
    {
        _entries = [.. items.SelectMany(rangesOf, (item, range) => (range.First, range.Last, item)).OrderBy(entry => entry.First)];
        _highest = new UInt128[_entries.Length];
        Fill(0, _entries.Length);
    }

    /// <summary>In the order of their first numbers.</summary>
    public IEnumerable<T> Overlapping((UInt128 First, UInt128 Last) range) => Search(range, 0, _entries.Length);

    private UInt128 Fill(int start, int end)
    {
        var middle = (start + end) / 2;
        return start == end ? 0
            : _highest[middle] = UInt128.Max(_entries[middle].Last, UInt128.Max(Fill(start, middle), Fill(middle + 1, end)));
    }

    private IEnumerable<T> Search((UInt128 First, UInt128 Last) range, int start, int end)
    {
        var middle = (start + end) / 2;
        if (start == end || _highest[middle] < range.First || _entries[start].First > range.Last)
            yield break;
        foreach (var item in Search(range, start, middle))
            yield return item;
        if (_entries[middle].First <= range.Last && range.First <= _entries[middle].Last)
            yield return _entries[middle].Item;
        foreach (var item in Search(range, middle + 1, end))
            yield return item;
    }
}
