using System.Globalization;
using System.Text;
using OverlayNet.Tools.Files;

namespace OverlayNet.Tools.Import.Consul;

/// <summary>HCL as Consul's configuration has it (version 1): keys with values, and blocks, which may be repeated.</summary>
internal sealed class HclTree
{
    private const int MaxDepth = 64;
    private readonly string _file, _text;
    private int _at;

    private HclTree(string file, string text) => (_file, _text) = (file, text);

    /// <returns>Null: it cannot be read, which is among the problems.</returns>
    public static MapNode? Read(string file, string text, List<Problem> problems)
    {
        var tree = new HclTree(file, text);
        try
        {
            return tree.Body('\0', 0);
        }
        catch (FormatException e)
        {
            problems.Add(new Problem(tree.Here(), $"invalid HCL: {e.Message}",
                "check the 'key = value' syntax, braces and quotation marks on this line and the previous line"));
            return null;
        }
    }

    private Place Here() => PlaceOf(Math.Min(_at, _text.Length));

    private Place PlaceOf(int at) => new(_file, _text.AsSpan(0, at).Count('\n') + 1, at - _text.AsSpan(0, at).LastIndexOf('\n'));

    private MapNode Body(char end, int depth)
    {
        var place = Here();
        var entries = new List<MapEntry>();
        while (true)
        {
            Skip();
            if (_at == _text.Length ? end == '\0' : _text[_at] == end)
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
                Skip();
            }
            FileNode block = Value(depth + 1);
            foreach (var label in Enumerable.Reverse(labels))
                block = new MapNode(at, [new MapEntry(at, label, block)]);
            entries.Add(new MapEntry(at, key, block));
        }
    }

    private FileNode Value(int depth)
    {
        if (depth > MaxDepth)
            throw new FormatException("blocks or lists are nested too deeply");
        Skip();
        var place = Here();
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
        return new TextNode(place, Word(), isQuoted);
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
        var text = new StringBuilder();
        for (_at++; _at < _text.Length && _text[_at] != '\n'; _at++)
        {
            if (_text[_at] == '"')
            {
                _at++;
                return text.ToString();
            }
            if (_text[_at] != '\\' || _at + 1 == _text.Length)
            {
                text.Append(_text[_at]);
                continue;
            }
            var letter = _text[++_at];
            if (letter == 'u' && _at + 4 < _text.Length
                && ushort.TryParse(_text.AsSpan(_at + 1, 4), NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out var code))
            {
                text.Append((char)code);
                _at += 4;
            }
            else
            {
                text.Append(letter switch { 'n' => '\n', 't' => '\t', 'r' => '\r', _ => letter });
            }
        }
        throw new FormatException("a quotation mark is never closed");
    }

    /// <summary><c>&lt;&lt;END</c> up to a line with that word; with a hyphen, indented.</summary>
    private string Heredoc()
    {
        var lines = _text[_at..].ReplaceLineEndings("\n").Split('\n');
        var isIndented = lines[0].StartsWith("<<-", StringComparison.Ordinal);
        var word = lines[0][(isIndented ? 3 : 2)..].Trim();
        var end = Array.FindIndex(lines, 1, line => line.Trim() == word);
        if (end < 0)
            throw new FormatException($"the heredoc has no closing '{word}' line");
        var body = lines[1..end];
        // Its line endings may have been longer.
        for (var line = 0; line < end; line++)
            _at = _text.IndexOf('\n', _at) + 1;
        _at = _text.IndexOf(word, _at, StringComparison.Ordinal) + word.Length;
        var indent = isIndented
            ? body.Where(line => line.Trim().Length > 0).Select(line => line.Length - line.TrimStart().Length).DefaultIfEmpty().Min()
            : 0;
        return string.Join('\n', body.Select(line => line[Math.Min(indent, line.Length)..]));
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
