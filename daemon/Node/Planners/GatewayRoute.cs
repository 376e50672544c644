using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Planners;

/// <summary>
/// A route to a peer's nodes through a gateway on one side or on both. WireGuard accepts an address from one key only, so each key of a
/// gateway has routes of its own, and senders move to the new key's before the old key goes. Release a08996e knows only the route that is
/// bound to no key. That one follows the active keys, and loses packets until both its ends have heard of a switch.
/// </summary>
/// <param name="Number">Part of the addresses that take this route; both sides derive the same, and never 0.</param>
/// <param name="UnboundNumber">Of the route through the same gateways that is bound to no key.</param>
internal sealed record GatewayRoute(ushort Number, ushort UnboundNumber, Node? Ours, PeerNode? Theirs, TunnelKey? OurKey,
    TunnelKey? TheirKey)
{
    private const int MaxGateways = 3;

    public bool IsBound => Number != UnboundNumber;

    /// <summary>Senders use the lowest that works.</summary>
    public int Cost => !IsBound ? 4 : 1 + (OurKey == Ours?.Tunnel?.Active ? 0 : 1) + (TheirKey == Theirs?.Tunnel.Active ? 0 : 1);

    /// <summary>All work at all times, each with addresses of its own: a sender changes its route without telling anybody.</summary>
    public static List<GatewayRoute> To(Snapshot snapshot, Peer peer)
    {
        var unbound = (
            from ours in snapshot.Nodes.Values.Where(node => PeeringRules.IsGateway(node) && peer.NodeNumbers.ContainsKey(node.Id))
                .OrderBy(node => node.Id, StringComparer.Ordinal).Take(MaxGateways).DefaultIfEmpty()
            from theirs in peer.Site.Nodes.Where(node => node.Gateway)
                .OrderBy(node => node.Id, StringComparer.Ordinal).Take(MaxGateways).DefaultIfEmpty()
            where ours is not null || theirs is not null
            let name = Name(ours?.Id, theirs?.Id)
            orderby name
            let number = NumberOf(name)
            select new GatewayRoute(number, number, ours, theirs, null, null)).ToList();
        var bound =
            from route in unbound
            from ourKey in (route.Ours?.Tunnel?.Keys() ?? []).DefaultIfEmpty()
            from theirKey in (route.Theirs?.Tunnel.Keys() ?? []).DefaultIfEmpty()
            let name = Name($"{route.Ours?.Id}#{ourKey?.Generation}", $"{route.Theirs?.Id}#{theirKey?.Generation}")
            orderby name
            select route with { Number = NumberOf(name), OurKey = ourKey, TheirKey = theirKey };
        return [.. unbound.Concat(bound).DistinctBy(route => route.Number)];

        string Name(string? ours, string? theirs) => peer.Invited ? $"{ours}/{theirs}" : $"{theirs}/{ours}";
    }

    private static ushort NumberOf(string name) =>
        Math.Max((ushort)1, BinaryPrimitives.ReadUInt16BigEndian(SHA256.HashData(Encoding.UTF8.GetBytes(name))));
}
