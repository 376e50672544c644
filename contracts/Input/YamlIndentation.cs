namespace OverlayNet.Contracts.Input;

/// <summary>
/// YAML forbids tabs as indentation, but editors insert them. A file that is indented only with tabs has one meaning, and is converted. In
/// any other file a tab may be valid, as in a block of text, so it is named only where it causes a problem.
/// </summary>
internal sealed class YamlIndentation
{
    // By line: the width of an indentation that has a tab.
    private readonly Dictionary<int, int> _tabbed = [];
    private readonly string _file;
    private readonly bool _isConverted;

    public YamlIndentation(string file, string text)
    {
        (_file, Text) = (file, text);
        var lines = new TextLines(file, text, InputLimit.Items);
        if (!text.Contains('\t', StringComparison.Ordinal))
            return;
        var (number, hasSpaces) = (0, false);
        foreach (var range in text.AsSpan().Split('\n'))
        {
            var rest = text.AsSpan(range).TrimStart(" \t");
            var indent = text.AsSpan(range)[..^rest.Length];
            number++;
            hasSpaces |= indent.Contains(' ') && !rest.IsWhiteSpace();
            if (indent.Contains('\t'))
                _tabbed[number] = indent.Length;
        }
        _isConverted = _tabbed.Count > 0 && !hasSpaces;
        if (_isConverted)
            Text = string.Concat(lines.All().Select(line => $"{new string(' ', 2 * (line.Place.Column - 1))}{line.Text}\n"));
    }

    /// <summary>What to give to the parser.</summary>
    public string Text { get; }

    /// <summary>The place in the file of a position in <see cref="Text"/>.</summary>
    public Place PlaceOf(int line, int column) =>
        new(_file, line, Math.Max(1, column - (_isConverted ? _tabbed.GetValueOrDefault(line) : 0)));

    /// <summary>The same for an offset, by scanning the text before it.</summary>
    public Place PlaceOf(int offset) => PlaceOf(Text.AsSpan(0, offset).Count('\n') + 1, offset - Text.AsSpan(0, offset).LastIndexOf('\n'));

    /// <returns>Null: the line is not indented with a tab, or all are.</returns>
    public Problem? TabIn(int line) => _isConverted || !_tabbed.ContainsKey(line)
        ? null
        : new Problem(new Place(_file, line, 1), "this line is indented with a tab, but other lines use spaces",
            "indent every line with spaces");
}
