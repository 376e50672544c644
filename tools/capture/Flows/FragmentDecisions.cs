using System.Net;
using OverlayNet.Tools.Capture.Decode;

namespace OverlayNet.Tools.Capture.Flows;

/// <summary>Only a datagram's first fragment has the headers that decide whether it is wanted. The others follow that decision.</summary>
internal sealed class FragmentDecisions
{
    private readonly RecentTable<(IPAddress Source, IPAddress Destination, int Id), bool> _decisions = new();

    /// <returns>Null: it is no later fragment, or its first fragment has not been seen.</returns>
    public bool? Of(DecodedPacket packet) =>
        packet.Ip is { FragmentOffset: > 0 } ip && _decisions.TryGet((ip.Source, ip.Destination, ip.Identification), out var isWanted)
            ? isWanted
            : null;

    /// <returns><paramref name="isWanted"/>.</returns>
    public bool Remember(DecodedPacket packet, bool isWanted)
    {
        if (packet.Ip is { MoreFragments: true, FragmentOffset: 0 } ip)
            _decisions.Set((ip.Source, ip.Destination, ip.Identification), isWanted);
        return isWanted;
    }
}
