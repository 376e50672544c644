using System.Text;
using System.Text.RegularExpressions;

namespace OverlayNet.Contracts.Input;

/// <summary>
/// Compose's YAML parser accepts more than YamlDotNet: any indentation inside brackets and quotes, a comment without a space before it,
/// a plain <c>-</c> in brackets, the escape <c>\'</c>, and blank lines with any whitespace. This rewrites them, and keeps the line numbers.
/// </summary>
internal sealed partial class LenientYaml(string text)
{
    private const int MinRoom = 1 << 16;
    private readonly StringBuilder _result = new();
    private int _at, _copied, _lineStart;

    // The column of the last key or list dash.
    private int _parent = -1;

    /// <returns>Null: there is nothing to rewrite, or a bracket or quote is not closed.</returns>
    public static string? Rewrite(string text) => new LenientYaml(text + '\n').Read();

    private string? Read()
    {
        while (_at < text.Length)
        {
            var rest = text.AsSpan(_at);
            var column = _at - _lineStart;
            if (column == 0 && rest.TrimStart(" \t") is ['\n' or '#', ..] blank && rest[..^blank.Length].Contains('\t'))
                Remove(rest.Length - blank.Length);
            else if (rest[0] is ' ' or '\t')
                _at++;
            else if (rest[0] is '\n' or '#' || (column == 0 && rest is ['-', '-', '-', ..] or ['.', '.', '.', ..] or ['%', ..]))
                NextLine();
            else if (rest is ['-' or '?', ' ' or '\n', ..])
                (_parent, _at) = (column, _at + 1);
            else if (rest[0] is '&' or '!')
                _at += rest.IndexOfAny(" \t\n");
            else if (rest[0] is not ('"' or '\'' or '[' or '{'))
                ReadPlain(column);
            else if (!ReadEnclosed())
                return null;
            else if (text.AsSpan(_at).TrimStart(' ') is [':', .. var value])
                (_parent, _at) = (column, text.Length - value.Length);
            // As after a missing quote. The strict parser's error is nearer to the cause.
            else if (text.AsSpan(_at).TrimStart(" \t")[0] is not ('\n' or '#'))
                return null;
        }
        return _copied == 0 ? null : _result.Append(text.AsSpan(_copied..^1)).ToString();
    }

    /// <summary>Reads a key, or a plain value or block of text with all its lines.</summary>
    private void ReadPlain(int column)
    {
        var end = PlainEnd().Match(text, _at).Index;
        if (text[end] == ':')
        {
            Insert(end, text[_at] == '*' ? " " : "");
            (_parent, _at) = (column, end + 1);
            return;
        }
        var isBlock = text[_at] is '|' or '>';
        Insert(_at, isBlock && column == _parent ? " " : "");
        for (NextLine(); isBlock && _at < text.Length && text[_at + Indentation()] == '\n'; NextLine())
            Remove(Indentation());
        while (_at < text.Length && Indentation() is var width && (width > _parent || text[_at + width] == '\n'))
            NextLine();
    }

    /// <summary>Reads a value in brackets or quotes.</summary>
    private bool ReadEnclosed()
    {
        // 'previous' is the last character outside quotes that is not a space.
        var (depth, quote, previous) = (0, '\0', '[');
        do
        {
            var letter = text[_at++];
            if (_at == text.Length || _result.Length - _copied > text.Length + MinRoom)
                return false;
            if (letter == '\n')
            {
                _lineStart = _at;
                Insert(_at, new string(' ', Math.Max(0, _parent + 1 - Indentation())));
            }
            else if ((quote, letter, text[_at]) is ('"', '\\', '\''))
            {
                _at--;
                Remove(1);
            }
            else if ((quote, letter, text[_at]) is ('"', '\\', not '\n') or ('\'', '\'', '\''))
                _at++;
            else if (quote != '\0' ? letter == quote : letter is ']' or '}')
                Close();
            else if (quote == '\0' && letter == '#' && (char.IsWhiteSpace(text[_at - 2]) || _copied == _at - 1))
                _at = text.IndexOf('\n', _at);
            else if (quote == '\0' && !char.IsWhiteSpace(letter))
                Take(letter);
        }
        while (depth > 0 || quote != '\0');
        return true;

        void Close()
        {
            (depth, quote, previous) = (quote == '\0' ? depth - 1 : depth, '\0', ']');
            Insert(_at, text[_at] == '#' ? " " : "");
        }

        void Take(char letter)
        {
            var beginsValue = previous is '[' or '{' or ',' or ':';
            if (letter is '[' or '{')
                depth++;
            else if (beginsValue && letter is '"' or '\'')
                quote = letter;
            else if (beginsValue && letter == '-' && text[_at] is ',' or ']' or '}')
            {
                Insert(_at - 1, "'");
                Insert(_at, "'");
            }
            Insert(_at, letter is '[' or '{' or ',' && text[_at] == '#' ? " " : "");
            // Inside a word, a colon is an ordinary character.
            previous = letter == ':' && previous != ']' && !char.IsWhiteSpace(text[_at]) ? '_' : letter;
        }
    }

    private int Indentation() => text.AsSpan(_at).IndexOfAnyExcept(' ');

    private void NextLine() => _at = _lineStart = text.IndexOf('\n', _at) + 1;

    private void Remove(int count)
    {
        if (count == 0)
            return;
        _result.Append(text.AsSpan(_copied.._at));
        _copied = _at += count;
    }

    private void Insert(int position, string addition)
    {
        if (addition.Length == 0)
            return;
        _result.Append(text.AsSpan(_copied..position)).Append(addition);
        _copied = position;
    }

    [GeneratedRegex(@":[ \t\n]|[ \t]#|\n")]
    private static partial Regex PlainEnd();
}
