using System.Net;
using System.Text.Json;
using System.Text.RegularExpressions;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>
/// Tells a firewall that admits chosen traffic from one that blocks all of a kind, by simulating the packet with the addresses and ports
/// that the rules mention. It only ever lowers the severity of a finding. Pure.
/// </summary>
internal static partial class Allowlist
{
    private const int MaxAddresses = 64, MaxPorts = 16, Https = 443, Dns = 53;

    /// <summary>For a packet that the kernel was seen to drop.</summary>
    /// <param name="uplinks">The other interfaces on which clients may arrive.</param>
    /// <param name="inner">The subnets of container bridges, where no outside client is.</param>
    public static bool IsForClients(Ruleset rules, Refusal rule, FilteredPacket dropped, IReadOnlyList<string> uplinks,
        IReadOnlyList<IPNetwork> inner, string hook) =>
        RulesetWalk.Stops(rules, dropped, hook) is null
            ? Mentions(rules, rule, SourceMatch()) || rules.OperatorRules.Any(one => MarkBySource().IsMatch(TextOf(one)))
                || (uplinks.Count > 0 && InputMatch().IsMatch(rule.Text))
            : uplinks.Prepend(dropped.Input).Any(input => AdmitsOtherClients(rules, dropped with { Input = input }, inner, hook))
                || (dropped.Protocol is FilteredPacket.Icmp or FilteredPacket.Icmp6 && AdmitsPorts(rules, dropped, hook));

    /// <summary>For a packet that the kernel was seen to drop.</summary>
    public static bool IsForDestinations(Ruleset rules, Refusal rule, FilteredPacket dropped, string hook) =>
        RulesetWalk.Stops(rules, dropped, hook) is null
            ? Mentions(rules, rule, DestinationMatch())
            : AdmitsOtherDestinations(rules, dropped, hook);

    public static bool AdmitsOtherClients(Ruleset rules, FilteredPacket dropped, IReadOnlyList<IPNetwork> inner, params string[] hooks) =>
        Addresses(rules, dropped).Where(client => !inner.Any(subnet => subnet.Contains(client)))
            .Any(client => RulesetWalk.Stops(rules, dropped with { Source = client }, hooks) is null);

    /// <remarks>A list of IPv4 destinations that is followed by a rule for both families closes IPv6 on purpose, and vice versa.</remarks>
    public static bool AdmitsOtherDestinations(Ruleset rules, FilteredPacket dropped, params string[] hooks)
    {
        var ports = Ports(rules);
        var other = FilteredPacket.Outside(!dropped.IPv6);
        // With nothing but DNS, containers have no egress.
        return (from family in new[] { dropped, dropped with { Source = other, Destination = other, Protocol = FilteredPacket.Tcp } }
                where RulesetWalk.Stops(rules, family, hooks) is not null
                from protocol in new[] { FilteredPacket.Tcp, FilteredPacket.Udp }
                let packet = family with { Protocol = protocol, DestinationPort = FilteredPacket.AnyPort }
                where protocol == FilteredPacket.Tcp || RulesetWalk.Stops(rules, packet, hooks) is not null
                from address in Addresses(rules, packet)
                from port in ports
                where (protocol, port) != (FilteredPacket.Udp, Dns)
                select packet with { Destination = address, DestinationPort = port })
            .Any(packet => RulesetWalk.Stops(rules, packet, hooks) is null);
    }

    private static bool AdmitsPorts(Ruleset rules, FilteredPacket ping, string hook) =>
        (from port in Ports(rules)
         from protocol in new[] { FilteredPacket.Tcp, FilteredPacket.Udp }
         select ping with { Protocol = protocol, SourcePort = FilteredPacket.AnyPort, DestinationPort = port })
        .Any(packet => AdmitsOtherClients(rules, packet, [], hook));

    private static List<int> Ports(Ruleset rules) =>
    [
        .. Values(rules).Select(value => value.ValueKind == JsonValueKind.Number && value.TryGetUInt16(out var port) ? port : 0)
            .Where(port => port > 0).Prepend(Https).Distinct().Take(MaxPorts),
    ];

    // A simulation that does not reproduce the drop says nothing about other packets. Then any list in the same table may admit them.
    private static bool Mentions(Ruleset rules, Refusal rule, Regex match) =>
        rules.OperatorRules.Any(one => one.Family == rule.Family && one.Table == rule.Table && match.IsMatch(TextOf(one)));

    private static string TextOf(Ruleset.Rule rule) => rule.Legacy ?? rule.Listed ?? rule.Expressions.GetRawText();

    private static IEnumerable<IPAddress> Addresses(Ruleset rules, FilteredPacket packet) => Values(rules)
        .Where(value => value.ValueKind == JsonValueKind.String)
        .Select(value => IPAddress.TryParse(value.GetString(), out var address) ? address : null).OfType<IPAddress>()
        .Where(address => address.AddressFamily == packet.Source.AddressFamily
            && address.GetAddressBytes() is not ([0 or 127 or >= 224, _, _, _] or { Length: 16 } and [0 or >= 0xfe, ..]))
        .Prepend(FilteredPacket.Outside(packet.IPv6)).Distinct().Take(MaxAddresses);

    private static IEnumerable<JsonElement> Values(Ruleset rules) => rules.OperatorRules.SelectMany(rule => Leaves(rule.Expressions)
        .SelectMany(value => value.ValueKind == JsonValueKind.String && value.GetString() is ['@', .. var name]
            && rules.Set(rule.Family, rule.Table, name) is { } set ? Leaves(set).Take(8) : [value]));

    [GeneratedRegex("saddr|(^| )-s |src|--mac-source|-m recent")]
    private static partial Regex SourceMatch();

    [GeneratedRegex("daddr|(^| )-d |dst|skuid|-m owner")]
    private static partial Regex DestinationMatch();

    [GeneratedRegex("(saddr|-s |src).*(mangle|MARK)")]
    private static partial Regex MarkBySource();

    [GeneratedRegex("iif|(^| )-i ")]
    private static partial Regex InputMatch();

    private static IEnumerable<JsonElement> Leaves(JsonElement element) => element.ValueKind switch
    {
        JsonValueKind.Array => element.EnumerateArray().SelectMany(Leaves),
        JsonValueKind.Object => element.EnumerateObject().Where(member => member.Name is not ("counter" or "len" or "limit"))
            .SelectMany(member => Leaves(member.Value)),
        _ => [element],
    };
}
