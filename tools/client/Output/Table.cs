using OverlayNet.Contracts;

namespace OverlayNet.Tools.Output;

/// <summary>
/// Columns aligned with three spaces between them, as Docker's commands print. On a terminal columns that say nothing are left out and long
/// cells are cut, so that no line wraps; pipes get everything.
/// </summary>
internal sealed class Table(params string[] headers)
{
    private const string Gap = "   ";
    private const int MinWidth = 12;
    private readonly List<string[]> _rows = [Array.ConvertAll(headers, Printable.Line)];

    /// <summary>Without the headers.</summary>
    public IEnumerable<string[]> Rows => _rows.Skip(1);

    public void Add(params string[] cells)
    {
        if (cells.Length != headers.Length)
            throw new ArgumentException($"{cells.Length} cells for {headers.Length} columns", nameof(cells));
        _rows.Add(Array.ConvertAll(cells, Printable.Line));
    }

    public void Write(TextWriter output, string indent = "") => Write(output, indent, Terminal.WidthOf(output), Terminal.HasColour);

    /// <param name="terminal">Columns that there are; null: any number, and nothing is left out.</param>
    internal void Write(TextWriter output, string indent, int? terminal, bool colour)
    {
        var columns = Enumerable.Range(0, headers.Length).Where(
            column => terminal is null || column == 0 || _rows.Count == 1 || Rows.Any(row => row[column] is not ("" or "-"))).ToList();
        var widths = columns.Select(column => _rows.Max(row => row[column].Length)).ToArray();
        if (terminal is { } room)
            Fit(widths, room - indent.Length);
        foreach (var row in _rows)
        {
            var cells = columns.Select(
                (column, place) => Cell(row[column], widths[place], terminal is not null, colour && row != _rows[0]));
            Terminal.Unfiltered(output).WriteLine((indent + string.Join(Gap, cells)).TrimEnd());
        }
    }

    private static string Cell(string text, int width, bool isTerminal, bool colour)
    {
        var cell = (isTerminal && text.Length > width ? text[..(width - 1)] + "…" : text).PadRight(width);
        return isTerminal && colour ? Terminal.Colour(cell, text) : cell;
    }

    /// <summary>Takes from the widest column until all fit, or none is wide any more.</summary>
    private static void Fit(int[] widths, int room)
    {
        while (widths.Sum() + ((widths.Length - 1) * Gap.Length) > room && widths.Max() is > MinWidth and var widest)
            widths[Array.IndexOf(widths, widest)]--;
    }
}
