using System.Globalization;
using System.Text;

namespace OverlayNet.Contracts.Input;

/// <summary>HCL as Consul's configuration has it (version 1): keys with values, and blocks, which may be repeated.</summary>
public sealed class HclTree
{
    private readonly string _text;
    private readonly TextLines _lines;
    private int _at, _values;

    private HclTree(string file, string text) => (_text, _lines) = (text, new TextLines(file, text, InputLimit.Items));

    /// <returns>Null: it cannot be read, which is among the problems.</returns>
    /// <exception cref="InputException">The text exceeds a limit.</exception>
    public static MapNode? Read(string file, string text, List<Problem> problems)
    {
        var tree = new HclTree(file, text);
        try
        {
            return tree.Body(end: null, 0);
        }
        catch (FormatException e)
        {
            problems.Add(new Problem(tree.Here(), $"invalid HCL: {e.Message}",
                "check the 'key = value' syntax, braces and quotation marks on this line and the previous line"));
            return null;
        }
    }

    private Place Here() => _lines.At(Math.Min(_at, _text.Length));

    private MapNode Body(char? end, int depth)
    {
        var place = Here();
        var entries = new List<MapEntry>();
        while (true)
        {
            Skip();
            if (_at == _text.Length ? end is null : _text[_at] == end)
            {
                _at++;
                return new MapNode(place, entries);
            }
            if (_at == _text.Length)
                throw new FormatException($"'{end}' is missing");
            if (_text[_at] == ',')
            {
                _at++;
                continue;
            }
            var at = Here();
            var key = Word();
            Skip();
            if (_at < _text.Length && _text[_at] is '=' or ':')
            {
                _at++;
                entries.Add(new MapEntry(at, key, Value(depth + 1)));
                continue;
            }
            // service "web" { ... }: a label is a key of its own around the block.
            var labels = new List<string>();
            while (_at < _text.Length && _text[_at] != '{')
            {
                labels.Add(Word());
                InputLimit.Depth.Check(at, depth + labels.Count);
                Skip();
            }
            FileNode block = Value(depth + labels.Count + 1);
            foreach (var label in Enumerable.Reverse(labels))
                block = new MapNode(at, [new MapEntry(at, label, block)]);
            entries.Add(new MapEntry(at, key, block));
        }
    }

    private FileNode Value(int depth)
    {
        Skip();
        var place = Here();
        InputLimit.Depth.Check(place, depth);
        InputLimit.Items.Check(place, ++_values);
        if (_at == _text.Length)
            throw new FormatException("a value is missing");
        if (_text[_at] == '{')
        {
            _at++;
            return Body('}', depth) with { Place = place };
        }
        if (_text[_at] == '[')
        {
            _at++;
            var items = new List<FileNode>();
            while (true)
            {
                Skip();
                if (_at == _text.Length)
                    throw new FormatException("']' is missing");
                if (_text[_at] == ']')
                {
                    _at++;
                    return new ListNode(place, items);
                }
                if (_text[_at] == ',')
                    _at++;
                else
                    items.Add(Value(depth + 1));
            }
        }
        if (_text.AsSpan(_at).StartsWith("<<", StringComparison.Ordinal))
            return new TextNode(place, Heredoc(), IsQuoted: true);
        var isQuoted = _text[_at] == '"';
        var word = Word();
        if (!isQuoted && word is ['0', ..] and { Length: <= 10 } && word.All(digit => digit is >= '0' and <= '7'))
            word = Convert.ToInt32(word, 8).ToString(CultureInfo.InvariantCulture);
        return !isQuoted && word is ['0', 'x' or 'X', .. var digits]
            && uint.TryParse(digits, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out var number)
                ? new TextNode(place, number.ToString(CultureInfo.InvariantCulture))
                : new TextNode(place, word, isQuoted);
    }

    private string Word()
    {
        if (_text[_at] == '"')
            return Quoted();
        var begin = _at;
        while (_at < _text.Length && (char.IsLetterOrDigit(_text[_at]) || _text[_at] is '_' or '-' or '.' or '+'))
            _at++;
        return _at > begin ? _text[begin.._at] : throw new FormatException($"'{_text[_at]}' is not expected here");
    }

    private string Quoted()
    {
        var (text, braces) = (new StringBuilder(), 0);
        for (_at++; _at < _text.Length && _text[_at] != '\n'; _at++)
        {
            // Quotation marks inside ${...} do not end the string.
            braces += _text[_at] switch { '{' when braces > 0 || _text[_at - 1] == '$' => 1, '}' when braces > 0 => -1, _ => 0 };
            if (_text[_at] == '"' && braces == 0)
            {
                _at++;
                return text.ToString();
            }
            if (_text[_at] != '\\' || _at + 1 == _text.Length)
            {
                text.Append(_text[_at]);
                continue;
            }
            _at++;
            text.Append(Escaped());
        }
        throw new FormatException("a quotation mark is never closed");
    }

    /// <summary>Reads what follows a backslash, as in Go, and stops at its last character.</summary>
    private string Escaped()
    {
        var bytes = new List<byte>();
        for (; ByteOf(_text.AsSpan(_at)) is { } value; _at += 4)
        {
            bytes.Add(value);
            if (_text.AsSpan(_at + 3) is not ['\\', .. var next] || ByteOf(next) is null)
            {
                _at += 2;
                return Encoding.UTF8.GetString([.. bytes]);
            }
        }
        var rest = _text.AsSpan(_at);
        var digits = rest[0] switch { 'u' => 4, 'U' => 8, _ => 0 };
        if (digits < rest.Length
            && uint.TryParse(rest.Slice(1, digits), NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out var code))
        {
            _at += digits;
            return Rune.IsValid(code) ? new Rune(code).ToString() : $"{(char)code}";
        }
        return $"{("abfnrtv".IndexOf(rest[0]) is >= 0 and var control ? "\a\b\f\n\r\t\v"[control] : rest[0])}";
    }

    /// <summary>A hexadecimal or octal escape, which stands for one byte of UTF-8.</summary>
    private static byte? ByteOf(ReadOnlySpan<char> escape) => escape switch
    {
        ['x', var high, var low, ..] when char.IsAsciiHexDigit(high) && char.IsAsciiHexDigit(low) => Convert.FromHexString(escape[1..3])[0],
        [>= '0' and <= '3', >= '0' and <= '7', >= '0' and <= '7', ..] => Convert.ToByte(escape[..3].ToString(), 8),
        _ => null,
    };

    /// <summary><c>&lt;&lt;END</c> up to a line with that word; with a hyphen, indented.</summary>
    private string Heredoc()
    {
        var (end, body) = (_at - 1, new List<string>());
        var first = NextLine()!;
        var isIndented = first.StartsWith("<<-", StringComparison.Ordinal);
        var word = first[(isIndented ? 3 : 2)..].Trim();
        for (var line = NextLine(); line?.Trim() != word; line = NextLine())
            body.Add(line ?? throw new FormatException($"the heredoc has no closing '{word}' line"));
        _at = end;
        var indent = isIndented
            ? body.Where(line => line.Trim().Length > 0).Select(line => line.Length - line.TrimStart().Length).DefaultIfEmpty().Min()
            : 0;
        return string.Join('\n', body.Select(line => line[Math.Min(indent, line.Length)..]));

        string? NextLine()
        {
            var start = end + 1;
            if (start > _text.Length)
                return null;
            end = _text.IndexOf('\n', start) is >= 0 and var found ? found : _text.Length;
            return _text[start..end];
        }
    }

    private void Skip()
    {
        while (_at < _text.Length)
        {
            if (char.IsWhiteSpace(_text[_at]))
                _at++;
            else if (_text[_at] == '#' || _text.AsSpan(_at).StartsWith("//", StringComparison.Ordinal))
                _at = _text.IndexOf('\n', _at) is var end and >= 0 ? end : _text.Length;
            else if (_text.AsSpan(_at).StartsWith("/*", StringComparison.Ordinal))
                _at = _text.IndexOf("*/", _at + 2, StringComparison.Ordinal) is var end and >= 0
                    ? end + 2
                    : throw new FormatException("a comment is never closed");
            else
                return;
        }
    }
}
