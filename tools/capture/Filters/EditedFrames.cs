using System.Buffers.Binary;
using System.Net.Sockets;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;

namespace OverlayNet.Tools.Capture.Filters;

/// <summary>
/// Tunnels to compare a VXLAN packet with. A range of ports or addresses may contain any one of them by chance. A subnet that contains
/// both the nodes and the containers is meant for the containers.
/// </summary>
internal enum OtherTunnel
{
    Low,
    High,
    InnerSource,
    InnerDestination,
}

/// <summary>
/// Copies of a frame with some header fields changed, for asking a filter what it would do with them. Their layers lie where the
/// original's do. Checksums are not corrected.
/// </summary>
internal static class EditedFrames
{
    private const int MacBytes = 6, TcpFlagsOffset = 13, VniOffset = 12, VlanIdOffset = 15, MaxCopyBytes = 2048;

    /// <summary>The same VXLAN packet with other addresses, and another destination port, VLAN and VNI.</summary>
    public static byte[] In(OtherTunnel other, in CapturedPacket captured)
    {
        var (frame, outer) = (Copy(captured), captured.Packet);
        if (outer.Ethernet is { } ethernet)
        {
            frame.AsSpan(0, 2 * MacBytes).Fill(0x0e);
            if (ethernet.Vlan is not null)
                frame[VlanIdOffset] ^= 0xff;
        }
        var addresses = Addresses(frame, outer);
        var inner = other == OtherTunnel.InnerSource ? outer.Inner?.Ip?.Source
            : other == OtherTunnel.InnerDestination ? outer.Inner?.Ip?.Destination
            : null;
        if (inner?.AddressFamily == outer.Ip!.Source.AddressFamily && inner.TryWriteBytes(addresses, out var size))
            addresses[..size].CopyTo(addresses[size..]);
        else
            addresses.Fill(other == OtherTunnel.Low ? (byte)0x01 : (byte)0xdf);
        var port = frame.AsSpan(outer.TransportStart + 2);
        BinaryPrimitives.WriteUInt16BigEndian(port, (ushort)(outer.Udp!.DestinationPort + (other == OtherTunnel.Low ? -1 : 1)));
        frame[outer.TransportStart + VniOffset] ^= 0xff;
        return frame;
    }

    /// <summary>The next segment of a TCP connection, with these flags.</summary>
    public static CapturedPacket Segment(in CapturedPacket captured, TcpFlags flags, bool isReply)
    {
        var frame = isReply ? Reversed(captured) : Copy(captured);
        frame[captured.Inner.TransportStart + TcpFlagsOffset] = (byte)flags;
        return With(captured, frame, isReply, extraLength: isReply ? 0 : -8);
    }

    /// <summary>A datagram in the other direction.</summary>
    public static CapturedPacket Reply(in CapturedPacket captured) => With(captured, Reversed(captured), isReply: true, extraLength: 0);

    private static CapturedPacket With(in CapturedPacket captured, byte[] frame, bool isReply, int extraLength) => captured with
    {
        Record = captured.Record with
        {
            Data = frame,
            Length = captured.Record.Length + extraLength,
            IsOutgoing = (captured.Record.IsOutgoing ?? captured.Packet.IsCookedOutgoing) ^ isReply,
        },
    };

    private static byte[] Reversed(in CapturedPacket captured)
    {
        var frame = Copy(captured);
        ReverseAddresses(frame, captured.Inner);
        if (captured.IsEncapsulated)
            ReverseAddresses(frame, captured.Packet);
        SwapHalves(frame.AsSpan(captured.Inner.TransportStart, 4));
        return frame;
    }

    private static void ReverseAddresses(byte[] frame, DecodedPacket layer)
    {
        if (layer.Ethernet is not null)
            SwapHalves(frame.AsSpan(layer.Start, 2 * MacBytes));
        SwapHalves(Addresses(frame, layer));
    }

    /// <summary>The source address, followed by the destination address.</summary>
    private static Span<byte> Addresses(byte[] frame, DecodedPacket layer) => layer.Ip!.Source.AddressFamily == AddressFamily.InterNetwork
        ? frame.AsSpan(layer.NetworkStart + 12, 8)
        : frame.AsSpan(layer.NetworkStart + 8, 32);

    private static void SwapHalves(Span<byte> pair)
    {
        for (int i = 0, half = pair.Length / 2; i < half; i++)
            (pair[i], pair[half + i]) = (pair[half + i], pair[i]);
    }

    // All headers, and as much of a large payload as filters look at.
    private static byte[] Copy(in CapturedPacket captured)
    {
        var headers = Math.Max(captured.Packet.TransportStart, captured.Inner.TransportStart);
        return captured.Record.Data.Span[..Math.Min(captured.Record.Data.Length, headers + MaxCopyBytes)].ToArray();
    }
}
