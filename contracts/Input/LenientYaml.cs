using System.Text;

namespace OverlayNet.Contracts.Input;

/// <summary>
/// Compose's YAML parser accepts more than YamlDotNet: any indentation inside brackets and quotes, a comment without a space before it,
/// a plain <c>-</c> in brackets, the escape <c>\'</c>, and blank lines with any whitespace. This rewrites them, and keeps the line numbers.
/// </summary>
internal sealed class LenientYaml(string text, YamlOutline? outline)
{
    private const int MinRoom = 1 << 16;
    private readonly StringBuilder _result = new();
    private int _at, _copied, _lineStart;

    // The column of the last key or list dash.
    private int _parent = -1;

    /// <returns>Null: there is nothing to rewrite, or a bracket or quote is not closed.</returns>
    public static string? Rewrite(string text) => new LenientYaml(text + '\n', null).Read();

    /// <summary>Reports the structure, up to the first bracket or quote that is not closed.</summary>
    /// <exception cref="InputException">It exceeds a limit.</exception>
    public static void Skim(string text, YamlOutline outline) => new LenientYaml(text + '\n', outline).Read();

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
            else if (rest[0] is '\n' or '#')
                NextLine();
            else if (column == 0 && rest is ['-', '-', '-', ..] or ['.', '.', '.', ..] or ['%', ..])
            {
                outline?.BeginDocument();
                NextLine();
            }
            else if (rest is ['-' or '?', ' ' or '\n', ..])
                BeginEntry(column, _at + 1, isDash: rest[0] == '-');
            else if (rest[0] is '&' or '!')
                _at += rest.IndexOfAny(" \t\n");
            else if (rest[0] is not ('"' or '\'' or '[' or '{'))
                ReadPlain(column);
            else if (!ReadEnclosed())
                return null;
            else if (text.AsSpan(_at).TrimStart(' ') is [':', .. var value])
                BeginEntry(column, text.Length - value.Length);
            // As after a missing quote. The strict parser's error is nearer to the cause.
            else if (text.AsSpan(_at).TrimStart(" \t")[0] is not ('\n' or '#'))
                return null;
        }
        return _copied == 0 ? null : _result.Append(text.AsSpan(_copied..^1)).ToString();
    }

    private void BeginEntry(int column, int valueAt, bool isDash = false)
    {
        outline?.BlockEntry(_at, column, isDash);
        (_parent, _at) = (column, valueAt);
    }

    /// <summary>Reads a key, or a plain value or block of text with all its lines.</summary>
    private void ReadPlain(int column)
    {
        var end = _at;
        while (text.AsSpan(end) is not (['\n', ..] or [':', ' ' or '\t' or '\n', ..] or [' ' or '\t', '#', ..]))
            end++;
        if (text[end] == ':')
        {
            Insert(end, text[_at] == '*' ? " " : "");
            BeginEntry(column, end + 1);
            return;
        }
        var isBlock = text[_at] is '|' or '>';
        Insert(_at, isBlock && column == _parent ? " " : "");
        if (isBlock && text.AsSpan(_at + 1).TrimStart("+-123456789") is ['#', ..] comment)
            Insert(text.Length - comment.Length, " ");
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
            if (quote == '\0')
                outline?.Close();
            (depth, quote, previous) = (quote == '\0' ? depth - 1 : depth, '\0', ']');
            Insert(_at, text[_at] == '#' ? " " : "");
        }

        void Take(char letter)
        {
            var beginsValue = previous is '[' or '{' or ',' or ':';
            if (depth > 0 && previous is '[' or '{' or ',')
                outline?.Entry(_at - 1);
            if (beginsValue && letter is '&' or '!')
            {
                // The value itself follows its anchor or tag.
                (_at, previous) = (_at + text.AsSpan(_at).IndexOfAny(" \t\n,]}"), ':');
                return;
            }
            if (letter is '[' or '{')
            {
                outline?.Open(_at - 1);
                depth++;
            }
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
}
