using System.Net;
using System.Net.Sockets;

namespace OverlayNet.Contracts;

/// <summary>Traffic that leaves from the address of the floating VIP that has this rule.</summary>
/// <param name="From">A group, as in a network policy, or <c>any</c>.</param>
/// <param name="To">An address, a subnet or <c>internet</c>.</param>
public sealed record EgressRule(string NetworkId, string From, string To)
{
    /// <summary>Among <see cref="Node.Features"/>: the node's daemon follows such rules.</summary>
    public const string Feature = "fixed-egress";

    /// <summary>The endpoint's label that says by what its container leaves, if that is not an overlay network.</summary>
    public const string OtherRouteLabel = "overlaynet.other-route";

    /// <summary>As a request has it.</summary>
    public string Spec(string network) => $"{network} {From} {To}";

    /// <summary>Splits a <see cref="Spec"/>, and leaves its network as it is written.</summary>
    /// <returns>Null: it does not have three words.</returns>
    public static EgressRule? Read(string spec) =>
        spec.ToLowerInvariant().Split(' ', StringSplitOptions.RemoveEmptyEntries) is [var network, var from, var to]
            ? new(network, from, to) : null;

    /// <returns>The address that a floating VIP's rules use in a family; null: it has none.</returns>
    public static IPAddress? SourceOf(FloatingVip vip, AddressFamily family) => vip.Addresses
        .Select(text => IPAddress.Parse(text.Split('/')[0]))
        .FirstOrDefault(address => address.AddressFamily == family && !address.IsIPv6LinkLocal);

    public static IEnumerable<(FloatingVip Vip, EgressRule Rule)> Of(IEnumerable<FloatingVip> vips, string networkId) =>
        from vip in vips
        from rule in vip.Egress ?? []
        where rule.NetworkId == networkId
        select (vip, rule);
}

/// <summary>A change of a floating VIP's egress rules that keeps those it does not name. Each is <c>NETWORK FROM TO</c>.</summary>
public sealed record EgressChange(List<string>? Add = null, List<string>? Remove = null);
