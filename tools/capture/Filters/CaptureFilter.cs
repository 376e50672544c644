using System.Net;
using System.Text.RegularExpressions;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Filters;

/// <summary>
/// The user's pcap-filter(7) expression. Each term applies to the frame inside a VXLAN packet, unless it names the tunnel: that is,
/// unless its result for the outer packet differs from its result in every <see cref="OtherTunnel"/>. Thread-safe.
/// </summary>
internal sealed partial class CaptureFilter
{
    private readonly FilterExpression _whole;
    private readonly FilterTerms _terms;

    // Terms as bits. In 'udp and port 4789', the protocol is the tunnel's because the port is.
    private readonly ulong _protocolTerms, _addressTerms;

    /// <param name="isLive">Live frames have Ethernet headers, so an expression that needs others is refused.</param>
    /// <exception cref="CommandFailure">The expression is invalid.</exception>
    public CaptureFilter(string text, bool isLive)
    {
        _whole = new FilterExpression(text);
        if (_whole.Compile(LinkType.Ethernet, isOutgoing: false, out var problem) is not { } program || (isLive && program.NeedsKernel))
            throw new CommandFailure(ExitCodes.BadInput,
                $"filter '{text}': {Output.Text.Or(problem, "a capture has several interfaces, so a filter cannot name one")}",
                "use tcpdump's filter syntax, such as 'tcp port 80' or 'host 10.10.0.2' (man pcap-filter)");
        (_terms, TestsContent) = (new FilterTerms(_whole), ContentTest().IsMatch(text));
        foreach (var (index, term) in _terms.All.Index())
        {
            _protocolTerms |= TunnelProtocol().IsMatch(term.Text) ? 1ul << index : 0;
            _addressTerms |= PortOrOffset().IsMatch(term.Text) ? 0 : 1ul << index;
        }
        Words = text.Split([' ', '\t', '\n', '(', ')', '&', '|'], StringSplitOptions.RemoveEmptyEntries);
        Addresses = [.. Words.Select(word => IPAddress.TryParse(word, out var address) ? address : null).OfType<IPAddress>()];
    }

    public string Text => _whole.Text;

    public IReadOnlyList<string> Words { get; }

    /// <summary>The addresses that the expression spells out.</summary>
    public IReadOnlyList<IPAddress> Addresses { get; }

    /// <summary>It tests lengths or arbitrary bytes, which a request does not predict for its reply.</summary>
    public bool TestsContent { get; }

    /// <summary>Whether the frame has what the expression tests. Not all have an Ethernet header, or a direction.</summary>
    public bool AppliesTo(in CapturedPacket captured) => (!_whole.HasDirection || DirectionOf(captured) is not null)
        && _whole.Program(captured.IsEncapsulated ? LinkType.Ethernet : captured.Record.Link) is { NeedsKernel: false };

    public bool Accepts(in CapturedPacket captured)
    {
        if ((_whole.HasDirection ? DirectionOf(captured) : false) is not { } isOutgoing)
            return false;
        var record = captured.Record;
        var frame = record.Data.Span;
        if (!captured.IsEncapsulated)
            return _whole.Accepts(record.Link, isOutgoing, frame, record.Length);
        var outer = Results(ulong.MaxValue, record.Link, isOutgoing, frame, record.Length);
        var ofTunnel = ulong.MaxValue;
        for (var other = OtherTunnel.Low; other <= OtherTunnel.InnerDestination && ofTunnel != 0; other++)
            ofTunnel &= outer ^ Results(ofTunnel, record.Link, isOutgoing, EditedFrames.In(other, captured), record.Length);
        if (captured.Packet.Inner is not { } inner)
            return ofTunnel != 0 && _terms.Evaluate(outer);
        frame = frame[inner.Start..Math.Min(inner.End, frame.Length)];
        if (ofTunnel == 0)
            return _whole.Accepts(LinkType.Ethernet, isOutgoing, frame, record.Length - inner.Start);
        ofTunnel |= (ofTunnel & ~_addressTerms) != 0 ? _protocolTerms & outer : 0;
        return _terms.Evaluate((outer & ofTunnel) | Results(~ofTunnel, LinkType.Ethernet, isOutgoing, frame, record.Length - inner.Start));
    }

    /// <summary>For the kernel, for a packet that is not VXLAN.</summary>
    public ClassicFilter ForKernel(LinkType link) => _whole.ForKernel(link);

    /// <summary>For the kernel, for a VXLAN packet with its inner frame at this offset. In doubt it accepts.</summary>
    public ClassicFilter ForKernel(LinkType link, uint innerOffset) => _terms.Combine(term =>
        term.ForKernel(LinkType.Ethernet, innerOffset).AcceptingShortPackets(innerOffset)
            .Or(term.ForKernel(link).AcceptingShortPackets(0)));

    private static bool? DirectionOf(in CapturedPacket captured) => captured.Record.IsOutgoing ?? captured.Packet.IsCookedOutgoing;

    [GeneratedRegex(@"\[|\b(len|length|less|greater)\b")]
    private static partial Regex ContentTest();

    [GeneratedRegex(@"^(udp|ip6?|(ip6?\s+)?proto\s+(17|\\udp))$")]
    private static partial Regex TunnelProtocol();

    [GeneratedRegex(@"\[|\bport")]
    private static partial Regex PortOrOffset();

    /// <returns>Those of the terms that accept the frame.</returns>
    private ulong Results(ulong terms, LinkType link, bool isOutgoing, ReadOnlySpan<byte> frame, int length)
    {
        var results = 0ul;
        for (var index = 0; index < _terms.All.Count; index++)
            results |= (terms >> index & 1) != 0 && _terms.All[index].Accepts(link, isOutgoing, frame, length) ? 1ul << index : 0;
        return results;
    }
}
