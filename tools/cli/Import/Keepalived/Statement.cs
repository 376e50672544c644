using OverlayNet.Contracts;
using OverlayNet.Tools.Files;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>
/// A line of keepalived's configuration, with its block. The methods that look statements up mark them as read, and
/// <see cref="Unsupported"/> reports the rest.
/// </summary>
internal sealed record Statement(Place Place, IReadOnlyList<string> Words, List<Statement> Block)
{
    public string Keyword => Words[0];

    /// <summary>The word behind the keyword; null: there is none.</summary>
    public string? Value => Words.Count > 1 ? Words[1] : null;

    /// <summary>Its words with all of keepalived's escapes, as commands need them; null: a quote is not closed.</summary>
    public IReadOnlyList<string>? QuotedWords { get; init; } = Words;

    /// <summary>A converter has imported or reported it.</summary>
    public bool IsRead { get; private set; }

    /// <summary>The statement and its block on one line, for comparison.</summary>
    public string Text => $"{string.Join(' ', Words)} {{{string.Concat(Block.Select(statement => statement.Text))}}}";

    /// <summary>All of that keyword, since blocks may be repeated.</summary>
    public List<Statement> All(params string[] keywords) =>
        Block.FindAll(statement => keywords.Contains(statement.Keyword)).ConvertAll(Read);

    /// <summary>The last of that keyword, which counts.</summary>
    public Statement? Last(params string[] keywords) => All(keywords).LastOrDefault();

    /// <summary>The first of that keyword, where keepalived ignores the later ones.</summary>
    public Statement? First(string keyword) => Block.Find(statement => statement.Keyword == keyword) is { } first ? Read(first) : null;

    /// <summary>The definition with that name, as in <c>vrrp_script NAME</c>.</summary>
    public Statement? Named(string name, params string[] keywords) =>
        Block.Find(statement => keywords.Contains(statement.Keyword) && statement.Value == name) is { } found ? Read(found) : null;

    /// <summary>The lines of all blocks of that keyword.</summary>
    public List<Statement> In(string keyword) => [.. All(keyword).SelectMany(statement => statement.Block).Select(Read)];

    /// <summary>Marks its whole block as read, because one note covers it or it repeats another block.</summary>
    public Statement Skip()
    {
        Block.ForEach(statement => statement.Skip());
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
        var top = new Statement(new Place("", 0, 0), ["top"], []);
        var open = new Stack<Statement>([top]);
        foreach (var line in lines)
        {
            var (all, words) = (KeepalivedText.Words(line.Text), new List<string>());
            void End()
            {
                var quoted = words.Count == all.Count ? CommandSyntax.Split(line.Text) : [.. words];
                if (words.Count > 0)
                    open.Peek().Block.Add(new Statement(line.Place, [.. words], []) { QuotedWords = quoted });
                words.Clear();
            }
            foreach (var word in all)
            {
                if (word == "{")
                {
                    End();
                    // The brace may stand in a line of its own.
                    if (open.Peek().Block is [.., var last])
                        open.Push(last);
                    else
                        problems.Add(new Problem(line.Place, "this '{' has no keyword before it", "add the block's keyword"));
                }
                else if (word == "}")
                {
                    End();
                    if (open.Count > 1)
                        open.Pop();
                    else
                        problems.Add(
                            new Problem(line.Place, "this '}' has no matching '{'", "remove the '}', or add the missing '{'"));
                }
                else
                {
                    words.Add(word);
                }
            }
            End();
        }
        while (open.Count > 1)
            problems.Add(new Problem(open.Peek().Place, $"'{open.Pop().Keyword}' is never closed", "add the missing '}'"));
        return top;
    }

    private static Statement Read(Statement statement)
    {
        statement.IsRead = true;
        return statement;
    }
}
