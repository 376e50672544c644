using OverlayNet.Tools.Files;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>A line of keepalived's configuration, with what stands in its braces.</summary>
internal sealed record Statement(Place Place, IReadOnlyList<string> Words, List<Statement> Block)
{
    public string Keyword => Words[0];

    /// <summary>The word behind the keyword; null: there is none.</summary>
    public string? Value => Words.Count > 1 ? Words[1] : null;

    /// <summary>All of that keyword, since blocks may be repeated.</summary>
    public IEnumerable<Statement> All(params string[] keywords) => Block.Where(statement => keywords.Contains(statement.Keyword));

    /// <summary>The last of that keyword, which counts.</summary>
    public Statement? Last(params string[] keywords) => All(keywords).LastOrDefault();

    /// <summary>The lines of all blocks of that keyword.</summary>
    public IEnumerable<Statement> In(string keyword) => All(keyword).SelectMany(statement => statement.Block);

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
            var words = new List<string>();
            void End()
            {
                if (words.Count > 0)
                    open.Peek().Block.Add(new Statement(line.Place, [.. words], []));
                words.Clear();
            }
            foreach (var word in KeepalivedText.Words(line.Text))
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
}
