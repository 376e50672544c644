using System.Collections.Concurrent;
using System.Text.RegularExpressions;
using OverlayNet.Tools.Capture.Decode;

namespace OverlayNet.Tools.Capture.Filters;

/// <summary>A pcap-filter(7) expression, compiled once for each link type and direction. Thread-safe.</summary>
internal sealed partial class FilterExpression(string text)
{
    private const int MacsBytes = 12, TagBytes = 4;
    private readonly ConcurrentDictionary<(LinkType Link, bool IsOutgoing), ClassicFilter?> _programs = [];
    private readonly bool _hasVlan = VlanWord().IsMatch(text);

    public string Text => text;

    public bool HasDirection { get; } = Direction().IsMatch(text);

    public bool Accepts(LinkType link, bool isOutgoing, ReadOnlySpan<byte> frame, int length)
    {
        // As in tcpdump on a live interface, an expression that does not ask about tags looks past them.
        while (link == LinkType.Ethernet && !_hasVlan && frame.Length > MacsBytes
            && frame[MacsBytes..] is [0x81, 0x00, _, _, ..] or [0x88, 0xa8, _, _, ..])
        {
            frame = (byte[])[.. frame[..MacsBytes], .. frame[(MacsBytes + TagBytes)..]];
            length -= TagBytes;
        }
        return Program(link, isOutgoing)?.Accepts(frame, length) == true;
    }

    /// <summary>For the kernel, for a frame that starts this many bytes into the packet. In doubt it accepts.</summary>
    public ClassicFilter ForKernel(LinkType link, uint offset = 0)
    {
        return HasDirection ? ClassicFilter.IsOutgoing.Choose(Shifted(true), Shifted(false)) : Shifted(false);

        ClassicFilter Shifted(bool isOutgoing) => Program(link, isOutgoing) is not { } program ? ClassicFilter.Nothing
            : offset == 0 ? program
            : program.ShiftedBy(offset);
    }

    /// <returns>Null: it is invalid, or has no meaning for this link type.</returns>
    public ClassicFilter? Program(LinkType link, bool isOutgoing = false) =>
        _programs.GetOrAdd((link, isOutgoing && HasDirection), static (key, self) => self.Compile(key.Link, key.IsOutgoing, out _), this);

    // libpcap leaves the direction to the kernel, so here it is replaced with a length test that is always true or false.
    public ClassicFilter? Compile(LinkType link, bool isOutgoing, out string problem) => ClassicFilter.Compile(
        HasDirection ? Direction().Replace(text, word => word.Value == "outbound" == isOutgoing ? "greater 1" : "less 0") : text,
        link, out problem);

    [GeneratedRegex(@"\b(vlan|ether\s*\[|ether\s+proto)")]
    private static partial Regex VlanWord();

    [GeneratedRegex(@"\b(in|out)bound\b")]
    private static partial Regex Direction();
}
