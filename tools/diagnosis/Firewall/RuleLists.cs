using System.Text.Json;
using static OverlayNet.Tools.Diagnosis.Firewall.RuleJson;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>
/// Prepares a chain's rules for many probes. The rules of a blocklist or allowlist, which differ only in the client's address, become one.
/// </summary>
/// <param name="isReply">The client is the packets' destination.</param>
internal sealed class RuleLists(Ruleset ruleset, bool isReply)
{
    // Fewer rules stay apart, so that a note can name each of them.
    private const int MinRules = 16;
    private readonly Dictionary<(string Name, string Header), NumberRanges?> _sets = [];

    /// <summary>Leaves out the rules that only count or log.</summary>
    public IEnumerable<ListedRule> Read(IEnumerable<Ruleset.Rule> rules)
    {
        // The order within a run does not matter, so its rules can be grouped.
        var runs = new List<List<ListedRule>>();
        foreach (var rule in rules.Where(rule => !rule.Statements.All(IsPassive)).SelectMany(rule => SetRules.Expand(ruleset, rule)))
        {
            if (runs is not [.., [var first, ..]] || VerdictOf(rule) is not { } verdict || verdict != VerdictOf(first.Rule))
                runs.Add([]);
            runs[^1].Add(new ListedRule(rule, ListOf(rule, isReply ? "daddr" : "saddr", "ip", "ip6"),
                ListOf(rule, isReply ? "saddr" : "daddr", "ip", "ip6"), ListOf(rule, isReply ? "sport" : "dport", "tcp", "udp", "th")));
        }
        return runs.SelectMany(run => run.Count < MinRules ? run : run.GroupBy(ShapeOf).SelectMany(Join));
    }

    /// <returns>Null: the rule does something else than jump to a chain.</returns>
    public static string? JumpTarget(Ruleset.Rule rule) => rule.Statements.SkipWhile(IsPassive).SequenceEqual(["jump"])
        ? $"{Member(Member(rule.Expressions.EnumerateArray().Last(), "jump"), "target")}"
        : null;

    private static bool IsPassive(string statement) => statement is "match" or "counter" or "log" or "limit";

    private static string? VerdictOf(Ruleset.Rule rule) => rule.Statements.SkipWhile(IsPassive).ToList() switch
    {
        ["drop" or "reject"] => "drop",
        ["accept" or "return" or "jump" or "goto"] => rule.Expressions.EnumerateArray().Last().GetRawText(),
        _ => null,
    };

    /// <returns>Everything but the clients and the verdict; null: it cannot be joined with others.</returns>
    private static string? ShapeOf(ListedRule rule) => rule.Clients is not { IsNegated: false } clients ? null
        : string.Join('\n', rule.Rule.Expressions.EnumerateArray().Select((statement, at) => at == clients.Position ? clients.Header
            : (Member(statement, "match") ?? Member(statement, "limit"))?.GetRawText()).OfType<string>());

    private static IEnumerable<ListedRule> Join(IGrouping<string?, ListedRule> alike)
    {
        if (alike.Key is null || alike.Count() < MinRules)
            return alike;
        var clients = new NumberRanges(alike.Select(rule => rule.Clients!.Values).Distinct().SelectMany(values => values.All));
        return [alike.First() with { Clients = alike.First().Clients! with { Values = clients } }];
    }

    private FieldList? ListOf(Ruleset.Rule rule, string field, params string[] headers) => (
        from match in HeaderMatches(rule, field, headers)
        where match.Operator is "==" or "!="
        let values = ValuesOf(rule, match.Value, match.Protocol)
        where values is not null
        select new FieldList(match.Position, match.Protocol, match.Operator == "!=", values)).FirstOrDefault();

    private NumberRanges? ValuesOf(Ruleset.Rule rule, JsonElement value, string header)
    {
        if (SetNameOf(value) is not { } name)
            return NumberRanges.Of(value, header);
        if (!_sets.TryGetValue((name, header), out var set))
            _sets[(name, header)] = set = StaticSet(ruleset, rule, value) is { } elements ? NumberRanges.Of(elements, header) : null;
        return set;
    }
}
