using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>
/// A line of keepalived's configuration, with its block. The methods that look statements up mark them as read, and
/// <see cref="Unsupported"/> reports the rest.
/// </summary>
internal sealed class Statement(Place place, IReadOnlyList<string> words, List<Statement> block)
{
    // A larger block remembers what it was searched for, because each of its statements may search it again.
    private const int MaxScanned = 16;
    private Dictionary<string, List<Statement>>? _found;
    private Dictionary<string, ILookup<string?, Statement>>? _definitions;

    // The search result that ends with this statement, once all of it is marked as read.
    private List<Statement>? _readWith;
    private bool _isSkipped;

    public Place Place => place;
    public IReadOnlyList<string> Words { get; } = words;
    public List<Statement> Block => block;

    /// <summary>Its index in the block around it.</summary>
    public int Position { get; private init; }

    public string Keyword => Words[0];

    /// <summary>The word behind the keyword; null: there is none.</summary>
    public string? Value => Words.Count > 1 ? Words[1] : null;

    /// <summary>Its words with all of keepalived's escapes, as commands need them; null: a quote is not closed.</summary>
    public IReadOnlyList<string>? QuotedWords => field ??= CommandSyntax.Split(Source);

    private string Source { get; init; } = "";

    /// <summary>A converter has imported or reported it.</summary>
    public bool IsRead { get; private set; }

    /// <summary>The statement and its block on one line, for comparison.</summary>
    public string Text => field ??= $"{string.Join(' ', Words)} {{{string.Concat(Block.Select(statement => statement.Text))}}}";

    /// <summary>All of that keyword, since blocks may be repeated.</summary>
    public List<Statement> All(params string[] keywords)
    {
        var found = Find(keywords);
        if (found is [.., { _readWith: var earlier } last] && earlier != found)
        {
            found.ForEach(statement => Read(statement));
            last._readWith = found;
        }
        return found;
    }

    /// <summary>The last of that keyword, which counts.</summary>
    public Statement? Last(params string[] keywords) => All(keywords).LastOrDefault();

    /// <summary>The first of that keyword, where keepalived ignores the later ones.</summary>
    public Statement? First(string keyword) => Find([keyword]) is [var first, ..] ? Read(first) : null;

    /// <summary>The definition with that name, as in <c>vrrp_script NAME</c>.</summary>
    public Statement? Named(string name, params string[] keywords)
    {
        var key = string.Join(' ', keywords);
        if (!(_definitions ??= []).TryGetValue(key, out var byName))
            _definitions[key] = byName = Find(keywords).ToLookup(statement => statement.Value);
        return byName[name].FirstOrDefault() is { } found ? Read(found) : null;
    }

    /// <summary>The lines of all blocks of that keyword.</summary>
    public List<Statement> In(string keyword) => [.. All(keyword).SelectMany(statement => statement.Block).Select(Read)];

    /// <summary>Marks its whole block as read, because one note covers it or it repeats another block.</summary>
    public Statement Skip()
    {
        if (!_isSkipped)
            Block.ForEach(statement => statement.Skip());
        _isSkipped = true;
        return Read(this);
    }

    /// <summary>The value behind one of its words, as in <c>eth1 weight 2</c>.</summary>
    public string? After(params string[] words)
    {
        for (var at = 1; at + 1 < Words.Count; at++)
        {
            if (words.Contains(Words[at]))
                return Words[at + 1];
        }
        return null;
    }

    /// <summary>Puts lines and braces together.</summary>
    public static Statement Tree(IReadOnlyList<ConfigurationLine> lines, List<Problem> problems)
    {
        var top = new Statement(new Place(""), ["top"], []);
        var open = new Stack<Statement>([top]);
        foreach (var line in lines)
        {
            foreach (var part in LineSyntax.Parts(line.Text).Select(part => part.Text).Where(part => part.Length > 0))
            {
                if (part == "{")
                {
                    InputLimit.Depth.Check(line.Place, open.Count);
                    // The brace may stand in a line of its own.
                    if (open.Peek().Block is [.., var last])
                        open.Push(last);
                    else
                        problems.Add(new Problem(line.Place, "this '{' has no keyword before it", "add the block's keyword"));
                }
                else if (part == "}")
                {
                    if (open.Count > 1)
                        open.Pop();
                    else
                        problems.Add(
                            new Problem(line.Place, "this '}' has no matching '{'", "remove the '}', or add the missing '{'"));
                }
                else
                {
                    var siblings = open.Peek().Block;
                    siblings.Add(new Statement(line.Place, LineSyntax.Words(part), []) { Source = part, Position = siblings.Count });
                }
            }
        }
        while (open.Count > 1)
            problems.Add(new Problem(open.Peek().Place, $"'{open.Pop().Keyword}' is never closed", "add the missing '}'"));
        return top;
    }

    private List<Statement> Find(string[] keywords)
    {
        List<Statement> Scan() => Block.FindAll(statement => keywords.Contains(statement.Keyword));
        if (Block.Count <= MaxScanned)
            return Scan();
        var key = string.Join(' ', keywords);
        return (_found ??= []).GetValueOrDefault(key) ?? (_found[key] = Scan());
    }

    private static Statement Read(Statement statement)
    {
        statement.IsRead = true;
        return statement;
    }
}
