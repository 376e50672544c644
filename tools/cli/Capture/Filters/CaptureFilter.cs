using System.Collections.Concurrent;
using System.Net;
using System.Text.RegularExpressions;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Filters;

/// <summary>
/// The user's pcap-filter(7) expression. It applies to the frame inside a VXLAN packet, unless it names the tunnel: that is, unless its
/// result for the outer packet differs from its result in every <see cref="OtherTunnel"/>. Thread-safe.
/// </summary>
internal sealed partial class CaptureFilter
{
    private const int MacsBytes = 12, TagBytes = 4;
    private readonly ConcurrentDictionary<(LinkType Link, bool IsOutgoing), BpfProgram?> _programs = [];
    private readonly bool _hasDirection, _hasVlan;

    /// <param name="isLive">Live frames have Ethernet headers, so an expression that needs others is refused.</param>
    /// <exception cref="CommandFailure">The expression is invalid.</exception>
    public CaptureFilter(string text, bool isLive)
    {
        (Text, _hasDirection, _hasVlan) = (text, Direction().IsMatch(text), VlanWord().IsMatch(text));
        if (Compile(LinkType.Ethernet, isOutgoing: false, out var problem) is not { } program || (isLive && program.NeedsKernel))
            throw new CommandFailure(ExitCodes.BadInput,
                $"filter '{text}': {Output.Text.Or(problem, "a capture has several interfaces, so a filter cannot name one")}",
                "use tcpdump's filter syntax, such as 'tcp port 80' or 'host 10.10.0.2' (man pcap-filter)");
    }

    public string Text { get; }

    /// <summary>The addresses that the expression spells out.</summary>
    public IEnumerable<IPAddress> Addresses =>
        Text.Split(' ', '(', ')').Select(word => IPAddress.TryParse(word, out var address) ? address : null).OfType<IPAddress>();

    /// <summary>Whether the frame has what the expression tests. Not all have an Ethernet header, or a direction.</summary>
    public bool AppliesTo(in CapturedPacket captured) => (!_hasDirection || DirectionOf(captured) is not null)
        && Program(captured.IsEncapsulated ? LinkType.Ethernet : captured.Record.Link, isOutgoing: false) is { NeedsKernel: false };

    public bool Accepts(in CapturedPacket captured)
    {
        if ((_hasDirection ? DirectionOf(captured) : false) is not { } isOutgoing)
            return false;
        var record = captured.Record;
        var frame = record.Data.Span;
        var accepts = Run(record.Link, isOutgoing, frame, record.Length);
        if (!captured.IsEncapsulated || NamesTunnel(captured, isOutgoing, accepts))
            return accepts;
        return captured.Packet.Inner is { } inner
            && Run(LinkType.Ethernet, isOutgoing, frame[inner.Start..Math.Min(inner.End, frame.Length)], record.Length - inner.Start);
    }

    /// <summary>The expression for the kernel, for a frame that starts this many bytes into the packet. In doubt it accepts.</summary>
    public BpfProgram ForKernel(LinkType link, uint offset = 0)
    {
        return _hasDirection ? BpfProgram.IsOutgoing.Choose(Shifted(true), Shifted(false)) : Shifted(false);

        BpfProgram Shifted(bool isOutgoing) => Program(link, isOutgoing) is not { } program ? BpfProgram.Nothing
            : offset == 0 ? program
            : program.ShiftedBy(offset);
    }

    [GeneratedRegex(@"\b(vlan|ether\s*\[|ether\s+proto)")]
    private static partial Regex VlanWord();

    private static bool? DirectionOf(in CapturedPacket captured) => captured.Record.IsOutgoing ?? captured.Packet.IsCookedOutgoing;

    [GeneratedRegex(@"\b(in|out)bound\b")]
    private static partial Regex Direction();

    private bool NamesTunnel(in CapturedPacket captured, bool isOutgoing, bool accepts)
    {
        for (var other = OtherTunnel.Low; other <= OtherTunnel.InnerDestination; other++)
        {
            if (Run(captured.Record.Link, isOutgoing, EditedFrames.In(other, captured), captured.Record.Length) == accepts)
                return false;
        }
        return true;
    }

    private bool Run(LinkType link, bool isOutgoing, ReadOnlySpan<byte> frame, int length)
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

    private BpfProgram? Program(LinkType link, bool isOutgoing) =>
        _programs.GetOrAdd((link, isOutgoing && _hasDirection), static (key, self) => self.Compile(key.Link, key.IsOutgoing, out _), this);

    // libpcap leaves the direction to the kernel, so here it is replaced with a length test that is always true or false.
    private BpfProgram? Compile(LinkType link, bool isOutgoing, out string problem) => BpfProgram.Compile(
        _hasDirection ? Direction().Replace(Text, word => word.Value == "outbound" == isOutgoing ? "greater 1" : "less 0") : Text,
        link, out problem);
}
