using System.Text.Json;
using OverlayNet.Contracts;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>
/// Finds out whether the operator's chains are sure to accept a packet. Where <see cref="RulesetWalk"/> must not blame a rule without
/// proof, this must not overlook one, so it follows both results of a match that cannot be decided.
/// </summary>
internal sealed class AdmissionWalk(FirewallProbe probe)
{
    private readonly Dictionary<Ruleset.Chain, Ends> _walked = [];
    private readonly UInt128 _client = Prefixes.ToNumber(probe.IsReply ? probe.Packet.Destination : probe.Packet.Source);
    private Ruleset.Rule? _lastUndecided;

    [Flags]
    private enum Ends
    {
        None = 0,
        NextRule = 1,
        Returned = 2,
        Accepted = 4,
        Dropped = 8,
    }

    public PacketMatcher Matcher { get; } = new(probe.Ruleset, probe.Packet) { IsReply = probe.IsReply, TrustsDynamicSets = false };

    /// <summary>If the packet is accepted, no <see cref="FieldList"/> changes that for the client addresses up to this one.</summary>
    public UInt128 AcceptedUntil { get; private set; } = UInt128.MaxValue;

    /// <summary>The same, if it is not accepted.</summary>
    public UInt128 RefusedUntil { get; private set; } = UInt128.MaxValue;

    /// <summary>How many lists it has searched for the client.</summary>
    public int Lookups { get; private set; }

    private Ends Drop => probe.ChecksTracking ? Ends.Accepted : Ends.Dropped;

    /// <summary>A rule on which it depends whether the packet is accepted, and which cannot be evaluated.</summary>
    public Ruleset.Rule? Undecided { get; private set; }

    /// <returns>False: the packet is dropped, or <see cref="Undecided"/> is set.</returns>
    public bool IsAccepted()
    {
        foreach (var chain in probe.Ruleset.Hooked(probe.Hook, probe.Packet)
            .Where(one => one.Priority >= probe.MinPriority && !Ruleset.IsOurTable(one.Table)))
        {
            var ends = AfterReturn(Walk(chain, 0), chain.DropsByPolicy ? Drop : Ends.Accepted);
            if (ends == Ends.Dropped)
            {
                Undecided = null;
                return false;
            }
            if (ends != Ends.Accepted && !probe.IsLenient)
                Undecided = _lastUndecided;
        }
        return Undecided is null;
    }

    private static Ends AfterReturn(Ends ends, Ends next) => ends.HasFlag(Ends.Returned) ? (ends & ~Ends.Returned) | next : ends;

    private Ends Walk(Ruleset.Chain chain, int depth)
    {
        if (_walked.TryGetValue(chain, out var ends))
            return ends;
        foreach (var rule in ServerRules.For(chain, probe))
        {
            var result = rule.Clients is { } clients ? EvaluateList(chain, rule, clients, depth) : Evaluate(chain, rule, depth);
            ends |= result & ~Ends.NextRule;
            if (!result.HasFlag(Ends.NextRule))
                return _walked[chain] = ends;
        }
        return _walked[chain] = ends | Ends.Returned;
    }

    private Ends EvaluateList(Ruleset.Chain chain, ListedRule rule, FieldList clients, int depth)
    {
        Lookups++;
        var (isListed, until) = clients.Values.Find(_client);
        var (matches, undecided) = (isListed != clients.IsNegated, _lastUndecided);
        if (!clients.AppliesTo(probe.Packet) || (!matches && until >= AcceptedUntil && until >= RefusedUntil))
            return Ends.NextRule;
        var ends = matches || clients.Values.All.Count > 1 ? Evaluate(chain, rule, depth) : Ends.None;
        if (ends == Ends.NextRule)
            return ends;
        // The entries ahead do not matter if they lead to the result that the packet gets anyway.
        if (matches || (ends & ~Ends.NextRule) != Ends.Accepted)
            AcceptedUntil = UInt128.Min(AcceptedUntil, until);
        if (matches || (ends & ~Ends.NextRule) != Ends.Dropped)
            RefusedUntil = UInt128.Min(RefusedUntil, until);
        _lastUndecided = matches ? _lastUndecided : undecided;
        return matches ? ends : Ends.NextRule;
    }

    /// <summary>Assumes that the rule's lists match.</summary>
    private Ends Evaluate(Ruleset.Chain chain, ListedRule listed, int depth)
    {
        var rule = listed.Rule;
        bool? matches = true;
        foreach (var statement in rule.Expressions.EnumerateArray().Where((_, at) => !listed.IsListed(at))
            .Select(expression => expression.EnumerateObject().First()))
        {
            if (EndsOf(chain, rule, statement, depth) is { } ends)
                return matches == true || ends == Ends.NextRule ? ends : Depending(rule, ends | Ends.NextRule);
            matches = PacketMatcher.And(matches, statement.Name switch
            {
                "match" => Matcher.Matches(rule, statement.Value),
                "counter" or "log" or "mangle" or "notrack" => true,
                _ => null,
            });
            if (matches == false)
                break;
        }
        return Ends.NextRule;
    }

    /// <returns>Null: the statement is no verdict.</returns>
    private Ends? EndsOf(Ruleset.Chain chain, Ruleset.Rule rule, JsonProperty statement, int depth) => statement.Name switch
    {
        "accept" => Ends.Accepted,
        "drop" or "reject" or "dnat" or "redirect" or "tproxy" => Drop,
        "notrack" when probe.ChecksTracking => Ends.Dropped,
        "return" => Ends.Returned,
        "continue" => Ends.NextRule,
        "jump" or "goto" when depth < RulesetWalk.MaxDepth
            && probe.Ruleset.Find(chain, statement.Value.GetProperty("target").GetString()!) is { } target =>
            AfterReturn(Walk(target, depth + 1), statement.Name == "jump" ? Ends.NextRule : Ends.Returned),
        "vmap" when Matcher.Verdict(rule, statement.Value) is { } verdict => EndsOf(chain, rule, verdict, depth),
        "vmap" when Matcher.Entries(rule, statement.Value) is { } entries => Depending(rule, entries.Aggregate(Ends.NextRule,
            (ends, entry) => ends | (EndsOf(chain, rule, entry.Verdict, depth) ?? Drop))),
        // nft does not list the options of iptables' extensions, and some versions not even their names.
        "jump" or "goto" or "vmap" or "queue" or "synproxy" or "xt" when !IsMatchExtension(statement) =>
            Depending(rule, Ends.Accepted | Drop),
        _ => null,
    };

    private static bool IsMatchExtension(JsonProperty statement) =>
        statement is { Name: "xt", Value.ValueKind: JsonValueKind.Object } && PacketMatcher.Target(statement.Value) is null;

    private Ends Depending(Ruleset.Rule rule, Ends ends)
    {
        _lastUndecided = rule;
        return ends;
    }
}
