using System.Globalization;
using OverlayNet.Tools.Capture.Decode;

namespace OverlayNet.Tools.Capture.Findings;

/// <summary>VXLAN to or from hosts that are no nodes, VNIs that are no networks, frames to the wrong node, and damaged inner
/// packets.</summary>
internal sealed class TunnelRule(Expectations expected) : FindingRule
{
    private readonly Expectations _expected = expected;

    public override void See(DecodedPacket packet)
    {
        if (packet is not { Vxlan: { } vxlan, Ip: { } ip })
            return;
        if (packet.Inner is { } inner && (inner.Tcp?.Checksum ?? inner.Udp?.Checksum ?? inner.Icmp?.Checksum) == ChecksumState.Wrong)
        {
            Report("error", "vxlan.inner-checksum", $"{ip.Source} to {ip.Destination}",
                "packets inside VXLAN arrive with a wrong checksum, so receivers drop them silently",
                "turn off tunnel offload on the sender's network card: " +
                    "ethtool -K IFACE tx-udp_tnl-csum-segmentation off tx-udp_tnl-segmentation off", packet);
        }
        if (!_expected.Known)
            return;
        foreach (var (address, role) in new[] { (ip.Source, "from"), (ip.Destination, "to") })
        {
            if (!_expected.Nodes.ContainsKey(address))
                Report("error", "vxlan.vtep", address.ToString(), $"VXLAN traffic {role} {address}, which is not a node of this cluster",
                    "if another cluster on this segment uses the same UDP port, change vxlan.port in one cluster; " +
                        "if a node's address changed, make that node leave and join again", packet);
        }
        if (!_expected.Networks.TryGetValue(vxlan.Vni, out var network))
        {
            Report("error", "vxlan.vni", string.Create(CultureInfo.InvariantCulture, $"VNI {vxlan.Vni}"),
                "no network of this cluster has this VNI",
                "run 'overlaynet doctor' on the sending node: it may still have a removed network, " +
                    "or another cluster may use the same hosts or UDP port", packet);
            return;
        }
        if (packet.Inner?.Ethernet is { } ethernet
            && _expected.Vtep(vxlan.Vni, ethernet.Destination) is { } right && !right.Equals(ip.Destination))
        {
            Report("error", "vxlan.wrong-vtep", $"{ethernet.Destination} in {network}",
                $"frames are sent to VTEP {ip.Destination}, but the endpoint is on {right}",
                $"run 'overlaynet doctor' on node {_expected.Nodes.GetValueOrDefault(ip.Source, ip.Source.ToString())}: " +
                    "that node's forwarding (FDB) entry is out of date; a running overlaynetd corrects it within seconds", packet);
        }
    }
}
