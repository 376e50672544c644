using OverlayNet.Tools.Capture.Decode;

namespace OverlayNet.Tools.Capture.Files;

/// <summary>One captured frame.</summary>
/// <param name="TimeNs">Nanoseconds since 1970, UTC.</param>
/// <param name="Length">Bytes on the wire; <paramref name="Data"/> may be shorter.</param>
internal readonly record struct CaptureRecord(CaptureInterface Interface, long TimeNs, int Length, ReadOnlyMemory<byte> Data)
{
    /// <summary>Known only for a frame that this process captured.</summary>
    public bool? IsOutgoing { get; init; }

    public string Point => Interface.Name;

    public LinkType Link => Interface.Link;

    public DecodedPacket Decode(PacketDecoder decoder) => decoder.Decode(Link, Data.Span, Length, TimeNs, Point);
}
