using OverlayNet.Kernel;
using YamlDotNet.Core;
using YamlDotNet.Core.Events;

namespace OverlayNet.Contracts.Input;

/// <param name="AcceptsTabs">A tab after the spaces of an indentation counts as one space.</param>
/// <param name="Entries">For each list and mapping.</param>
public readonly record struct YamlOptions(bool AcceptsTabs = false, InputLimit? Entries = null);

/// <summary>YAML, and so JSON, as a tree with places. Aliases and merge keys are resolved, and duplicate keys are reported.</summary>
public sealed class YamlTree
{
    // The parser reads only about 2 MB a second. Longer texts are skimmed first, so that a limit near their end is found at once.
    private const int MaxUnskimmed = 1 << 18;
    private readonly List<Problem> _problems;
    private readonly InputBudget _budget;
    private readonly YamlIndentation _indentation;
    private readonly Scanner _scanner;
    private readonly Parser _parser;
    private readonly YamlOptions _options;

    // Null while the anchored value is still being read. As in Compose, anchors outlast their document.
    private readonly Dictionary<string, FileNode?> _anchors = [];
    private int _values;

    private YamlTree(YamlIndentation indentation, string text, InputBudget budget, List<Problem> problems, YamlOptions options)
    {
        (_indentation, _budget, _problems, _options) = (indentation, budget, problems, options);
        _scanner = new Scanner(new StringReader(text));
        _parser = new Parser(_scanner);
    }

    /// <summary>The file's documents; those before a place that cannot be read.</summary>
    /// <exception cref="InputException">The text exceeds a limit.</exception>
    public static List<FileNode> Read(string file, string text, InputBudget budget, List<Problem> problems, YamlOptions options = default)
    {
        var (indentation, known) = (new YamlIndentation(file, text), problems.Count);
        if (text.Length > MaxUnskimmed)
            LenientYaml.Skim(indentation.Text, new YamlOutline(options.Entries, indentation.PlaceOf));
        var (documents, error) = new YamlTree(indentation, indentation.Text, budget, problems, options).Documents();
        if (error is not null && LenientYaml.Rewrite(indentation.Text) is { } strict)
        {
            problems.RemoveRange(known, problems.Count - known);
            (documents, error) = new YamlTree(indentation, strict, budget, problems, options).Documents();
        }
        if (error is not null)
            problems.Add(error);
        return documents;
    }

    private (List<FileNode> Documents, Problem? Error) Documents()
    {
        var documents = new List<FileNode>();
        try
        {
            while (Next() is not StreamEnd)
            {
                if (_parser.Current is DocumentStart)
                    documents.Add(Node(Next(), 0));
            }
            return (documents, null);
        }
        catch (YamlException e)
        {
            return (documents, Explain(e));
        }
    }

    private ParsingEvent Next()
    {
        try
        {
            if (_parser.MoveNext())
                return _parser.Current!;
        }
        catch (Exception e) when (e is InvalidOperationException or ArgumentException)
        {
            // YamlDotNet throws these for some unclosed brackets and invalid escapes.
        }
        throw new YamlException(_scanner.CurrentPosition, _scanner.CurrentPosition, "a bracket is not closed, or an escape is invalid");
    }

    private Problem Explain(YamlException error)
    {
        var message = (error.InnerException ?? error).Reason().TrimEnd('.');
        var blamesTab = message.Contains(" tab ", StringComparison.Ordinal);
        var place = PlaceOf(blamesTab ? _scanner.CurrentPosition : error.Start);
        return _indentation.TabIn(place.Line) ?? _indentation.TabIn((int)error.End.Line)
            ?? new Problem(place, $"invalid YAML: {char.ToLowerInvariant(message[0])}{message[1..]}",
                "check the indentation, quotation marks and the space in 'key: value' on this line and the previous line");
    }

    private FileNode Node(ParsingEvent at, int depth)
    {
        var place = PlaceOf(at.Start);
        InputLimit.Depth.Check(place, depth);
        InputLimit.Items.Check(place, ++_values);
        if (at is AnchorAlias alias)
            return Alias(alias.Value.Value, place, depth);
        var anchor = at is NodeEvent { Anchor.IsEmpty: false } anchored ? anchored.Anchor.Value : null;
        if (anchor is not null)
            _anchors.TryAdd(anchor, null);
        FileNode node = at switch
        {
            Scalar scalar => new TextNode(place, scalar.Value, scalar.Style is ScalarStyle.SingleQuoted or ScalarStyle.DoubleQuoted),
            SequenceStart start => List(place, depth, start.Style == SequenceStyle.Block),
            MappingStart start => Map(place, depth, start.Style == MappingStyle.Block),
            _ => throw new YamlException(at.Start, at.End, "expected a value, a list or a mapping"),
        };
        if (at is NodeEvent { Tag.IsEmpty: false } tagged)
            node = node with { Tag = tagged.Tag.Value };
        if (anchor is not null)
            _anchors[anchor] = node;
        return node;
    }

    private FileNode Alias(string name, Place place, int depth)
    {
        if (!_anchors.TryGetValue(name, out var node))
            _problems.Add(new Problem(place, $"there is no anchor '&{name}' before this alias", "define the anchor earlier in the file"));
        else if (node is null)
            _problems.Add(new Problem(place, $"the alias '*{name}' is inside its own anchor, so it refers to itself", "remove the alias"));
        else
            _budget.Repeat(place, node, depth);
        return node ?? new TextNode(place, "");
    }

    private ListNode List(Place place, int depth, bool isBlock)
    {
        var items = new List<FileNode>();
        while (Next() is not SequenceEnd and var at)
        {
            if (at is not MappingStart { Style: MappingStyle.Block })
                CheckIndentation(at, isBlock);
            items.Add(Node(at, depth + 1));
            _options.Entries?.Check(items[^1].Place, items.Count);
        }
        return new ListNode(place, items);
    }

    private MapNode Map(Place place, int depth, bool isBlock)
    {
        var (entries, merged) = (new OrderedDictionary<string, MapEntry>(), new List<FileNode>());
        while (Next() is not MappingEnd and var at)
        {
            CheckIndentation(at, isBlock);
            // A key and its value count as one.
            _values--;
            var (key, value) = (Node(at, depth + 1), Node(Next(), depth + 1));
            _options.Entries?.Check(key.Place, entries.Count + 1);
            if (key is not TextNode { Text: var name, IsQuoted: var isQuoted })
                _problems.Add(new Problem(key.Place, "a list or a mapping cannot be a key", "write 'key: value'"));
            else if (!isQuoted && name == "<<")
                merged.AddRange(value is ListNode several ? several.Items : [value]);
            else if (!isQuoted && PastedText.InKey(key.Place, name) is { } pasted)
                _problems.Add(pasted);
            else if (!entries.TryAdd(name, new MapEntry(key.Place, name, value)))
                _problems.Add(new Problem(key.Place, $"key '{name}' is already defined in line {entries[name].Place.Line}",
                    "remove one of the two"));
        }
        // The mapping's own keys take precedence, and then the earlier of the merged ones (https://yaml.org/type/merge.html).
        foreach (var source in merged)
        {
            if (source is not (MapNode or TextNode { IsNothing: true }))
                _problems.Add(new Problem(source.Place, "'<<' can merge only mappings", "write '<<: *ANCHOR' with a mapping's anchor"));
            foreach (var entry in (source as MapNode)?.Entries ?? [])
                entries.TryAdd(entry.Key, entry);
        }
        return new MapNode(place, [.. entries.Values]);
    }

    private void CheckIndentation(ParsingEvent at, bool isBlock)
    {
        if (isBlock && !_options.AcceptsTabs && _indentation.TabIn((int)at.Start.Line) is { } tab)
            _problems.Add(tab);
    }

    private Place PlaceOf(Mark mark) => _indentation.PlaceOf((int)mark.Line, (int)mark.Column);
}
