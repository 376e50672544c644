using System.Runtime.CompilerServices;
using OverlayNet.Contracts;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>
/// A chain's rules by the server addresses and ports that they require. A load balancer often has a rule for each virtual server, and
/// the others cannot match that server's packets.
/// </summary>
internal sealed class ServerRules
{
    // A longer list is indexed as one range, because many rules may share it.
    private const int MaxRanges = 16;
    private static readonly ConditionalWeakTable<Ruleset.Chain, ServerRules> ForRequests = [], ForReplies = [];

    private readonly List<ListedRule> _rules;

    // Positions in _rules. Rules without an address or without a port have indexes of their own.
    private readonly List<(RangeIndex<int> ByAddress, RangeIndex<int> ByPort)> _indexes;

    // One server is probed once for each range of clients.
    private ((UInt128, UInt128, bool, byte) Server, List<ListedRule> Rules) _last;

    private ServerRules(Ruleset.Chain chain, FirewallProbe probe)
    {
        _rules = [.. new RuleLists(probe.Ruleset, probe.IsReply).Read(chain.Rules.Where(rule => !rule.IsOurs))];
        _indexes = [.. Enumerable.Range(0, _rules.Count).GroupBy(at => (_rules[at].Servers is null, _rules[at].Ports is null))
            .Select(alike => (new RangeIndex<int>(alike, at => RangesOf(_rules[at].Servers)),
                new RangeIndex<int>(alike, at => RangesOf(_rules[at].Ports))))];
    }

    /// <summary>The operator's rules whose server addresses and ports match a probe, in their order.</summary>
    public static List<ListedRule> For(Ruleset.Chain chain, FirewallProbe probe)
    {
        var (indexes, address, port) = probe.IsReply
            ? (ForReplies, probe.Packet.Source, probe.Packet.SourcePort)
            : (ForRequests, probe.Packet.Destination, probe.Packet.DestinationPort);
        return indexes.GetValue(chain, one => new(one, probe)).For(probe.Packet, Prefixes.ToNumber(address), (uint)port);
    }

    private List<ListedRule> For(FilteredPacket packet, UInt128 address, UInt128 port)
    {
        var server = (address, port, packet.IPv6, packet.Protocol);
        if (_last.Server != server)
            _last = (server, [.. _indexes
                .SelectMany(index => Shorter(index.ByAddress.Overlapping((address, address)), index.ByPort.Overlapping((port, port))))
                .Order().Select(at => _rules[at])
                .Where(rule => rule.Servers?.Matches(packet, address) != false && rule.Ports?.Matches(packet, port) != false)]);
        return _last.Rules;
    }

    private static IEnumerable<int> Shorter(IEnumerable<int> one, IEnumerable<int> other) =>
        one.Skip(one.Zip(other).Count()).Any() ? other : one;

    private static List<(UInt128 First, UInt128 Last)> RangesOf(FieldList? list) => list switch
    {
        null or { IsNegated: true } => [(0, UInt128.MaxValue)],
        { Values.All: { Count: > MaxRanges } all } => [(all[0].First, all[^1].Last)],
        _ => list.Values.All,
    };
}
