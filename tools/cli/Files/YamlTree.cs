using OverlayNet.Kernel;
using YamlDotNet.Core;
using YamlDotNet.Core.Events;

namespace OverlayNet.Tools.Files;

/// <summary>YAML, and so JSON, as a tree with places: anchors and merge keys are followed, keys that come twice are said.</summary>
internal sealed class YamlTree
{
    private const int MostDepth = 64;
    private readonly string _file;
    private readonly List<Problem> _problems;
    private readonly Dictionary<string, FileNode> _anchors = new(StringComparer.Ordinal);
    private readonly HashSet<int> _tabs = [];
    private readonly Parser _parser;

    private YamlTree(string file, string text, List<Problem> problems)
    {
        (_file, _problems) = (file, problems);
        _parser = new Parser(new StringReader(Untabbed(text)));
    }

    /// <summary>The file's documents; those before a place that cannot be read.</summary>
    public static List<FileNode> Read(string file, string text, List<Problem> problems)
    {
        var tree = new YamlTree(file, text, problems);
        var documents = new List<FileNode>();
        try
        {
            while (tree._parser.MoveNext())
            {
                if (tree._parser.Current is not DocumentStart)
                    continue;
                tree._anchors.Clear();
                tree._parser.MoveNext();
                documents.Add(tree.Node(0));
            }
        }
        catch (YamlException e)
        {
            var message = (e.InnerException ?? e).Reason().TrimEnd('.');
            problems.Add(new Problem(tree.PlaceOf(e.Start), $"invalid YAML: {char.ToLowerInvariant(message[0])}{message[1..]}",
                "check the indentation, quotation marks and the space in 'key: value' on this line and the previous line"));
        }
        return documents;
    }

    private FileNode Node(int depth)
    {
        var at = _parser.Current!;
        var place = PlaceOf(at.Start);
        if (depth > MostDepth)
            throw new YamlException(at.Start, at.End, "the document is nested too deeply");
        if (at is AnchorAlias alias)
        {
            if (_anchors.TryGetValue(alias.Value.Value, out var known))
                return known;
            _problems.Add(new Problem(place, $"there is no anchor '&{alias.Value}' before this alias",
                "define the anchor earlier in the file"));
            return new TextNode(place, "");
        }
        FileNode node = at switch
        {
            Scalar scalar => new TextNode(place, scalar.Value, scalar.Style is ScalarStyle.SingleQuoted or ScalarStyle.DoubleQuoted),
            SequenceStart => List(place, depth),
            MappingStart => Map(place, depth),
            _ => throw new YamlException(at.Start, at.End, "expected a value, a list or a mapping"),
        };
        if (at is NodeEvent { Tag.IsEmpty: false } tagged)
            node = node with { Tag = tagged.Tag.Value };
        if (at is NodeEvent { Anchor.IsEmpty: false } anchored)
            _anchors[anchored.Anchor.Value] = node;
        return node;
    }

    private ListNode List(Place place, int depth)
    {
        var items = new List<FileNode>();
        while (_parser.MoveNext() && _parser.Current is not SequenceEnd)
            items.Add(Node(depth + 1));
        return new ListNode(place, items);
    }

    private MapNode Map(Place place, int depth)
    {
        var entries = new List<MapEntry>();
        var merged = new List<MapEntry>();
        while (_parser.MoveNext() && _parser.Current is not MappingEnd)
        {
            var key = Node(depth + 1);
            _parser.MoveNext();
            var value = Node(depth + 1);
            if (key is not TextNode { Text: var name })
                _problems.Add(new Problem(key.Place, "a list or a mapping cannot be a key", "write 'key: value'"));
            else if (key is TextNode { Text: "<<", IsQuoted: false })
                merged.AddRange((value is ListNode several ? several.Items : [value]).OfType<MapNode>().SelectMany(map => map.Entries));
            else if (entries.FirstOrDefault(entry => entry.Key == name) is { } first)
                _problems.Add(new Problem(key.Place, $"key '{name}' is already defined in line {Output.Text.Number(first.Place.Line)}",
                    "remove one of the two"));
            else
                entries.Add(new MapEntry(key.Place, name, value));
        }
        // What stands here itself comes first; of several merged sections, the first (https://yaml.org/type/merge.html).
        foreach (var entry in merged.Where(entry => entries.All(own => own.Key != entry.Key)).ToList())
            entries.Add(entry);
        return new MapNode(place, [.. entries.DistinctBy(entry => entry.Key)]);
    }

    // A tab that indents has become two blanks.
    private Place PlaceOf(Mark mark) =>
        new(_file, (int)mark.Line, Math.Max(1, (int)mark.Column - (_tabs.Contains((int)mark.Line) ? 1 : 0)));

    /// <summary>
    /// YAML knows no tabs in front of a line, editors make them all the same. Where every line is indented by tabs alone there is one
    /// meaning; elsewhere the line is named.
    /// </summary>
    private string Untabbed(string text)
    {
        if (!text.Contains('\t', StringComparison.Ordinal))
            return text;
        var lines = text.Split('\n');
        var indents = lines.Select(line => line[..(line.Length - line.TrimStart(' ', '\t').Length)]).ToList();
        if (indents.All(indent => !indent.Contains('\t', StringComparison.Ordinal)))
            return text;
        if (indents.Where((_, line) => lines[line].Trim().Length > 0).Any(indent => indent.Contains(' ', StringComparison.Ordinal)))
        {
            var tabbed = indents.FindIndex(indent => indent.Contains('\t', StringComparison.Ordinal));
            _problems.Add(new Problem(new Place(_file, tabbed + 1, 1), "this line is indented with a tab, but other lines use spaces",
                "indent every line with spaces"));
            return "";
        }
        for (var line = 0; line < lines.Length; line++)
        {
            if (indents[line].Length > 0)
                _tabs.Add(line + 1);
            lines[line] = new string(' ', indents[line].Length * 2) + lines[line][indents[line].Length..];
        }
        return string.Join('\n', lines);
    }
}
