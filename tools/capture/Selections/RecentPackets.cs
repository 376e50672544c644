using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;

namespace OverlayNet.Tools.Capture.Selections;

/// <summary>Recognises a TCP or UDP packet at its next capture point by what address translation leaves alone.</summary>
internal sealed class RecentPackets
{
    private const long MaxAgeNs = 50_000_000;
    private const int UdpHeaderBytes = 8, PayloadBytes = 32;

    // A packet that takes another's slot costs at most one missed packet: the next of that connection is recognised.
    private readonly (int Hash, long TimeNs, CaptureInterface? Point)[] _slots = new (int, long, CaptureInterface?)[4096];

    public void Add(in CapturedPacket captured, DecodedPacket packet)
    {
        if (HashOf(captured, packet) is { } hash)
            _slots[(uint)hash % _slots.Length] = (hash, captured.TimeNs, captured.Interface);
    }

    public bool Contains(in CapturedPacket captured, DecodedPacket packet) => HashOf(captured, packet) is { } hash
        && _slots[(uint)hash % _slots.Length] is var (known, timeNs, point) && known == hash && point != captured.Interface
        && captured.TimeNs - timeNs < MaxAgeNs;

    private static int? HashOf(in CapturedPacket captured, DecodedPacket packet)
    {
        if (packet.Tcp is { } tcp)
            return HashCode.Combine(tcp.Sequence, tcp.Acknowledgement, tcp.Flags, tcp.PayloadLength);
        if (packet.Udp is not { } udp)
            return null;
        var payload = captured.Record.Data.Span[(packet.TransportStart + UdpHeaderBytes)..packet.End];
        var hash = new HashCode();
        hash.AddBytes(payload[..Math.Min(payload.Length, Math.Clamp(udp.PayloadLength, 0, PayloadBytes))]);
        // IPv6 has no ID to tell equal datagrams of two senders apart. Translation keeps the source port where it can.
        return HashCode.Combine(hash.ToHashCode(), udp.PayloadLength, packet.Ip!.Identification is > 0 and var id ? id : udp.SourcePort);
    }
}
