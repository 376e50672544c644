using System.Text.Json;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>Finds parts of a rule in nft's JSON (libnftables-json(5)).</summary>
internal static class RuleJson
{
    /// <summary>The comparisons of a header field that a rule makes before it does anything.</summary>
    public static IEnumerable<(int Position, string Protocol, string Operator, JsonElement Value)> HeaderMatches(
        Ruleset.Rule rule, string field, params string[] protocols) =>
        from match in rule.Expressions.EnumerateArray().Select(one => Member(one, "match")).TakeWhile(one => one is not null).Index()
        let payload = Member(Member(match.Item, "left"), "payload")
        let protocol = $"{Member(payload, "protocol")}"
        where $"{Member(payload, "field")}" == field && protocols.Contains(protocol)
        select (match.Index, protocol, $"{Member(match.Item, "op")}", Member(match.Item, "right") ?? default);

    public static JsonElement? Member(JsonElement? of, string name) =>
        of is { ValueKind: JsonValueKind.Object } members && members.TryGetProperty(name, out var member) ? member : null;

    public static string? SetNameOf(JsonElement value) =>
        value.ValueKind == JsonValueKind.String && value.GetString() is ['@', .. var name] ? name : null;

    /// <returns>The elements of an inline or named set; null: it is none, or its elements come and go.</returns>
    public static JsonElement? StaticSet(Ruleset ruleset, Ruleset.Rule rule, JsonElement value) =>
        SetNameOf(value) is not { } name ? Member(value, "set")
        : ruleset.IsDynamic(rule.Family, rule.Table, name) ? null
        : ruleset.Set(rule.Family, rule.Table, name);
}
