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
    private static readonly List<(UInt128 First, UInt128 Last)> Any = [(0, UInt128.MaxValue)];
    private static readonly ConditionalWeakTable<Ruleset.Chain, ServerRules> ForRequests = [], ForReplies = [];

    private readonly List<ListedRule> _rules;

    // Positions in _rules. Rules without an address or without a port have indexes of their own.
    private readonly List<(RangeIndex<int> ByAddress, RangeIndex<int> ByPort)> _indexes;

    // One server is probed once for each range of clients.
    private ((UInt128, UInt128, bool, byte) Server, List<ListedRule> Rules) _last;

    // What any of the rules requires. A jump to this chain does nothing for other servers.
    private readonly (NumberRanges Addresses, NumberRanges Ports) _scope;

    private ServerRules(Ruleset.Chain chain, FirewallProbe probe, HashSet<Ruleset.Chain> callers)
    {
        _rules = [.. new RuleLists(probe.Ruleset, probe.IsReply).Read(chain.Rules.Where(rule => !rule.IsOurs))];
        // Chains often end with a return, which changes nothing.
        if (_rules is [.., var last] && last.Rule.Statements.Where(name => name != "counter").SequenceEqual(["return"]))
            _rules.RemoveAt(_rules.Count - 1);
        callers.Add(chain);
        var scopes = _rules.ConvertAll(ScopeOf);
        callers.Remove(chain);
        _scope = (new(scopes.SelectMany(scope => scope.Addresses)), new(scopes.SelectMany(scope => scope.Ports)));
        _indexes = [.. Enumerable.Range(0, _rules.Count)
            .GroupBy(at => (scopes[at].Addresses.SequenceEqual(Any), scopes[at].Ports.SequenceEqual(Any)))
            .Select(alike => (new RangeIndex<int>(alike, at => scopes[at].Addresses), new RangeIndex<int>(alike, at => scopes[at].Ports)))];

        (List<(UInt128, UInt128)> Addresses, List<(UInt128, UInt128)> Ports) ScopeOf(ListedRule rule)
        {
            var inner = RuleLists.JumpTarget(rule.Rule) is { } name && probe.Ruleset.Find(chain, name) is { } target
                && callers.Count < RulesetWalk.MaxDepth && !callers.Contains(target) ? Of(target, probe, callers) : null;
            return (RangesOf(rule.Servers, inner?._scope.Addresses), RangesOf(rule.Ports, inner?._scope.Ports));
        }
    }

    /// <summary>The operator's rules whose server addresses and ports match a probe, in their order.</summary>
    public static List<ListedRule> For(Ruleset.Chain chain, FirewallProbe probe)
    {
        var (address, port) =
            probe.IsReply ? (probe.Packet.Source, probe.Packet.SourcePort) : (probe.Packet.Destination, probe.Packet.DestinationPort);
        return Of(chain, probe, null).For(probe.Packet, Prefixes.ToNumber(address), (uint)port);
    }

    private static ServerRules Of(Ruleset.Chain chain, FirewallProbe probe, HashSet<Ruleset.Chain>? callers) =>
        (probe.IsReply ? ForReplies : ForRequests).GetValue(chain, one => new(one, probe, callers ?? []));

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

    private static List<(UInt128 First, UInt128 Last)> RangesOf(FieldList? list, NumberRanges? ofTarget)
    {
        var all = (list is { IsNegated: false } ? list.Values : ofTarget)?.All ?? Any;
        return all.Count > MaxRanges ? [(all[0].First, all[^1].Last)] : all;
    }
}
