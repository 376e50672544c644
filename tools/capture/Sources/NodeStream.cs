using System.Globalization;
using OverlayNet.Contracts;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;

namespace OverlayNet.Tools.Capture.Sources;

/// <summary>One pcapng stream from another node. Its points get the node's name in front, and its timestamps become this node's.</summary>
/// <param name="clock">Null: not known.</param>
internal sealed class NodeStream(string node, ClockOffset? clock, PacketDecoder decoder)
{
    private readonly long _shiftNs = Shift(clock);
    private readonly CaptureOrigin _origin = new(node, isLive: true);

    /// <summary>About its clock, for the screen and the file.</summary>
    public string Comment => clock is not { } known
        ? $"the clock offset of {node} could not be measured; its timestamps are not adjusted"
        : string.Create(CultureInfo.InvariantCulture,
            $"the clock of {node} is {Math.Abs(known.OffsetNs) / 1e6:0.000} ms {(known.OffsetNs < 0 ? "behind" : "ahead of")} " +
            $"this node's clock, to within {known.UncertaintyNs / 1e6:0.000} ms; its timestamps are ") +
            (_shiftNs == 0 ? "not adjusted" : string.Create(CultureInfo.InvariantCulture, $"adjusted by {_shiftNs / 1e6:0.000} ms"));

    public long BytesRead { get; private set; }

    /// <summary>What is added to the node's timestamps, in nanoseconds: nothing if the offset is within the measurement's error.</summary>
    public static long Shift(ClockOffset? clock) =>
        clock is { } known && Math.Abs(known.OffsetNs) > known.UncertaintyNs ? -known.OffsetNs : 0;

    /// <summary>Reads until the stream ends, or has passed the capture's end. The node has applied the object and the filter.</summary>
    /// <exception cref="CaptureFileException">It ends in the middle of a block.</exception>
    /// <exception cref="IOException">The connection failed.</exception>
    public void Read(Stream input, SourceFeed feed, CaptureEnd end)
    {
        using var reader = CaptureFileReader.Open(input, _origin) as PcapNgReader ?? throw new CaptureFileException($"{node}: not pcapng");
        reader.Describing = point => Describe(point, feed);
        reader.Counted += counts => Count(counts with { TimeNs = counts.TimeNs + _shiftNs }, feed);
        reader.IsEnough = () => _origin.LastNs > end.TimeNs;
        try
        {
            while (reader.TryRead(out var record))
            {
                record = record with { TimeNs = record.TimeNs + _shiftNs };
                record.Interface.Cover(record.TimeNs);
                if (record.TimeNs <= end.TimeNs)
                    feed.Add(new CapturedPacket(record, record.Decode(decoder)));
            }
        }
        finally
        {
            BytesRead = reader.Position;
        }
    }

    private CaptureInterface Describe(CaptureInterface theirs, SourceFeed feed)
    {
        var point = new CaptureInterface(_origin, $"{node}:{theirs.Name}", theirs.Link)
        {
            Description = theirs.Description,
            Filter = theirs.Filter,
            Comment = Comment,
        };
        feed.Tell(listener => listener.Described(point));
        return point;
    }

    private void Count(CaptureCounts counts, SourceFeed feed)
    {
        feed.Tell(listener => listener.Counted(counts));
        if (counts.ApplyToOrigin() is { } notice)
            feed.Tell(listener => listener.Notice(notice with { Object = $"{node}:{notice.Object}" }));
        feed.Reach(counts.TimeNs);
    }
}
