using System.Net;
using System.Runtime.CompilerServices;

namespace OverlayNet.Contracts;

/// <summary>A parsed <see cref="NetworkPolicy"/>: the one definition of which flows it allows. Pure.</summary>
public sealed class PolicyRules
{
    private static readonly ConditionalWeakTable<NetworkPolicy, PolicyRules> Parsed = [];
    private static readonly NetworkPolicy None = new();
    private readonly ILookup<(string From, string To), PolicyRule> _byEnds;
    private readonly Dictionary<string, PolicyMode> _ingress, _egress;

    private PolicyRules(NetworkPolicy policy)
    {
        All = [.. policy.Allow.Select(PolicySyntax.Rule)];
        Ranges = [.. All.Select(rule => rule.Range).OfType<IPNetwork>().Distinct()];
        _byEnds = All.ToLookup(rule => (rule.From, rule.To));
        (_ingress, _egress) = (Modes(policy.Ingress), Modes(policy.Egress));
    }

    public IReadOnlyList<PolicyRule> All { get; }

    /// <summary>The outside addresses that rules name.</summary>
    public IReadOnlyList<IPNetwork> Ranges { get; }

    public IEnumerable<string> GroupsWithModes => _ingress.Keys.Union(_egress.Keys).Except([""]).Order(StringComparer.Ordinal);

    /// <summary>Applies to whatever may reach any container: multicast, and containers whose groups are not known yet.</summary>
    public PolicyMode StrictestIngress => _ingress.Values.DefaultIfEmpty().Max();

    public PolicyMode StrictestEgress => _egress.Values.DefaultIfEmpty().Max();

    /// <exception cref="PolicyException">The policy was not made by <see cref="PolicySyntax"/>.</exception>
    public static PolicyRules Of(NetworkPolicy? policy) => Parsed.GetValue(policy ?? None, one => new PolicyRules(one));

    /// <summary>The names that a rule may give a source.</summary>
    public static IEnumerable<string> SourceNames(IReadOnlyList<string> names) =>
        PolicyNames.IsRouted(names) ? names : names.Append(PolicyNames.Any);

    /// <summary>The names that a rule may give a destination, as in <see cref="PolicyFlow.To"/>.</summary>
    public IEnumerable<string> DestinationNames(IReadOnlyList<string> names) =>
        PolicyNames.OutsideAddress(names) is { } address
            ? names.Skip(1).Concat(Ranges.Where(range => range.Contains(address)).Select(PolicySyntax.NameOf))
        : names is [PolicyNames.Multicast] ? names
        : SourceNames(names);

    public PolicyMode IngressOf(IReadOnlyList<string> names) => names is [PolicyNames.Multicast] ? StrictestIngress
        : PolicyNames.IsOutside(names) ? PolicyMode.Open
        : ModeOf(_ingress, names);

    public PolicyMode EgressOf(IReadOnlyList<string> names) => names is [PolicyNames.Host] ? PolicyMode.Open : ModeOf(_egress, names);

    /// <param name="ingress">Replaces the mode that follows from the destination's groups.</param>
    public PolicyVerdict Judge(PolicyFlow flow, PolicyMode? ingress = null)
    {
        var egress = PolicyNames.IsEgress(flow.To) ? EgressOf(flow.From) : PolicyMode.Open;
        var rules =
            from source in SourceNames(flow.From)
            from destination in DestinationNames(flow.To)
            from rule in _byEnds[(source, destination)]
            where rule.Ports.Cover(flow.Protocol, flow.Port)
            select rule;
        return new(Enumerable.Max([ingress ?? IngressOf(flow.To), egress]), rules.FirstOrDefault()?.ToString());
    }

    /// <summary>The strictest mode that one of the groups has of its own, or else the network's.</summary>
    private static PolicyMode ModeOf(Dictionary<string, PolicyMode> modes, IReadOnlyList<string> names) =>
        names.Select(name => name.Split('/')[0]).Where(modes.ContainsKey).Select(group => modes[group])
            .DefaultIfEmpty(modes.GetValueOrDefault("")).Max();

    private static Dictionary<string, PolicyMode> Modes(IReadOnlyList<string> entries) =>
        entries.Select(text => PolicySyntax.Mode("mode", text)).ToDictionary(one => one.Group, one => one.Mode ?? PolicyMode.Open);
}
