using System.Text.RegularExpressions;
using OverlayNet.Tools.Capture.Decode;

namespace OverlayNet.Tools.Capture.Filters;

/// <summary>A valid expression, split at its <c>and</c>, <c>or</c> and <c>not</c>. The terms themselves are left to libpcap.</summary>
internal sealed partial class FilterTerms
{
    // Each has a bit in a word.
    private const int MaxTerms = 64;
    private readonly List<FilterExpression> _terms = [];
    private readonly Node _root;

    public FilterTerms(FilterExpression whole)
    {
        var qualifiers = "";
        _root = Split(whole.Text, ref qualifiers, isNegated: false);
        if (_terms.Count > MaxTerms || MovesOffsets().IsMatch(whole.Text) || !_terms.TrueForAll(IsValid))
            (_terms, _root) = ([whole], new Term(0, IsNegated: false));
    }

    public IReadOnlyList<FilterExpression> All => _terms;

    /// <param name="results">Bit N is the result of term N.</param>
    public bool Evaluate(ulong results) => Evaluate(_root, results);

    /// <param name="programOf">Gets each term, with its <c>not</c>. If it accepts in doubt, so does the result.</param>
    public ClassicFilter Combine(Func<FilterExpression, ClassicFilter> programOf) => Combine(_root, programOf);

    private static bool IsValid(FilterExpression term) => term.Program(LinkType.Ethernet) is not null;

    private static bool Evaluate(Node node, ulong results) => node is Pair pair
        ? Evaluate(pair.Left, results) == pair.IsAnd ? Evaluate(pair.Right, results) : !pair.IsAnd
        : node is Term term && (results >> term.Index & 1) == (term.IsNegated ? 0ul : 1);

    /// <summary>The operators outside all parentheses, and the parentheses that close an outermost pair.</summary>
    private static IEnumerable<Match> Outermost(string text)
    {
        var depth = 0;
        foreach (Match token in Token().Matches(text))
        {
            depth += token.Value switch { "(" => 1, ")" => -1, _ => 0 };
            if (depth == 0 && !token.Groups["direction"].Success)
                yield return token;
        }
    }

    [GeneratedRegex(@"(?<direction>\b(src|dst)\s+(or|and)\s+(src|dst)\b)|[()]|&&|\|\||(?<![\w.\\-])(and|or)(?![\w.-])")]
    private static partial Regex Token();

    [GeneratedRegex(@"^(!|not(?![\w.-]))")]
    private static partial Regex Negation();

    [GeneratedRegex(@"^((ether|ip6?|r?arp|tcp|udp|sctp|src|dst|or|and|host|net|port|portrange|proto)(\s+|(?=\()))+")]
    private static partial Regex Qualifiers();

    // These change the meaning of all terms after them.
    [GeneratedRegex(@"\b(vlan|mpls|pppoes|geneve|vxlan)\b")]
    private static partial Regex MovesOffsets();

    private ClassicFilter Combine(Node node, Func<FilterExpression, ClassicFilter> programOf)
    {
        if (node is Term term)
            return programOf(term.IsNegated ? new FilterExpression($"not ({_terms[term.Index].Text})") : _terms[term.Index]);
        var pair = (Pair)node;
        var (left, right) = (Combine(pair.Left, programOf), Combine(pair.Right, programOf));
        return pair.IsAnd ? left.And(right) : left.Or(right);
    }

    /// <param name="qualifiers">Of the previous term. A bare value takes them over, as in <c>port 80 or 443</c>.</param>
    private Node Split(string text, ref string qualifiers, bool isNegated)
    {
        text = text.Trim();
        // Both operators have the same precedence, and associate to the left.
        if (Outermost(text).LastOrDefault(token => token.Value != ")") is { } last)
            return new Pair(Split(text[..last.Index], ref qualifiers, isNegated),
                Split(text[(last.Index + last.Length)..], ref qualifiers, isNegated), IsAnd: last.Value is "and" or "&&" != isNegated);
        if (Negation().Match(text) is { Success: true } negation)
            return Split(text[negation.Length..], ref qualifiers, !isNegated);
        if (text.StartsWith('(') && Outermost(text).FirstOrDefault()?.Index == text.Length - 1)
        {
            var inside = qualifiers;
            return Split(text[1..^1], ref inside, isNegated);
        }
        var term = new FilterExpression(text);
        _terms.Add(IsValid(term) ? term : new FilterExpression($"{qualifiers} {text}"));
        qualifiers = Qualifiers().Match(_terms[^1].Text).Value;
        return new Term(_terms.Count - 1, isNegated);
    }

    private abstract record Node;

    private sealed record Term(int Index, bool IsNegated) : Node;

    private sealed record Pair(Node Left, Node Right, bool IsAnd) : Node;
}
