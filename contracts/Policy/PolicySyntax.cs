using System.Net;
using OverlayNet.Kernel;

namespace OverlayNet.Contracts;

/// <summary>A rule or mode that cannot be used.</summary>
public sealed class PolicyException(string field, string value, string problem, string remedy) : Exception(problem)
{
    public string Field { get; } = field;

    public string Value { get; } = value;

    public string Remedy { get; } = remedy;
}

/// <summary>Reads rules and modes, and changes a policy. Its methods throw <see cref="PolicyException"/>.</summary>
public static class PolicySyntax
{
    /// <summary>Each port of a range is an element of a set in the kernel.</summary>
    public const int MaxRules = 16_384, MaxRangePorts = 1024, MaxPorts = 65_536;

    public const string Inherit = "inherit";

    private const string RuleRemedy = "write FROM TO[:PORT[/udp]], such as 'web db:5432', 'proxy any' or 'web internet:443'";

    /// <summary>Reads <c>FROM TO[:PORTS]</c>.</summary>
    public static PolicyRule Rule(string text)
    {
        PolicyException Invalid(string problem, string remedy = RuleRemedy) => new("allow", text, problem, remedy);
        if (text.ToLowerInvariant().Split(' ', StringSplitOptions.RemoveEmptyEntries) is not [var from, var destination])
            throw Invalid("a rule has a source and a destination");
        if (from is not (PolicyNames.Any or PolicyNames.Host) && !IsGroupOrRouted(from))
            throw from == PolicyNames.Internet || RangeOf(from) is not null
                ? Invalid("outside clients cannot be a source", "they need no rule for a published port; limit them with --allow-from")
                : Invalid($"'{from}' is not a group, 'any' or 'host'");
        var (to, ports) = Destination(destination, "allow", text);
        var range = RangeOf(to);
        if (range is null && !PolicyNames.IsReserved(to) && !IsGroupOrRouted(to))
            throw Invalid($"'{to}' is not a group, an address, a subnet without host bits, 'any', 'host', 'internet' or 'multicast'");
        if (from == PolicyNames.Host && (range is not null || to is PolicyNames.Host or PolicyNames.Internet or PolicyNames.Multicast))
            throw Invalid("a policy does not apply to the hosts' own egress", "name a group or 'any' as the destination");
        if (ports.Count > MaxRangePorts)
            throw Invalid($"the range has more than {MaxRangePorts} ports", "split it, or leave the ports out to allow all");
        return new(from, range is { } prefix ? NameOf(prefix) : to, ports) { Range = range };
    }

    /// <summary>Splits <c>NAME[:PORT[-LAST][/PROTOCOL]]</c> or <c>NAME:icmp</c>. An IPv6 address has brackets before a port.</summary>
    /// <param name="field">For errors, as is the value.</param>
    public static (string Name, PolicyPorts Ports) Destination(string text, string field, string value)
    {
        var colon = text.EndsWith(']') || (!text.StartsWith('[') && text.AsSpan().Count(':') > 1) ? -1 : text.LastIndexOf(':');
        var name = colon < 0 ? text : text[..colon];
        name = name is ['[', .. var inner, ']'] ? inner : name;
        return (name, colon < 0 ? default : text[(colon + 1)..].Split('/') switch
        {
            ["icmp"] => new(PolicyPorts.Icmp, 0, 0),
            [var ports, .. var rest] when rest is [] or ["tcp" or "udp"] && PortSyntax.ParseRange(ports) is var (first, count) =>
                new(rest is ["udp"] ? PolicyPorts.Udp : PolicyPorts.Tcp, first, count),
            _ => throw new PolicyException(field, value, $"'{text[(colon + 1)..]}' is not a port",
                "write 5432, 53/udp, 8000-8010 or icmp, or leave it out for all ports"),
        });
    }

    /// <summary>Reads <c>[GROUP=]MODE</c>.</summary>
    /// <returns>The group, or "" for the network; and the mode, or null for <see cref="Inherit"/>.</returns>
    public static (string Group, PolicyMode? Mode) Mode(string field, string text)
    {
        var (group, word) = text.ToLowerInvariant().Split('=', 2) is [var before, var after] ? (before, after) : (null, text);
        if (group is not null && !PolicyNames.IsGroup(group))
            throw new PolicyException(field, text, $"'{group}' is not the name of a group", PolicyNames.GroupRemedy);
        return (group ?? "", word switch
        {
            "open" => PolicyMode.Open,
            "audit" => PolicyMode.Audit,
            "enforce" => PolicyMode.Enforce,
            Inherit when group is not null => null,
            _ => throw new PolicyException(field, text, $"'{word}' is not a mode", "use open, audit or enforce; for a group also inherit"),
        });
    }

    /// <summary>How a rule names these addresses.</summary>
    public static string NameOf(IPNetwork range) => range == NetworkPrefix.Only(range.BaseAddress) ? $"{range.BaseAddress}" : $"{range}";

    /// <returns>The same object if nothing changes; null if no rule or mode is left.</returns>
    public static NetworkPolicy? Apply(Network network, PolicyChange change, long nowUnixMs)
    {
        var before = network.Policy ?? new();
        var rules = before.Allow.ToHashSet();
        foreach (var rule in (change.Remove ?? []).Select(text => $"{Rule(text)}").Distinct().Where(rule => !rules.Remove(rule)))
            throw new PolicyException("remove", rule, $"network '{network.Name}' has no such rule",
                "list them with 'overlaynet policy ls'");
        rules.UnionWith((change.Allow ?? []).Select(text => $"{OutsideOnly(network, Rule(text))}"));
        if (rules.Count > MaxRules || rules.Sum(text => Rule(text).Ports.Count) > MaxPorts)
            throw new PolicyException("allow", $"{rules.Count} rules",
                $"a network has at most {MaxRules} rules with {MaxPorts} ports in all",
                "combine rules, with groups or without ports");
        var after = before with
        {
            Allow = [.. rules.Order(StringComparer.Ordinal)],
            Ingress = Modes("ingress", before.Ingress, change.Ingress ?? []),
            Egress = Modes("egress", before.Egress, change.Egress ?? []),
            ChangedAtUnixMs = nowUnixMs,
        };
        return NetworkPolicy.AreSame(after, network.Policy) ? network.Policy : NetworkPolicy.AreSame(after, null) ? null : after;
    }

    /// <summary>The same for a request whose lists replace the policy's.</summary>
    public static NetworkPolicy? Replace(Network network, NetworkSpec request, long nowUnixMs)
    {
        if (request is { Allow: null, Ingress: null, Egress: null })
            return network.Policy;
        var after = Apply(network with { Policy = null }, new()
        {
            Allow = request.Allow ?? network.Policy?.Allow.ToList(),
            Ingress = request.Ingress ?? network.Policy?.Ingress.ToList(),
            Egress = request.Egress ?? network.Policy?.Egress.ToList(),
        }, nowUnixMs);
        return NetworkPolicy.AreSame(after, network.Policy) ? network.Policy : after;
    }

    private static PolicyRule OutsideOnly(Network network, PolicyRule rule) =>
        rule.Range is { } range && network.Subnets().Any(own => OutsideAddresses.Contains(own, range))
            ? throw new PolicyException("allow", $"{rule}", $"{rule.To} is inside the network, where addresses change", "name a group")
            : rule;

    private static List<string> Modes(string field, IReadOnlyList<string> before, List<string> changes)
    {
        var changed = changes.ConvertAll(text => Mode(field, text));
        foreach (var twice in changed.Distinct().CountBy(one => one.Group).Where(group => group.Value > 1))
            throw new PolicyException(field, string.Join(", ", changes),
                $"{(twice.Key.Length == 0 ? "the network" : $"group '{twice.Key}'")} is given two modes", "give only one");
        return
        [
            .. changed.UnionBy(before.Select(text => Mode(field, text)), one => one.Group)
                .Where(one => one is not ((_, null) or ("", PolicyMode.Open))).OrderBy(one => one.Group, StringComparer.Ordinal)
                .Select(one => (one.Group.Length == 0 ? "" : $"{one.Group}=") + $"{one.Mode}".ToLowerInvariant()),
        ];
    }

    private static bool IsGroupOrRouted(string name) =>
        PolicyNames.IsGroup(name.EndsWith(PolicyNames.Routed, StringComparison.Ordinal) ? name[..^PolicyNames.Routed.Length] : name);

    /// <returns>Null: it is neither an address nor a subnet without host bits.</returns>
    public static IPNetwork? RangeOf(string text) => Prefixes.Parse(text) is var (address, length)
        ? Prefixes.HasHostBits(address, length) ? null : Prefixes.Of(address, length)
        : Prefixes.ParseAddress(text) is { } single ? NetworkPrefix.Only(single) : null;
}
