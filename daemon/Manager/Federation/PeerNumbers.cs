using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Federation;

/// <summary>
/// Assigns the numbers from which the addresses between two clusters are made. An export's number is its only identity on the wire, so it
/// goes to no other service while the peer may still send to it. Pure.
/// </summary>
internal static class PeerNumbers
{
    /// <summary>The peer with numbers for what takes part now. What has one keeps it: connections depend on it.</summary>
    /// <param name="isUsageCurrent">The peer has just reported its <see cref="PeerUsage"/>. Otherwise new exports have to wait.</param>
    /// <param name="knowsPeering">Whether a node has applied this peering, and so has no addresses of an earlier one.</param>
    public static Peer Assign(Snapshot snapshot, Peer peer, bool isUsageCurrent, Func<string, bool> knowsPeering)
    {
        var services = snapshot.Services.Values.Where(service => PeeringRules.Concerns(service, peer.Name)).ToList();
        var networks = services.Select(service => service.NetworkId).Distinct().ToList();
        var nodes = snapshot.Nodes.Values.Where(node => NodeTunnel.Of(node) is not null && !node.LacksIPv6()
            && (peer.NodeNumbers.ContainsKey(node.Id) || knowsPeering(node.Id))
            && (PeeringRules.IsGateway(node) || networks.Any(id => LocalNetworks.IsOn(snapshot, node.Id, snapshot.Networks[id]))));
        var exported = services.Where(service => PeeringRules.Exports(service, peer.Name)).Select(service => service.Id);
        var last = peer.LastNumber > 0 ? peer.LastNumber : peer.Numbers.Values.DefaultIfEmpty().Max();
        var free = isUsageCurrent ? After(last, PeeringRules.MaxNumbers).Except(peer.Site.Usage?.Exports ?? []) : [];
        var numbers = Assign(peer.Numbers, [.. networks, .. exported], free, ref last);
        return WithNodes(snapshot, peer, [.. nodes.Select(node => node.Id)]) with { Numbers = numbers, LastNumber = last };
    }

    /// <summary>
    /// Records which nodes miss the numbers that are new in <paramref name="next"/>, and forgets the nodes that have caught up. A node
    /// that is away may serve another service under such a number: a restore or rollback loses which numbers were given out.
    /// </summary>
    /// <param name="hasApplied">Whether a node has applied <paramref name="known"/>.</param>
    public static Peer WithMissed(Snapshot snapshot, Peer known, Peer next, Func<string, bool> isAway, Func<string, bool> hasApplied)
    {
        var added = next.Numbers.Values.Except(known.Numbers.Values).ToList();
        var away = added.Count == 0 ? [] : next.NodeNumbers.Keys.Where(isAway).ToList();
        var behind = (known.MissedNumbers?.Keys ?? []).Where(id => snapshot.Nodes.ContainsKey(id) && !hasApplied(id)).ToList();
        if ((added.Count == 0 || away.Count + behind.Count == 0) && behind.Count == (known.MissedNumbers?.Count ?? 0))
            return next;
        var missed = behind.Union(away).ToDictionary(id => id,
            id => (known.MissedNumbers?.GetValueOrDefault(id) ?? []).Intersect(next.Numbers.Values).Union(added).ToList());
        return next with { MissedNumbers = missed.Count == 0 ? null : missed };
    }

    /// <summary>What this cluster's nodes may still use of a peer's offers.</summary>
    /// <param name="behind">The ids of the nodes that have not applied the peer's latest offer.</param>
    public static PeerUsage Usage(Peer peer, IReadOnlyList<string> behind)
    {
        var rotations = peer.Site.Nodes.Where(node => node.Tunnel.Standby is not null)
            .ToDictionary(node => node.Id, node => node.Tunnel.Active.Generation);
        return new([.. peer.Site.Exports.Select(export => export.Number).Union(peer.EndedExports ?? []).Order()], rotations,
            rotations.Count == 0 ? [] : behind);
    }

    private static Peer WithNodes(Snapshot snapshot, Peer peer, HashSet<string> ids)
    {
        if (ids.SetEquals(peer.NodeNumbers.Keys))
            return peer;
        // A manager of an earlier release may have given an idle node's number to another, or that node a new one.
        var known = peer.NodeNumbers.Concat(peer.IdleNodeNumbers?.AsEnumerable() ?? [])
            .DistinctBy(entry => entry.Key).DistinctBy(entry => entry.Value).ToDictionary();
        var last = known.Values.DefaultIfEmpty().Max();
        var all = Assign(known, [.. ids, .. known.Keys.Where(snapshot.Nodes.ContainsKey)], After(last, PeeringRules.MaxNodes), ref last)
            .ToLookup(entry => ids.Contains(entry.Key));
        return peer with { NodeNumbers = all[true].ToDictionary(), IdleNodeNumbers = all[false].Any() ? all[false].ToDictionary() : null };
    }

    private static IEnumerable<int> After(int last, int max) => Enumerable.Range(last, max).Select(number => (number % max) + 1);

    private static IReadOnlyDictionary<string, int> Assign(IReadOnlyDictionary<string, int> before, HashSet<string> ids,
        IEnumerable<int> free, ref int last)
    {
        var added = ids.Except(before.Keys).Order(StringComparer.Ordinal).Zip(free.Except(before.Values), KeyValuePair.Create).ToList();
        if (added.Count == 0 && ids.IsSupersetOf(before.Keys))
            return before;
        last = added.Count == 0 ? last : added[^1].Value;
        return before.Where(entry => ids.Contains(entry.Key)).Concat(added).ToDictionary();
    }
}
