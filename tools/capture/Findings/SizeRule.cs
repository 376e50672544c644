using System.Globalization;
using OverlayNet.Tools.Capture.Files;

namespace OverlayNet.Tools.Capture.Findings;

/// <summary>Path MTU trouble: fragmented tunnel packets, and "too big" answers.</summary>
internal sealed class SizeRule(RuleContext context) : FindingRule(context)
{
    public override void See(in CapturedPacket captured)
    {
        if (captured.Packet is { Ip: { MoreFragments: true } ip, Udp: { } udp } && udp.DestinationPort == Context.VxlanPort)
            Log.Warning("vxlan.fragmented", $"{ip.Source} to {ip.Destination}",
                "VXLAN packets are fragmented: one lost fragment loses the whole packet, and some routers drop fragments",
                "re-create the network with a lower MTU ('overlaynet network create --mtu'), or raise the underlay's MTU", captured);
        if (captured.Inner is not { Icmp: { TooBig: true } icmp, Ip: { } from } error)
            return;
        var about = error.Quoted?.Ip;
        var overhead = icmp.V6 ? 70 : 50;
        Log.Warning("path.mtu", about is null ? from.Source.ToString() : $"{about.Source} to {about.Destination}",
            string.Create(CultureInfo.InvariantCulture, $"{from.Source} reports by ICMP that the path MTU is {icmp.Mtu} bytes"),
            error.Quoted?.Udp?.DestinationPort == Context.VxlanPort
                ? string.Create(CultureInfo.InvariantCulture,
                    $"create networks with --mtu {Math.Max(icmp.Mtu ?? 0, overhead) - overhead} or less, or raise the underlay's path MTU")
                : "if the sender does not switch to smaller packets, look for a firewall that drops the ICMP message",
            captured);
    }
}
