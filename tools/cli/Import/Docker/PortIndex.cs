namespace OverlayNet.Tools.Import.Docker;

/// <summary>Finds the items whose port ranges overlap a range. It is an interval tree over a sorted array.</summary>
internal sealed class PortIndex<T>
{
    private readonly (PortRange Range, T Item)[] _entries;

    // At the middle of each part of the array: the highest port in that part.
    private readonly int[] _highest;

    public PortIndex(IEnumerable<T> items, Func<T, PortRange> rangeOf)
    {
        _entries = [.. items.Select(item => (Range: rangeOf(item), item)).OrderBy(entry => entry.Range.First)];
        _highest = new int[_entries.Length];
        Fill(0, _entries.Length);
    }

    /// <summary>In the order of their first ports.</summary>
    public IEnumerable<T> Overlapping(PortRange range) => Search(range, 0, _entries.Length);

    private int Fill(int start, int end)
    {
        var middle = (start + end) / 2;
        return start == end ? 0
            : _highest[middle] = Math.Max(_entries[middle].Range.Last, Math.Max(Fill(start, middle), Fill(middle + 1, end)));
    }

    private IEnumerable<T> Search(PortRange range, int start, int end)
    {
        var middle = (start + end) / 2;
        if (start == end || _highest[middle] < range.First || _entries[start].Range.First > range.Last)
            yield break;
        foreach (var item in Search(range, start, middle))
            yield return item;
        if (_entries[middle].Range.Overlaps(range))
            yield return _entries[middle].Item;
        foreach (var item in Search(range, middle + 1, end))
            yield return item;
    }
}
