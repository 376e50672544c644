namespace OverlayNet.Contracts.Input;

/// <summary>Checks nesting and the length of lists and mappings while <see cref="LenientYaml"/> skims a text. Builds no tree.</summary>
/// <param name="placeOf">The place of an offset in the text.</param>
internal sealed class YamlOutline(InputLimit? entries, Func<int, Place> placeOf)
{
    private readonly Stack<(int Indent, int Count)> _open = new();

    public void BeginDocument() => _open.Clear();

    /// <summary>A key or a list dash outside brackets.</summary>
    public void BlockEntry(int offset, int column, bool isDash)
    {
        // A list may be indented as far as its key.
        var indent = (2 * column) + (isDash ? 1 : 0);
        while (_open.TryPeek(out var inner) && inner.Indent > indent)
            _open.Pop();
        if (!_open.TryPeek(out var parent) || parent.Indent < indent)
            Open(offset, indent);
        Entry(offset);
    }

    public void Open(int offset, int indent = int.MaxValue)
    {
        if (_open.Count > InputLimit.Depth.Max)
            throw InputLimit.Depth.Exceeded(placeOf(offset));
        _open.Push((indent, 0));
    }

    public void Close() => _open.Pop();

    /// <summary>One more in the innermost list or mapping.</summary>
    public void Entry(int offset)
    {
        var (indent, count) = _open.Pop();
        if (count >= entries?.Max)
            throw entries!.Exceeded(placeOf(offset));
        _open.Push((indent, count + 1));
    }
}
