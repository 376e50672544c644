using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Findings;

/// <summary>Packets that contradict themselves, IP headers with a wrong checksum, and frames that cannot be analysed.</summary>
internal sealed class DamageRule(RuleContext context) : FindingRule(context)
{
    private bool _hasCutHeaders;

    public override void See(in CapturedPacket captured)
    {
        if (!_hasCutHeaders && captured.Inner is { LacksHeaders: true, UnknownLink: null })
        {
            _hasCutHeaders = true;
            Log.Doubt("snap length", "the headers of some packets were cut off, so those packets were not analysed",
                "capture at least 160 bytes of each packet");
        }
        // What an ICMP error quotes has been changed on its way, and is not the sender's fault.
        for (var layer = captured.Packet; layer is not null; layer = layer.Icmp is null ? layer.Inner : null)
        {
            if (layer.UnknownLink is { } link)
                Log.Warning("capture.link-type", $"link type {Text.Number(link)}", "overlaynet cannot decode frames of this link type",
                    "open the file in Wireshark, or capture again on an Ethernet, IP or 'any' interface", captured);
            if (layer.Malformed is { } malformed)
                Log.Warning("packet.malformed", malformed.Split(':')[0], malformed,
                    "inspect the packet in Wireshark: it may be corrupt, or in a format that overlaynet cannot decode", captured);
            if (layer.Ip is { ChecksumRight: false } ip)
                Log.Warning("ip.checksum", ip.Source.ToString(), "packets from this address have a wrong IP header checksum",
                    "check the sender's network card and its checksum offload settings", captured);
        }
    }
}
