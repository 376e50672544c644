using System.Buffers;

namespace OverlayNet.Contracts.Input;

/// <summary>Names what text from a web page, chat or word processor brings along, and what an editor does not show.</summary>
public static class PastedText
{
    private const int MaxCauses = 5;

    private const string Spaces = "\u00a0\u00ad\u2002\u2003\u2007\u2009\u200b\u200e\u202f\u2060\u3000\ufeff",
        Quotes = "\u2018\u2019\u201c\u201d\u201e", Dashes = "\u2011\u2013\u2014\u2212";

    private static readonly SearchValues<char> Invisible = SearchValues.Create(Spaces), All = SearchValues.Create(Spaces + Quotes + Dashes);

    /// <returns>Null: the text has no invisible character, other than between two letters.</returns>
    public static Problem? InKey(Place place, string key)
    {
        for (var at = 0; at < key.Length; at++)
        {
            if (Invisible.Contains(key[at]) && (at == 0 || at == key.Length - 1 || key[at - 1] is ':' or '-'))
                return Describe(place with { Column = place.Column + at }, key[at]);
        }
        return null;
    }

    /// <returns>Null: the text has no invisible character.</returns>
    public static Problem? InText(Place place, ReadOnlySpan<char> text) =>
        text.IndexOfAny(Invisible) is >= 0 and var at ? Describe(place with { Column = place.Column + at }, text[at]) : null;

    /// <param name="lines">Those that have a problem.</param>
    /// <param name="areErrors">A parser may notice a syntax error some lines away from its cause.</param>
    internal static List<Problem> Find(string file, string text, HashSet<int> lines, bool areErrors)
    {
        var (causes, number) = (new List<Problem>(), 0);
        foreach (var range in text.AsSpan().Split('\n'))
        {
            var line = text.AsSpan(range);
            if (!lines.Contains(++number) && !areErrors)
                continue;
            var isNear = lines.Contains(number) || lines.Contains(number - 1) || lines.Contains(number + 1);
            if ((isNear ? line.TrimStart() : line) is ['`', '`', '`', ..] or ['~', '~', '~', ..])
                causes.Add(new Problem(new Place(file, number, 1), "this line is a Markdown code fence",
                    "remove the fence lines and any text outside them"));
            else if (line.IndexOfAny(All) is >= 0 and var at && !line[..at].ContainsAny('#', '!') && (lines.Contains(number)
                || (Invisible.Contains(line[at]) && (isNear || line[..at].TrimStart() is [] or ['-'] or [.., ':']))))
                causes.Add(Describe(new Place(file, number, at + 1), line[at]));
            else if (areErrors && lines.Contains(number) && line.LastIndexOf('\t') is > 0 and var tab && line[..tab].Count('"') % 2 == 1)
                causes.Add(new Problem(new Place(file, number, tab + 1), "this line has a tab inside quotation marks", "remove the tab"));
            if (causes.Count == MaxCauses)
                break;
        }
        return causes;
    }

    private static Problem Describe(Place place, char found)
    {
        var (name, remedy) = found switch
        {
            '\u00a0' or '\u2007' or '\u202f' => ("a non-breaking space", "replace it with an ordinary space"),
            _ when Quotes.Contains(found) => ("a typographic quotation mark", "replace it with \" or '"),
            _ when Dashes.Contains(found) => ("a typographic dash", "replace it with -"),
            _ when char.IsWhiteSpace(found) => ("a typographic space", "replace it with an ordinary space"),
            _ => ("an invisible character", "remove it"),
        };
        return new Problem(place, $"this line has {name} (U+{(int)found:X4})", remedy);
    }
}
