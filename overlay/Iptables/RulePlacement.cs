namespace OverlayNet.Overlay.Iptables;

/// <summary>
/// Decides where our accept rules go. An accept in our own nftables table cannot override a drop in iptables' FORWARD chain, so they have
/// to be in that chain: after every specific rule of the operator and of Docker, and before the catch-all that would drop the packet.
/// Without a catch-all they are not needed. Before the catch-all of a chain that FORWARD jumps to, they only return, so that the rules
/// after the jump still see the packet. Pure.
/// </summary>
internal static class RulePlacement
{
    // iptables refuses loops; the kernel allows 16 nested jumps.
    private const int MaxDepth = 16;

    /// <param name="wanted">This node's rules; none when it forwards nothing.</param>
    /// <param name="isRemovable">Whether rules of a node may be deleted: they are this node's, or stale.</param>
    internal static FilterChange Plan(FilterTable table, IEnumerable<AcceptRule> wanted, Func<string, bool> isRemovable)
    {
        var foreign = table.Chains.ToDictionary(chain => chain.Key, chain => chain.Value.FindAll(rule => rule.Owner is null));
        List<FilterRule> kept = [];
        List<(string, FilterRule?, AcceptRule)> inserted = [];
        foreach (var (chain, index, rule) in wanted.SelectMany(rule => Places(table with { Chains = foreign }, rule)).Distinct())
        {
            var next = foreign[chain].ElementAtOrDefault(index);
            var there = table.Chains[chain].TakeWhile(other => !ReferenceEquals(other, next)).Reverse()
                .TakeWhile(other => other.Owner is not null).FirstOrDefault(rule.Is);
            // iptables-legacy cannot be told which of two equal rules to delete, so both go.
            if (there is null || table.Chains[chain].Count(rule.Is) > 1)
                inserted.Add((chain, next, rule));
            else
                kept.Add(there);
        }
        return new FilterChange(
        [
            .. from chain in table.Chains
               from rule in chain.Value
               where rule.Owner is { } owner && isRemovable(owner) && !kept.Contains(rule, ReferenceEqualityComparer.Instance)
               select (chain.Key, rule),
        ], inserted);
    }

    /// <summary>Follows a packet that no specific rule matches, and puts a rule in front of everything that would drop it.</summary>
    private static List<(string Chain, int Index, AcceptRule Rule)> Places(FilterTable table, AcceptRule ours)
    {
        List<(string, int, AcceptRule)> places = [];
        Walk(FilterTable.Forward, last: true, 0);
        return places;

        // last: nothing but the policy follows this chain. Returns whether the packet is accepted.
        bool Walk(string chain, bool last, int depth)
        {
            var rules = depth > MaxDepth ? [] : table.Chains.GetValueOrDefault(chain, []);
            var index = 0;
            for (; index < rules.Count; index++)
            {
                if (rules[index] is not { Match: RuleMatch.Everything } rule)
                    continue;
                var enters = rule.Chain is not null && MayEnter(table, rule, ours.Inbound);
                if (rule.Target == RuleTarget.Goto && enters)
                    return Walk(rule.Chain!, last, depth + 1);
                var verdict = !enters ? Verdict(table, rule, depth) : Walk(rule.Chain!, last: false, depth + 1) ? true : null;
                if (verdict == false)
                    places.Add((chain, StartOfCatchAll(table, rules, index), ours with { Returns = !last }));
                if (verdict is { } accepted)
                    return accepted || last;
                if (rule.Target is RuleTarget.Return or RuleTarget.Goto)
                    break;
            }
            if (last && table.DropsByPolicy)
                places.Add((chain, StartOfCatchAll(table, rules, index), ours));
            return last;
        }
    }

    /// <summary>What an unconditional rule does to such a packet. True: accepts it. False: drops it. Null: neither.</summary>
    private static bool? Verdict(FilterTable table, FilterRule rule, int depth)
    {
        if (rule.Target is RuleTarget.Accept or RuleTarget.Drop or RuleTarget.Reject)
            return rule.Target == RuleTarget.Accept;
        foreach (var inner in rule.Chain is null || depth > MaxDepth ? [] : table.Chains.GetValueOrDefault(rule.Chain, []))
        {
            if (inner.Match != RuleMatch.Everything)
                continue;
            if (Verdict(table, inner, depth + 1) is { } verdict)
                return verdict;
            if (inner.Target is RuleTarget.Return or RuleTarget.Goto)
                break;
        }
        return null;
    }

    /// <summary>
    /// Whether our rule may go into the chain that a rule jumps to. If specific rules jump there too, it is their way of dropping. If
    /// INPUT shares it, the outbound rule would open the host's own ports to containers.
    /// </summary>
    private static bool MayEnter(FilterTable table, FilterRule jump, bool inbound) => table.Chains.Values.SelectMany(rules => rules)
        .All(rule => rule.Chain != jump.Chain || ReferenceEquals(rule, jump) || (inbound && rule.Match == RuleMatch.Everything));

    /// <summary>The rules just before a catch-all that log the packet, or reject it by protocol, are part of the catch-all.</summary>
    private static int StartOfCatchAll(FilterTable table, List<FilterRule> rules, int index)
    {
        for (var before = index - 1; before >= 0 && Preamble(table, rules[before], 0) is { } acts; before--)
        {
            if (acts)
                index = before;
        }
        return index;
    }

    /// <returns>True: it logs or rejects like that. False: it does nothing. Null: it is a rule in its own right.</returns>
    private static bool? Preamble(FilterTable table, FilterRule rule, int depth)
    {
        if (rule is { Target: RuleTarget.Log, Match: not RuleMatch.Specific } or { Target: RuleTarget.Reject, Match: RuleMatch.Protocol })
            return true;
        if (rule is not { Target: RuleTarget.Jump, Match: RuleMatch.Everything } || depth > MaxDepth)
            return null;
        var inner = table.Chains.GetValueOrDefault(rule.Chain!, []).ConvertAll(other => Preamble(table, other, depth + 1));
        return inner.Contains(null) ? null : inner.Contains(true);
    }
}
