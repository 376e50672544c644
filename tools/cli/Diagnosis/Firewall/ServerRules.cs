using System.Net;
using System.Runtime.CompilerServices;
using System.Text.Json;
using OverlayNet.Contracts;
using static OverlayNet.Tools.Diagnosis.Firewall.RuleJson;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>
/// A chain's rules by the one server address and port that they require. A load balancer often has a rule for each virtual server, and
/// the others cannot match that server's packets.
/// </summary>
internal sealed class ServerRules
{
    private static readonly ConditionalWeakTable<Ruleset.Chain, ServerRules> ForRequests = [], ForReplies = [];

    private readonly List<(Ruleset.Rule Rule, ClientList? Clients)> _rules;

    // Positions in _rules. Null: any address or port.
    private readonly ILookup<(IPAddress? Address, int? Port), int> _positions;

    // One server is probed once for each range of clients.
    private ((IPAddress, int) Server, List<(Ruleset.Rule, ClientList?)> Rules) _last;

    private ServerRules(Ruleset.Chain chain, FirewallProbe probe)
    {
        var (client, address, port) = probe.IsReply ? ("daddr", "saddr", "sport") : ("saddr", "daddr", "dport");
        _rules = [.. new ClientLists(probe.Ruleset, client).Combine(chain.Rules.Where(rule => !rule.IsOurs))];
        _positions = Enumerable.Range(0, _rules.Count).ToLookup(at =>
            (AddressOf(Required(_rules[at].Rule, address, "ip", "ip6")), PortOf(Required(_rules[at].Rule, port, "tcp", "udp", "th"))));
    }

    /// <summary>The operator's rules that may match a probe, in their order.</summary>
    public static IEnumerable<(Ruleset.Rule Rule, ClientList? Clients)> For(Ruleset.Chain chain, FirewallProbe probe)
    {
        var (indexes, address, port) = probe.IsReply
            ? (ForReplies, probe.Packet.Source, probe.Packet.SourcePort)
            : (ForRequests, probe.Packet.Destination, probe.Packet.DestinationPort);
        var index = indexes.GetValue(chain, one => new(one, probe));
        (IPAddress?, int?)[] keys = [(null, null), (address, null), (null, port), (address, port)];
        if (!index._last.Server.Equals((address, port)))
            index._last = ((address, port), [.. keys.SelectMany(key => index._positions[key]).Order().Select(at => index._rules[at])]);
        return index._last.Rules;
    }

    /// <summary>What a header field must equal before the rule does anything.</summary>
    private static JsonElement? Required(Ruleset.Rule rule, string field, params string[] protocols) => (
        from match in HeaderMatches(rule, field, protocols)
        where match.Operator == "=="
        let right = (JsonElement?)match.Value
        select Member(right, "set") is { ValueKind: JsonValueKind.Array } set && set.GetArrayLength() == 1 ? set[0] : right)
        .FirstOrDefault();

    private static IPAddress? AddressOf(JsonElement? value) => Member(value, "prefix") is not { } prefix ? Prefixes.ParseAddress($"{value}")
        : AddressOf(Member(prefix, "addr")) is { } address && $"{Member(prefix, "len")}" == $"{Prefixes.Bits(address)}" ? address
        : null;

    private static int? PortOf(JsonElement? value) =>
        value is { ValueKind: JsonValueKind.Number } number && number.TryGetInt32(out var port) ? port : null;
}
