using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Parses a floating VIP's egress rules, and refuses those that could not be kept.</summary>
internal static class VipEgress
{
    public const int MaxRules = 256;

    /// <returns>Null: there are none.</returns>
    public static List<string>? Specs(Snapshot snapshot, FloatingVip vip) =>
        vip.Egress?.Select(rule => rule.Spec(snapshot.Networks.GetValueOrDefault(rule.NetworkId)?.Name ?? rule.NetworkId)).ToList();

    /// <summary>All rules of the floating VIP after a change.</summary>
    public static List<string> Changed(Snapshot snapshot, FloatingVip vip, EgressChange change)
    {
        var rules = (vip.Egress ?? []).ToHashSet();
        foreach (var text in (change.Remove ?? []).DistinctBy(text => Parse(snapshot, text))
            .Where(text => !rules.Remove(Parse(snapshot, text))))
            throw Invalid(text, $"floating VIP '{vip.Name}' has no such rule", "list the rules with 'overlaynet egress ls'");
        return [.. Specs(snapshot, vip with { Egress = [.. rules] })!, .. change.Add ?? []];
    }

    /// <summary>Several floating VIPs at once, so that a rule can move from one to another without a gap.</summary>
    /// <param name="changes">Without specs, the rules stay, and must suit the floating VIP's other settings.</param>
    public static List<FloatingVip> Plan(Draft draft, List<(FloatingVip Vip, List<string>? Specs)> changes)
    {
        var snapshot = draft.Snapshot;
        var after = changes.ConvertAll(one => WithRules(snapshot, one.Vip, one.Specs));
        IEnumerable<(FloatingVip Vip, EgressRule Rule)> RulesOf(string networkId) => snapshot.EgressOf(networkId)
            .Where(one => !after.Exists(vip => vip.Id == one.Vip.Id)).Concat(EgressRule.Of(after, networkId));
        var (old, added) = (Rules(changes.Select(one => one.Vip)), Rules(after));
        foreach (var vip in after)
        {
            foreach (var rule in (vip.Egress ?? []).Where(rule => snapshot.Networks.ContainsKey(rule.NetworkId)))
                Check(snapshot, vip, rule, RulesOf(rule.NetworkId));
        }
        var changed = added.Except(old).Concat(old.Except(added)).ToList();
        foreach (var (vipId, rule) in changed.DistinctBy(one => one.Rule.NetworkId))
        {
            draft.GuardUnchanged(Keys.Egress(rule.NetworkId));
            draft.Mark(Keys.Egress(rule.NetworkId), vipId);
        }
        foreach (var id in added.Except(old).Select(one => one.Rule.NetworkId).Distinct())
            draft.GuardAlive(Kinds.Network.Key(id));
        // A container that bypasses one rule does not block changes of the others.
        RequireNoBypass(snapshot, changed.Select(one => one.Rule.NetworkId).Distinct(),
            id => RulesOf(id).Where(one => changed.Exists(other => (other.VipId, other.Rule.To) == (one.Vip.Id, one.Rule.To))));
        return after;

        static List<(string VipId, EgressRule Rule)> Rules(IEnumerable<FloatingVip> vips) =>
            [.. vips.SelectMany(vip => vip.Egress ?? [], (vip, rule) => (vip.Id, rule))];
    }

    private static FloatingVip WithRules(Snapshot snapshot, FloatingVip vip, List<string>? specs)
    {
        var rules = specs?.Select(text => Parse(snapshot, text)).Distinct()
            .OrderBy(rule => rule.Spec(rule.NetworkId), StringComparer.Ordinal).ToList();
        if (rules?.Count > MaxRules)
            throw Invalid($"{rules.Count} rules", $"a floating VIP has at most {MaxRules}", "combine them, with groups or wider subnets");
        return rules is null || rules.SequenceEqual(vip.Egress ?? []) ? vip : vip with { Egress = rules is [] ? null : rules };
    }

    private static EgressRule Parse(Snapshot snapshot, string text)
    {
        if (EgressRule.Read(text) is not var (network, from, to))
            throw Invalid(text, "a rule has a network, a source and a destination", "write it as 'app billing 198.51.100.0/24'");
        if (from != PolicyNames.Any && !PolicyNames.IsGroup(from))
            throw Invalid(text, $"'{from}' is not a service, a group or 'any'", PolicyNames.GroupRemedy);
        return new(Resolve.Network(snapshot, network).Id, from, PolicySyntax.RangeOf(to) is { } range ? PolicySyntax.NameOf(range)
            : to == PolicyNames.Internet ? to
            : throw Invalid(text, $"'{to}' is not an address, a subnet without host bits or 'internet'", "write it as 198.51.100.0/24"));
    }

    private static void Check(Snapshot snapshot, FloatingVip vip, EgressRule rule, IEnumerable<(FloatingVip Vip, EgressRule Rule)> all)
    {
        var network = snapshot.Networks[rule.NetworkId];
        var text = rule.Spec(network.Name);
        if (vip.Mode != FloatingVipMode.Fenced || vip.StoreLoss == StoreLoss.Vrrp)
            throw Invalid(text, $"floating VIP '{vip.Name}' is not always fenced, so two nodes could send from its address",
                "use a floating VIP with --mode fenced and without --store-loss vrrp");
        if (network.Internal)
            throw Invalid(text, $"network '{network.Name}' is internal, and has no egress", "use a network that is not internal");
        if (!rule.Destinations().Select(range => range.BaseAddress.AddressFamily).Distinct().Any(family =>
            EgressRule.SourceOf(vip, family) is not null && network.Subnets().Any(subnet => subnet.BaseAddress.AddressFamily == family)))
            throw Invalid(text, "the network and the floating VIP do not both have an address in the destination's family",
                "give the floating VIP such an address, or name another destination");
        if (rule.Destinations() is [var only] && network.Subnets().Any(subnet => OutsideAddresses.Contains(subnet, only)))
            throw Invalid(text, $"{rule.To} is inside the network", "name an outside address");
        foreach (var (other, rival) in all.Where(one => one.Vip.Id != vip.Id && one.Rule.Overlaps(rule)))
            throw Refuse.Conflict("egress-overlap", "egress", text, $"it overlaps {rival.To}, for which the network uses '{other.Name}'",
                "use one floating VIP for both, or different networks; to move a rule without a gap, apply a file with both floating VIPs");
    }

    private static void RequireNoBypass(Snapshot snapshot, IEnumerable<string> networkIds,
        Func<string, IEnumerable<(FloatingVip Vip, EgressRule Rule)>> rulesOf)
    {
        var containers = networkIds.Select(snapshot.Networks.GetValueOrDefault).OfType<Network>().SelectMany(snapshot.EndpointsOf)
            .Where(endpoint => endpoint.Netns.Length > 0).Select(endpoint => (endpoint.NodeId, endpoint.Netns)).ToHashSet();
        foreach (var container in containers.Select(one => one.NodeId).Distinct().SelectMany(snapshot.ContainersOn)
            .GroupBy(endpoint => (endpoint.NodeId, endpoint.Netns)).Where(container => containers.Contains(container.Key)))
            EgressRules.RequireNoBypass(snapshot, container, rulesOf);
    }

    private static RegistryException Invalid(string text, string problem, string remedy) =>
        Refuse.Invalid("invalid-egress", "egress", text, problem, remedy);
}
