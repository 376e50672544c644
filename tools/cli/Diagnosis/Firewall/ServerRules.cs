using System.Net;
using System.Runtime.CompilerServices;
using System.Text.Json;
using OverlayNet.Contracts;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>
/// A chain's rules by the one server address and port that they require. A load balancer often has a rule for each virtual server, and
/// the others cannot match that server's packets.
/// </summary>
internal sealed class ServerRules
{
    private static readonly ConditionalWeakTable<Ruleset.Chain, ServerRules> ForRequests = [], ForReplies = [];

    // Positions in the chain. Null: any address or port.
    private readonly ILookup<(IPAddress? Address, int? Port), int> _positions;

    // One server is probed once for each range of clients.
    private ((IPAddress, int) Server, List<Ruleset.Rule> Rules) _last;

    private ServerRules(Ruleset.Chain chain, string address, string port) => _positions = chain.Rules.Index()
        .Where(one => !one.Item.IsOurs)
        .ToLookup(one => (AddressOf(Required(one.Item, address, "ip", "ip6")), PortOf(Required(one.Item, port, "tcp", "udp", "th"))),
            one => one.Index);

    /// <summary>The operator's rules that may match a probe, in their order.</summary>
    public static IEnumerable<Ruleset.Rule> For(Ruleset.Chain chain, FirewallProbe probe)
    {
        var (index, address, port) = probe.IsReply
            ? (ForReplies.GetValue(chain, one => new(one, "saddr", "sport")), probe.Packet.Source, probe.Packet.SourcePort)
            : (ForRequests.GetValue(chain, one => new(one, "daddr", "dport")), probe.Packet.Destination, probe.Packet.DestinationPort);
        (IPAddress?, int?)[] keys = [(null, null), (address, null), (null, port), (address, port)];
        if (!index._last.Server.Equals((address, port)))
            index._last = ((address, port), [.. keys.SelectMany(key => index._positions[key]).Order().Select(at => chain.Rules[at])]);
        return index._last.Rules;
    }

    /// <summary>What a header field must equal before the rule does anything.</summary>
    private static JsonElement? Required(Ruleset.Rule rule, string field, params string[] protocols) => (
        from match in rule.Expressions.EnumerateArray().Select(statement => Member(statement, "match")).TakeWhile(one => one is not null)
        let payload = Member(Member(match, "left"), "payload")
        where $"{Member(match, "op")}" == "==" && $"{Member(payload, "field")}" == field
            && protocols.Contains($"{Member(payload, "protocol")}")
        let right = Member(match, "right")
        select Member(right, "set") is { ValueKind: JsonValueKind.Array } set && set.GetArrayLength() == 1 ? set[0] : right)
        .FirstOrDefault();

    private static IPAddress? AddressOf(JsonElement? value) => Member(value, "prefix") is not { } prefix ? Prefixes.ParseAddress($"{value}")
        : AddressOf(Member(prefix, "addr")) is { } address && $"{Member(prefix, "len")}" == $"{Prefixes.Bits(address)}" ? address
        : null;

    private static int? PortOf(JsonElement? value) =>
        value is { ValueKind: JsonValueKind.Number } number && number.TryGetInt32(out var port) ? port : null;

    private static JsonElement? Member(JsonElement? of, string name) =>
        of is { ValueKind: JsonValueKind.Object } members && members.TryGetProperty(name, out var member) ? member : null;
}
