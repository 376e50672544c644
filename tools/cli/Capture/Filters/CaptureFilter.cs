using System.Collections.Concurrent;
using System.Text.RegularExpressions;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Filters;

/// <summary>
/// The user's pcap-filter(7) expression. It applies to the frame inside a VXLAN packet, unless it names the tunnel: that is, unless its
/// result for the outer packet changes with that packet's addresses, destination port, VLAN or VNI. Thread-safe.
/// </summary>
internal sealed partial class CaptureFilter
{
    private readonly ConcurrentDictionary<(LinkType Link, bool IsOutgoing), BpfProgram?> _programs = [];
    private readonly bool _hasDirection;

    /// <param name="knowsDirection">Records say whether they were sent, so 'inbound' and 'outbound' can be used.</param>
    /// <exception cref="CommandFailure">The expression is invalid.</exception>
    public CaptureFilter(string text, bool knowsDirection)
    {
        (Text, _hasDirection) = (text, knowsDirection && Direction().IsMatch(text));
        if (Compile(LinkType.Ethernet, isOutgoing: false, out var problem) is null)
            throw new CommandFailure(ExitCodes.BadInput, $"filter '{text}': {problem}",
                "use tcpdump's filter syntax, such as 'tcp port 80' or 'host 10.10.0.2' (man pcap-filter)");
    }

    public string Text { get; }

    /// <summary>
    /// Whether the expression means anything for frames of this link type. 'ether host' does not without Ethernet headers.
    /// </summary>
    public bool AppliesTo(LinkType link) => Program(link, isOutgoing: false) is not null;

    public bool Accepts(in CapturedPacket captured)
    {
        var record = captured.Record;
        var frame = record.Data.Span;
        var program = Program(record.Link, record.IsOutgoing);
        var accepts = program?.Accepts(frame, record.Length) == true;
        if (!captured.IsEncapsulated || accepts != (program?.Accepts(EditedFrames.InAnotherTunnel(captured), record.Length) == true))
            return accepts;
        return captured.Packet.Inner is { } inner && Program(LinkType.Ethernet, record.IsOutgoing) is { } ethernet
            && ethernet.Accepts(frame[inner.Start..Math.Min(inner.End, frame.Length)], record.Length - inner.Start);
    }

    /// <summary>The expression for the kernel, for a frame that starts this many bytes into the packet. In doubt it accepts.</summary>
    public BpfProgram ForKernel(LinkType link, uint offset = 0)
    {
        return _hasDirection ? BpfProgram.IsOutgoing.Choose(Shifted(true), Shifted(false)) : Shifted(false);

        BpfProgram Shifted(bool isOutgoing) => Program(link, isOutgoing) is not { } program ? BpfProgram.Nothing
            : offset == 0 ? program
            : program.ShiftedBy(offset);
    }

    [GeneratedRegex(@"\b(in|out)bound\b")]
    private static partial Regex Direction();

    private BpfProgram? Program(LinkType link, bool isOutgoing) =>
        _programs.GetOrAdd((link, isOutgoing && _hasDirection), static (key, self) => self.Compile(key.Link, key.IsOutgoing, out _), this);

    // libpcap compiles a direction only for a handle of its own, so it is replaced with a length test that is always true or false.
    private BpfProgram? Compile(LinkType link, bool isOutgoing, out string problem) => BpfProgram.Compile(
        _hasDirection ? Direction().Replace(Text, word => word.Value == "outbound" == isOutgoing ? "greater 1" : "less 0") : Text,
        link, out problem);
}
