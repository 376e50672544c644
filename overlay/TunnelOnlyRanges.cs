using System.Net;
using OverlayNet.Kernel.Netlink;
using static OverlayNet.Overlay.RuleParts;
using NamedRule = (string Comment, OverlayNet.Kernel.Netlink.NfExpressions Expressions);

namespace OverlayNet.Overlay;

/// <summary>
/// Destinations that are reached through the tunnel or not at all. A sender without a link to their network would follow its default
/// route and leave the host unencrypted, so the tables of the host and of every network drop such packets.
/// </summary>
public sealed record TunnelOnlyRanges(IReadOnlySet<IPNetwork> Ranges)
{
    private const string Chain = "tunnel_only";

    public static TunnelOnlyRanges None { get; } = new(new HashSet<IPNetwork>());

    public bool Equals(TunnelOnlyRanges? other) => ReferenceEquals(this, other) || (other is not null && Ranges.SetEquals(other.Ranges));

    public override int GetHashCode() => Ranges.Count;

    /// <summary>Rules that hand packets for these ranges to the chain of <see cref="AddTo"/>.</summary>
    internal IEnumerable<NamedRule> Jumps() =>
        new PrefixSet(Chain, Ranges).Rules("reached only through the tunnel", (e, _) => e.Verdict(NfVerdict.Jump(Chain)));

    /// <summary>The table with the sets and the chain that <see cref="Jumps"/> need.</summary>
    /// <param name="exceptions">Rules that return from the chain for packets which stay on the host.</param>
    internal OwnedTable AddTo(OwnedTable table, params NamedRule[] exceptions) => Ranges.Count == 0 ? table
        : new PrefixSet(Chain, Ranges).AddTo(table).With(new NfChain(Chain),
        [
            .. exceptions,
            Rule("replies to outside clients with such an address", e => e.IsReply().Verdict(NfVerdict.Return)),
            Rule("would leave the host unencrypted", e => e.Counter().Drop()),
        ]);
}
