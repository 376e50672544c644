using System.Net.Sockets;
using System.Text.Json;
using static OverlayNet.Tools.Diagnosis.Firewall.RuleJson;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>The match of a rule that compares the client with many addresses.</summary>
/// <param name="Position">Among the rule's statements.</param>
internal sealed record ClientList(int Position, AddressFamily Family, bool IsNegated, AddressRanges Addresses);

/// <summary>
/// Finds a chain's blocklists and allowlists: large sets, and neighbouring rules that differ only in the client's address. Each becomes one
/// rule that is evaluated by a binary search.
/// </summary>
/// <param name="field">The client's address: saddr, or daddr for replies.</param>
internal sealed class ClientLists(Ruleset ruleset, string field)
{
    // Fewer rules stay apart, so that a note can name each of them.
    private const int MinRules = 16;
    private readonly Dictionary<(string Name, AddressFamily Family), AddressRanges?> _sets = [];

    /// <summary>Leaves out the rules that only count or log.</summary>
    public IEnumerable<(Ruleset.Rule Rule, ClientList? Clients)> Combine(IEnumerable<Ruleset.Rule> rules)
    {
        var runs = new List<(string? Shape, List<(Ruleset.Rule Rule, Match? Client)> Rules)>();
        foreach (var rule in rules.Where(rule => rule.Statements.Any(name => name is not ("match" or "counter" or "log" or "limit"))))
        {
            var client = MatchOf(rule);
            var shape = client is { IsNegated: false, SetName: null } ? ShapeOf(rule, client) : null;
            if (shape is null || runs.Count == 0 || runs[^1].Shape != shape)
                runs.Add((shape, []));
            runs[^1].Rules.Add((rule, client));
        }
        return runs.Select(run => run.Rules).SelectMany(run =>
            run is [(var first, { } client), ..] and { Count: >= MinRules }
            && client.With(Read(run.Select(one => one.Client!.Value), client.Family)) is { } list
                ? [(first, list)]
                : run.Select(one => (one.Rule, one.Client?.With(SetOf(one.Rule, one.Client)))));
    }

    private static string ShapeOf(Ruleset.Rule rule, Match client) => string.Join('\n', rule.Expressions.EnumerateArray().Select(
        (statement, at) => at == client.Position ? $"{client.Family}"
            : (Member(statement, "counter") ?? Member(statement, "log")) is null ? statement.GetRawText() : ""));

    private static AddressRanges? Read(IEnumerable<JsonElement> values, AddressFamily family) =>
        values.SelectMany(value => AddressRanges.ParseAll(value, family)).ToList() is var ranges
        && ranges.TrueForAll(range => range?.First <= range?.Last) ? new AddressRanges(ranges.Select(range => range!.Value)) : null;

    private AddressRanges? SetOf(Ruleset.Rule rule, Match client)
    {
        if (client.SetName is not { } name)
            return Member(client.Value, "set") is { } own ? Read([own], client.Family) : null;
        if (ruleset.IsDynamic(rule.Family, rule.Table, name) || ruleset.Set(rule.Family, rule.Table, name) is not { } elements)
            return null;
        return _sets.TryGetValue((name, client.Family), out var set) ? set : _sets[(name, client.Family)] = Read([elements], client.Family);
    }

    private Match? MatchOf(Ruleset.Rule rule) => (
        from one in HeaderMatches(rule, field, "ip", "ip6")
        where one.Operator is "==" or "!="
        select new Match(one.Position, one.Protocol == "ip" ? AddressFamily.InterNetwork : AddressFamily.InterNetworkV6,
            one.Operator == "!=", one.Value)).FirstOrDefault();

    private sealed record Match(int Position, AddressFamily Family, bool IsNegated, JsonElement Value)
    {
        public string? SetName => Value.ValueKind == JsonValueKind.String && Value.GetString() is ['@', .. var name] ? name : null;

        public ClientList? With(AddressRanges? addresses) => addresses is null ? null : new(Position, Family, IsNegated, addresses);
    }
}
