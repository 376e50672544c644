using OverlayNet.Kernel.Netlink;
using static OverlayNet.Overlay.RuleParts;

namespace OverlayNet.Overlay;

/// <summary>
/// Limits what the bridge of a multicast network floods to the VXLAN device, which sends a copy to each node in
/// <see cref="OverlayNetwork.FloodedVteps"/>.
/// </summary>
public static class Multicast
{
    /// <summary>What one node sends of one network. Each fragment counts.</summary>
    public const int MaxPacketsPerSecond = 1000;

    private const string Limit = "limited";
    private static readonly NfTable Table = new(NfFamily.Bridge, "overlaynet-multicast");

    /// <returns>How many packets were over the limit; null: the table is missing.</returns>
    /// <exception cref="NetlinkException">The kernel refused.</exception>
    public static long? Dropped(NfTables kernel) => kernel.Rules(Table, Limit).LastOrDefault()?.CountedPackets();

    /// <summary>Call it before the VXLAN port floods.</summary>
    internal static void Apply(Reconciliation report, OverlayNetwork network, NfTables kernel)
    {
        if (network.FloodedVteps is null)
        {
            report.Remove(network.Name, kernel, Table);
            return;
        }
        report.Ensure(network.Name, kernel, new OwnedTable(Table)
            .With(new NfChain(Limit),
                Rule("within the limit", e => e.Limit(MaxPacketsPerSecond).Accept()),
                Rule("over the limit", e => e.Counter().Drop()))
            .With(NfChain.Base("postrouting", "filter", NfHook.PostRouting, NfPriority.Filter),
                Rule("unicast", e => e.Payload(NfPayloadBase.LinkLayer, DestinationMac, 1, 0).Bitwise(0, 0, [1], [0])
                    .Compare(NfCompare.Equal, 0, [0]).Accept()),
                Rule("to this node's containers", e => e.MatchOutputInterface(NetworkReconciler.VxlanName, inverted: true).Accept()),
                Rule("UDP", e => e.MatchL4Protocol(Udp).Goto(Limit)),
                Rule("ARP, neighbour discovery and the rest stay on this node", e => e.Drop())));
    }
}
