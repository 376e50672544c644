using OverlayNet.Kernel.Netlink;
using static OverlayNet.Overlay.RuleParts;

namespace OverlayNet.Overlay;

/// <summary>
/// Keeps TCP segments between nodes within <see cref="OverlayNetwork.PathMtu"/>, so that TCP needs neither fragments nor ICMP. Each node
/// lowers the MSS in the handshakes that it receives, which limits what its own containers send.
/// </summary>
internal static class MssClamp
{
    private static readonly NfTable Table = new(NfFamily.Netdev, "overlaynet-mss");

    internal static void Apply(Reconciliation report, OverlayNetwork network, NfTables kernel)
    {
        if (network.PathMtu is not { } mtu)
        {
            report.Remove(network.Name, kernel, Table);
            return;
        }
        report.Ensure(network.Name, kernel, new OwnedTable(Table).With(
            NfChain.Base("ingress", "filter", NfHook.NetdevIngress, NfPriority.Filter) with { Devices = [NetworkReconciler.VxlanName] },
            Rule($"segments fit {mtu} bytes", e => e.EtherType(TypeIPv4).TcpHandshake().FitTcpMss(mtu, ipv6: false)),
            Rule($"segments fit {mtu} bytes", e => e.EtherType(TypeIPv6).TcpHandshake().FitTcpMss(mtu, ipv6: true))));
    }
}
