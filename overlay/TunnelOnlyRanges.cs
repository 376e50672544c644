using System.Net;
using OverlayNet.Kernel;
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

    // IP_CT_DIR_REPLY.
    private const byte Reply = 1;

    public static TunnelOnlyRanges None { get; } = new(new HashSet<IPNetwork>());

    public bool Equals(TunnelOnlyRanges? other) => ReferenceEquals(this, other) || (other is not null && Ranges.SetEquals(other.Ranges));

    public override int GetHashCode() => Ranges.Count;

    /// <summary>Rules that hand packets for these ranges to the chain of <see cref="AddTo"/>.</summary>
    internal IEnumerable<NamedRule> Jumps() => Shapes().Select(shape =>
        Rule("reached only through the tunnel", e => e.Family(shape.IPv6).LoadDestination(shape.IPv6)
            .Bitwise(0, 0, shape.Mask, new byte[shape.Mask.Length]).Lookup(shape.Set, 0).Verdict(NfVerdict.Jump(Chain))));

    /// <summary>The table with the sets and the chain that <see cref="Jumps"/> need.</summary>
    /// <param name="exceptions">Rules that return from the chain for packets which stay on the host.</param>
    internal OwnedTable AddTo(OwnedTable table, params NamedRule[] exceptions) => Ranges.Count == 0 ? table : (table with
    {
        Sets = [.. table.Sets, .. Shapes().Select(shape => AddressSet(shape.Set, shape.IPv6))],
        Elements = [.. table.Elements, .. Ranges.Select(range => NfElement.Of(Shape.Of(range).Set, range.BaseAddress.GetAddressBytes()))],
    }).With(new NfChain(Chain),
    [
        .. exceptions,
        Rule("replies to outside clients with such an address",
            e => e.Ct(NfCt.Direction, 0).Compare(NfCompare.Equal, 0, [Reply]).Verdict(NfVerdict.Return)),
        Rule("would leave the host unencrypted", e => e.Counter().Drop()),
    ]);

    private IEnumerable<Shape> Shapes() => Ranges.Select(Shape.Of).Distinct().OrderBy(shape => (shape.IPv6, shape.Length));

    /// <summary>Ranges of one family and prefix length share a hash set.</summary>
    private readonly record struct Shape(bool IPv6, int Length)
    {
        public string Set => $"{Chain}{(IPv6 ? 6 : 4)}_{Length}";

        public byte[] Mask => NetworkPrefix.Containing(new IPAddress([.. Enumerable.Repeat(byte.MaxValue, IPv6 ? 16 : 4)]), Length)
            .BaseAddress.GetAddressBytes();

        public static Shape Of(IPNetwork range) => new(range.BaseAddress.IsIPv6(), range.PrefixLength);
    }
}
