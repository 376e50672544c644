using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel.Tracing;
using OverlayNet.Tools.Diagnosis.Firewall;

namespace OverlayNet.Tools.Diagnosis.Probing;

internal enum Carrier
{
    None,
    Vxlan,

    /// <summary>The probe cannot be told from other packets between the same two nodes.</summary>
    WireGuard,
}

/// <summary>A form in which a probe or its reply appears on its path.</summary>
internal sealed record ProbeForm(bool IsReply, Carrier Carrier, PacketPattern Pattern);

/// <summary>The patterns that limit tracing to one probe. Pure.</summary>
internal static class ProbePatterns
{
    // From the start of the UDP header: UDP, VXLAN and two MAC addresses come before the inner EtherType.
    private const int InnerType = 28, InnerIp = 30;
    private const byte Reset = 0x04;

    public static IEnumerable<ProbeForm> Of(ProbePacket probe, int vxlanPort)
    {
        if (probe.Protocol == ProbeProtocol.Vrrp)
        {
            var adverts = new PacketPattern(FilteredPacket.Vrrp, [new(1, (byte)probe.Port)]);
            yield return new(false, Carrier.None, adverts with { Source = probe.Source });
            yield return new(true, Carrier.None, adverts);
            yield break;
        }
        var (protocol, isIPv6) = (NumberOf(probe), probe.Destination.AddressFamily == AddressFamily.InterNetworkV6);
        foreach (var isReply in new[] { false, true })
        {
            var echoType = isIPv6 ? (isReply ? 129 : 128) : (isReply ? 0 : 8);
            PatternByte[] mark = probe.Protocol == ProbeProtocol.Icmp
                ? [new(0, (byte)echoType), .. PacketPattern.Field16(4, probe.Mark)]
                : PacketPattern.Field16(isReply ? 2 : 0, probe.Mark);
            yield return new(isReply, Carrier.Vxlan, new(FilteredPacket.Udp,
            [
                .. PacketPattern.Field16(2, vxlanPort), .. PacketPattern.Field16(InnerType, isIPv6 ? 0x86dd : 0x0800),
                new(InnerIp + (isIPv6 ? 6 : 9), protocol),
                .. WithoutResets(mark).Select(one => one with { Offset = InnerIp + (isIPv6 ? 40 : 20) + one.Offset }),
            ]));
            yield return new(isReply, Carrier.None, new(protocol, WithoutResets(mark)));
        }

        // A reset is the result of a refusal, and the path of interest ends where it was caused.
        PatternByte[] WithoutResets(PatternByte[] bytes) => probe.Protocol == ProbeProtocol.Tcp ? [.. bytes, new(13, 0, Reset)] : bytes;
    }

    public static IEnumerable<ProbeForm> OfWireGuard(Node sender, Node receiver) =>
        from direction in new[] { (IsReply: false, From: sender, To: receiver), (IsReply: true, From: receiver, To: sender) }
        from key in direction.To.Tunnel?.Keys() ?? []
        select new ProbeForm(direction.IsReply, Carrier.WireGuard, new(FilteredPacket.Udp, PacketPattern.Field16(2, key.Port))
        {
            Source = direction.From.Address,
            Destination = direction.To.Address,
        });

    public static byte NumberOf(ProbePacket probe) => probe.Protocol switch
    {
        ProbeProtocol.Tcp => FilteredPacket.Tcp,
        ProbeProtocol.Udp => FilteredPacket.Udp,
        ProbeProtocol.Vrrp => FilteredPacket.Vrrp,
        _ => probe.Destination.AddressFamily == AddressFamily.InterNetwork ? FilteredPacket.Icmp : FilteredPacket.Icmp6,
    };
}
