using System.Globalization;
using OverlayNet.Tools.Capture.Decode;

namespace OverlayNet.Tools.Capture.Findings;

/// <summary>Path MTU trouble: fragmented tunnel packets, and "too big" answers.</summary>
internal sealed class SizeRule(int vxlanPort) : FindingRule
{
    private readonly int _vxlanPort = vxlanPort;

    public override void See(DecodedPacket packet)
    {
        if (packet is { Ip: { MoreFragments: true } ip, Udp: { } udp } && udp.DestinationPort == _vxlanPort)
        {
            Report("warning", "vxlan.fragmented", $"{ip.Source} to {ip.Destination}",
                "VXLAN packets are fragmented: one lost fragment loses the whole packet, and some routers drop fragments",
                "re-create the network with a lower MTU ('overlaynet network create --mtu'), or raise the underlay's MTU", packet);
        }
        foreach (var layer in packet.Layers())
        {
            if (layer is { Icmp: { TooBig: true } icmp, Ip: { } from })
            {
                var about = layer.Inner?.Ip;
                Report("warning", "path.mtu", about is null ? from.Source.ToString() : $"{about.Source} to {about.Destination}",
                    string.Create(CultureInfo.InvariantCulture, $"{from.Source} reports by ICMP that the path MTU is {icmp.Mtu} bytes"),
                    layer.Inner?.Udp?.DestinationPort == _vxlanPort
                        ? string.Create(CultureInfo.InvariantCulture,
                            $"create networks with --mtu {Math.Max(icmp.Mtu ?? 0, 50) - 50} or less, or raise the underlay's path MTU")
                        : "if the sender does not switch to smaller packets, look for a firewall that drops the ICMP message",
                        packet);
            }
        }
    }
}
