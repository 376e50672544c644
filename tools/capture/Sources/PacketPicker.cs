using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Filters;
using OverlayNet.Tools.Capture.Flows;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Sources;

/// <summary>What all sources do with a frame.</summary>
/// <param name="ExcludedPorts">TCP ports whose traffic outside the networks is left out.</param>
internal sealed record PickOptions(PacketDecoder Decoder, CaptureFilter? Filter, IReadOnlyCollection<int> ExcludedPorts);

/// <summary>Decodes one source's frames, and feeds those of the object that pass the filter.</summary>
internal sealed class PacketPicker(PickOptions options, SourceFeed feed, PacketPicker.ObjectTest? isOfObject = null)
{
    private readonly FragmentDecisions _tunnelFragments = new();
    private readonly HashSet<string> _noticed = [];

    public delegate bool ObjectTest(in CapturedPacket captured);

    public void Pick(in CaptureRecord record)
    {
        record.Interface.Cover(record.TimeNs);
        var captured = new CapturedPacket(record, record.Decode(options.Decoder));
        if (_tunnelFragments.Of(captured.Packet)
            ?? (captured.IsEncapsulated ? _tunnelFragments.Remember(captured.Packet, IsWanted(captured)) : IsWanted(captured)))
            feed.Add(captured);
        else
            feed.Reach(Math.Min(record.TimeNs, long.MaxValue - 1));
    }

    private bool IsWanted(in CapturedPacket captured)
    {
        if (captured is { Interface.NetworkLink: null, Packet.Tcp: { } tcp }
            && (options.ExcludedPorts.Contains(tcp.SourcePort) || options.ExcludedPorts.Contains(tcp.DestinationPort)))
            return false;
        if (isOfObject?.Invoke(captured) == false)
            return false;
        if (options.Filter is not { } filter || filter.Accepts(captured))
            return true;
        if (captured.Interface.Origin.IsLive)
            return false;
        if (!filter.AppliesTo(captured))
            NoticeOnce(captured,
                $"frames of link type {Text.Number((int)captured.Record.Link)} lack what the filter tests, and were left out");
        else if (captured.Inner.LacksHeaders)
            NoticeOnce(captured,
                "the snap length cut off the headers of some packets, and the filter may have left them out for that reason");
        return false;
    }

    private void NoticeOnce(in CapturedPacket captured, string message)
    {
        var name = captured.Interface.Origin.Name;
        if (_noticed.Add(message))
            feed.Tell(listener => listener.Notice(CaptureNotice.Info(CaptureNotice.Incomplete, name, message)));
    }
}
