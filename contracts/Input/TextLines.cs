namespace OverlayNet.Contracts.Input;

/// <summary>Finds the line and column of offsets in a text. It continues from the previous offset, so a parser pays for one scan.</summary>
public sealed class TextLines
{
    private readonly string _file, _text;
    private int _offset, _line = 1, _lineStart;

    /// <summary>Counts lines and separators first, which refuses an oversized file much sooner than a parser could.</summary>
    /// <exception cref="InputException">There are more than <paramref name="items"/> allows.</exception>
    public TextLines(string file, string text, InputLimit items)
    {
        (_file, _text) = (file, text);
        for (var (at, count) = (0, 0); text.AsSpan(at).IndexOfAny(",\n[{-") is >= 0 and var next;)
        {
            at += next + 1;
            if (text.AsSpan(at - 1) is ['\n', ..] or [',' or '[' or '{', not '\n', ..] or ['-', ' ', ..] && ++count > items.Max)
                throw items.Exceeded(At(at - 1));
        }
    }

    /// <param name="offset">Not before the previous one.</param>
    public Place At(int offset)
    {
        var passed = _text.AsSpan(_offset..offset);
        if (passed.LastIndexOf('\n') is >= 0 and var last)
            (_line, _lineStart) = (_line + passed.Count('\n'), _offset + last + 1);
        _offset = offset;
        return new Place(_file, _line, offset - _lineStart + 1);
    }

    /// <summary>The lines without their indentation, each with the place where it begins.</summary>
    public IEnumerable<(Place Place, string Text)> All()
    {
        for (var (start, number) = (0, 1); start < _text.Length; number++)
        {
            var end = _text.IndexOf('\n', start) is >= 0 and var found ? found : _text.Length;
            var line = _text.AsSpan(start..end).TrimStart(" \t").ToString();
            yield return (new Place(_file, number, end - start - line.Length + 1), line);
            start = end + 1;
        }
    }
}
