using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Ingress;

/// <summary>
/// Keeps a port that is published on an address from other hosts on other links. Linux accepts any of its addresses on any link, and a
/// translated packet passes none of the input rules that would stop it. Pure.
/// </summary>
internal static class OtherLinks
{
    private const string Chain = "other-links";

    /// <summary>For a prerouting chain: the rules after this one see only the clients that such a port may answer.</summary>
    internal static (string Comment, NfExpressions Expressions) Guard(NfExpressions match) => ("from another link", match
        .Fib(NfFibFlags.Destination | NfFibFlags.InputInterface, NfFibResult.AddressType, 0)
        .Compare(NfCompare.NotEqual, 0, BitConverter.GetBytes((uint)RouteType.Local)).Verdict(NfVerdict.Jump(Chain)));

    /// <summary>Adds the chain that <see cref="Guard"/> jumps to. It leaves other packets to the host, as for any closed port.</summary>
    internal static OwnedTable AddTo(OwnedTable table, IngressHost host, HostSockets sockets) => table.With(new NfChain(Chain),
    [
        ("containers of this node", new NfExpressions().MatchInputPrefix(host.TransitPrefix).Verdict(NfVerdict.Return)),
        .. sockets.ContainerBridges.Select(bridge =>
            ("containers of this host", new NfExpressions().MatchInputInterface(bridge).Verdict(NfVerdict.Return))),
        .. from address in sockets.AddressesWithoutLink
           where IngressTables.FamilyOf(address) == table.Table.Family
           select ("on lo or a dummy", new NfExpressions().MatchDestination(NetworkPrefix.Only(address)).Verdict(NfVerdict.Return)),
        ("not published on this link", new NfExpressions().Verdict(NfVerdict.Accept)),
    ]);
}
