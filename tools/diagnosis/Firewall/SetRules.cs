using System.Text.Json;
using static OverlayNet.Tools.Diagnosis.Firewall.RuleJson;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>Writes a large verdict map or set of concatenated fields as one rule for each element, which can be indexed.</summary>
internal static class SetRules
{
    private const int MinElements = 64;

    public static IEnumerable<Ruleset.Rule> Expand(Ruleset ruleset, Ruleset.Rule rule)
    {
        var statements = rule.Expressions.EnumerateArray().ToList();
        for (var at = 0; at < statements.Count; at++)
        {
            if (Alternatives(ruleset, rule, statements[at]) is not { } alternatives)
                continue;
            var texts = statements.ConvertAll(statement => statement.GetRawText());
            return alternatives.Select(one =>
                rule with { Expressions = JsonElement.Parse($"[{string.Join(',', [.. texts[..at], one, .. texts[(at + 1)..]])}]") });
        }
        return [rule];
    }

    private static IEnumerable<string>? Alternatives(Ruleset ruleset, Ruleset.Rule rule, JsonElement statement)
    {
        var (match, map) = (Member(statement, "match"), Member(statement, "vmap"));
        var key = Member(map, "key") ?? Member(match, "left");
        if (key is null || (map is null && (Member(key, "concat") is null || $"{Member(match, "op")}" != "=="))
            || (Member(map, "data") ?? Member(match, "right")) is not { } set
            || StaticSet(ruleset, rule, set) is not { } elements || elements.GetArrayLength() < MinElements)
            return null;
        // The keys of a map do not overlap, so its elements may be sorted by verdict.
        return map is null ? elements.EnumerateArray().Select(element => Matches(key.Value, element))
            : elements.EnumerateArray().OrderBy(pair => pair[1].GetRawText(), StringComparer.Ordinal)
                .Select(pair => $"{Matches(key.Value, pair[0])},{pair[1].GetRawText()}");
    }

    private static string Matches(JsonElement left, JsonElement right) =>
        Member(Member(right, "elem"), "val") is { } bare ? Matches(left, bare)
        : Member(left, "concat") is { } fields && Member(right, "concat") is { } values
            && fields.GetArrayLength() == values.GetArrayLength()
            ? string.Join(',', fields.EnumerateArray().Zip(values.EnumerateArray(), Matches))
            : $$"""{"match": {"op": "==", "left": {{left.GetRawText()}}, "right": {{right.GetRawText()}} } }""";
}
