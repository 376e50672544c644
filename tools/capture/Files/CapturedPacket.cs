using OverlayNet.Tools.Capture.Decode;

namespace OverlayNet.Tools.Capture.Files;

/// <summary>Where a packet passed. A packet that is seen twice at one place has, as a rule, been sent twice.</summary>
internal readonly record struct CapturePlace(CaptureInterface Interface, int CookedPlace, bool IsEncapsulated)
{
    /// <summary>Whether it is that place, perhaps in a later file of a series.</summary>
    public bool Repeats(CapturePlace earlier) => CookedPlace == earlier.CookedPlace && IsEncapsulated == earlier.IsEncapsulated
        && (Interface == earlier.Interface || Interface.Continues(earlier.Interface));
}

/// <summary>A frame with its decoded layers.</summary>
internal readonly record struct CapturedPacket(CaptureRecord Record, DecodedPacket Packet)
{
    public CaptureInterface Interface => Record.Interface;

    public long TimeNs => Record.TimeNs;

    /// <summary>VXLAN inside a network is a container's own traffic, and is not looked into.</summary>
    public bool IsEncapsulated => Packet.Vxlan is not null && Interface.NetworkLink is null;

    /// <summary>The packet that filters, objects and findings apply to.</summary>
    public DecodedPacket Inner => IsEncapsulated ? Packet.Decapsulated : Packet;

    public CapturePlace Place => new(Interface, Packet.CookedPlace, IsEncapsulated);
}
