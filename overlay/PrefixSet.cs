using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using static OverlayNet.Overlay.RuleParts;
using NamedRule = (string Comment, OverlayNet.Kernel.Netlink.NfExpressions Expressions);

namespace OverlayNet.Overlay;

/// <summary>Destination prefixes in an inet table. Those of one family and length share a hash set.</summary>
/// <param name="name">How the names of the sets begin.</param>
internal sealed class PrefixSet(string name, IEnumerable<IPNetwork> prefixes)
{
    /// <summary>The table with the sets that <see cref="Rules"/> need.</summary>
    public OwnedTable AddTo(OwnedTable table) => table with
    {
        Sets = [.. table.Sets, .. Shapes().Select(shape => AddressSet(SetOf(shape), shape.IPv6))],
        Elements =
        [
            .. table.Elements,
            .. prefixes.Distinct().Select(prefix => NfElement.Of(SetOf(ShapeOf(prefix)), prefix.BaseAddress.GetAddressBytes())),
        ],
    };

    /// <summary>Rules that do the same for every packet to one of the prefixes.</summary>
    /// <param name="act">Is told whether the packet is of IPv6.</param>
    public IEnumerable<NamedRule> Rules(string comment, Func<NfExpressions, bool, NfExpressions> act) => Shapes().Select(shape =>
    {
        var mask = NetworkPrefix.Containing(new IPAddress([.. Enumerable.Repeat(byte.MaxValue, shape.IPv6 ? 16 : 4)]), shape.Length)
            .BaseAddress.GetAddressBytes();
        return Rule(comment, e => act(e.Family(shape.IPv6).LoadDestination(shape.IPv6).Bitwise(0, 0, mask, new byte[mask.Length])
            .Lookup(SetOf(shape), 0), shape.IPv6));
    });

    private IEnumerable<(bool IPv6, int Length)> Shapes() => prefixes.Select(ShapeOf).Distinct().Order();

    private string SetOf((bool IPv6, int Length) shape) => $"{name}{(shape.IPv6 ? 6 : 4)}_{shape.Length}";

    private static (bool IPv6, int Length) ShapeOf(IPNetwork prefix) => (prefix.BaseAddress.IsIPv6(), prefix.PrefixLength);
}
