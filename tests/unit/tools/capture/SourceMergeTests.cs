using FsCheck;
using FsCheck.Fluent;
using OverlayNet.Contracts;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Sources;

namespace OverlayNet.UnitTests.Tools.Capture;

/// <summary>Several sources become one in time order, at whatever pace each arrives.</summary>
public sealed class SourceMergeTests
{
    private readonly ManualTime _time = new();
    private readonly Heard _heard = new();

    [Fact]
    public void A_packet_waits_until_every_source_has_got_past_it()
    {
        var (merge, feeds) = Merge(2);
        feeds[0].Add(At(5));
        feeds[0].Add(At(9));
        Assert.Empty(Take(merge));
        feeds[1].Add(At(3));
        Assert.Equal([3], Take(merge));
        feeds[1].Reach(7);
        Assert.Equal([5], Take(merge));
        feeds[1].Reach(long.MaxValue);
        Assert.Equal([9], Take(merge));
        Assert.Equal(0, merge.Late);
    }

    [Fact]
    public void A_silent_source_is_not_waited_for_until_it_speaks_again()
    {
        var (merge, feeds) = Merge(2);
        _time.Advance(SourceMerge.MaxSilence * 2);
        feeds[0].Add(At(5));
        Assert.Equal([5], Take(merge));
        feeds[1].Add(At(4));
        feeds[0].Add(At(8));
        Assert.Equal([4], Take(merge));
        Assert.Equal(1, merge.Late);
        feeds[1].Reach(long.MaxValue);
        Assert.Equal([8], Take(merge));
    }

    [Fact]
    public async Task A_source_that_is_ahead_waits_instead_of_filling_the_memory()
    {
        var (merge, feeds) = Merge(2, maxBytes: 20_000);
        var added = 0;
        var thread = new Thread(() =>
        {
            for (; added < 1000; added++)
                feeds[0].Add(At(added));
            feeds[0].Reach(long.MaxValue);
        });
        thread.Start();
        while (!thread.ThreadState.HasFlag(ThreadState.WaitSleepJoin) || Volatile.Read(ref added) < 10)
            await Task.Yield();
        Assert.Equal(10, added);

        feeds[1].Reach(long.MaxValue);
        var taken = new List<long>();
        while (!merge.HasEnded)
            taken.AddRange(Take(merge));
        Assert.Equal(Enumerable.Range(0, 1000).Select(time => (long)time), taken);
    }

    /// <summary>Any sources, each in its own order, mixed in any way: all packets, each once, in order.</summary>
    [Fact]
    public void Every_packet_comes_once_and_in_order()
    {
        var events = Gen.Choose(0, 2).SelectMany(source => Gen.Choose(0, 3).Select(step => (Source: source, Step: step))).ListOf();
        Check.One(Config.QuickThrowOnFailure.WithReplay(20, 21), Prop.ForAll(events.ToArbitrary(), list =>
        {
            var (merge, feeds) = Merge(3);
            var (now, given, taken) = (new long[3], new List<long>(), new List<long>());
            foreach (var (source, step) in list)
            {
                now[source] += step;
                // Without a step it is only a mark.
                if (step == 0)
                {
                    feeds[source].Reach(now[source]);
                    continue;
                }
                given.Add(now[source]);
                feeds[source].Add(At(now[source]));
                taken.AddRange(Take(merge));
            }
            feeds.ForEach(feed => feed.Reach(long.MaxValue));
            taken.AddRange(Take(merge));
            return merge is { Late: 0, HasEnded: true } && taken.SequenceEqual(given.Order());
        }));
    }

    [Theory]
    [InlineData(500, 1000, 0)]
    [InlineData(-5000, 1000, 5000)]
    [InlineData(5000, 1000, -5000)]
    public void A_clock_is_corrected_by_what_is_beyond_doubt(long offset, long uncertainty, long shift) =>
        Assert.Equal(shift, NodeStream.Shift(new ClockOffset { Node = "node2", OffsetNs = offset, UncertaintyNs = uncertainty }));

    [Fact]
    public void A_nodes_stream_that_ends_after_an_hour_has_reached_its_limit()
    {
        var request = new NodeRequest([], NodeRequest.DefaultMegabytes, _ => true);
        Assert.Null(request.LimitReached("node2", 0, TimeSpan.FromMinutes(59)));
        Assert.Contains("limit of one hour", request.LimitReached("node2", 0, TimeSpan.FromHours(1))?.Message, StringComparison.Ordinal);
    }

    /// <summary>Another node's stream: its points named, its counts and notices, its packets in this node's time.</summary>
    [Fact]
    public void A_stream_is_read_as_it_comes()
    {
        var file = new MemoryStream();
        using (var writer = new PcapNgWriter(file, "test"))
        {
            writer.AddInterface("web1", "a port", LinkType.Ethernet, 0, "tcp", "a comment");
            writer.Packet(0, 1_000_000, [1, 2, 3], 3);
            writer.Statistics(0, 2_000_000, 7, 1, "warning: capture.point-lost underlay: it was down");
        }
        var (merge, feeds) = Merge(1);
        var stream = new NodeStream("node2", new ClockOffset { Node = "node2", OffsetNs = 400_000, UncertaintyNs = 100_000 },
            new PacketDecoder());

        stream.Read(new MemoryStream(file.ToArray()), feeds[0], new CaptureEnd());

        Assert.Equal([600_000], Take(merge));
        Assert.Equal(["described node2:web1 a port tcp", "counted node2:web1 1600000 7 1", "capture.point-lost node2:underlay it was down"],
            _heard.Words);
        Assert.Equal("the clock of node2 is 0.400 ms ahead of this node's clock, " +
            "to within 0.100 ms; its timestamps are adjusted by -0.400 ms", stream.Comment);
    }

    private static CapturedPacket At(long timeNs) => Traffic.Captured([], timeNs: timeNs);

    private static List<long> Take(SourceMerge merge)
    {
        var times = new List<long>();
        while (merge.TryTake(out var captured))
            times.Add(captured.TimeNs);
        return times;
    }

    private (SourceMerge Merge, List<SourceFeed> Feeds) Merge(int sources, long maxBytes = 1 << 24)
    {
        var merge = new SourceMerge(_heard, _time, maxBytes);
        return (merge, [.. Enumerable.Range(0, sources).Select(_ => merge.Add(new FedByHand()))]);
    }

    private sealed class FedByHand : ICaptureSource
    {
        public string Name => "test";

        public bool MayFallSilent => true;

        public void Run(SourceFeed feed, CaptureEnd end) => throw new NotSupportedException();
    }

    private sealed class Heard : ICaptureListener
    {
        public List<string> Words { get; } = [];

        public void Described(CaptureInterface point) => Words.Add($"described {point.Name} {point.Description} {point.Filter}");

        public void Counted(CaptureCounts counts) =>
            Words.Add($"counted {counts.Interface.Name} {counts.TimeNs} {counts.Received} {counts.Dropped}");

        public void Say(string line) => Words.Add(line);

        public void Notice(Finding notice) => Words.Add($"{notice.Check} {notice.Object} {notice.Message}");
    }
}
