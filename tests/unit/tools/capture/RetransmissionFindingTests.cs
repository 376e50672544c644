using OverlayNet.Tools.Capture.Decode;
using static OverlayNet.UnitTests.Tools.Capture.Traffic;

namespace OverlayNet.UnitTests.Tools.Capture;

/// <summary>A transfer of 200 segments within two milliseconds, of which every twentieth is lost and retransmitted at once.</summary>
public sealed class RetransmissionFindingTests
{
    public enum Seen
    {
        AtTheSender,
        AtTheReceiver,
        AtBothEnds,
        InOneDirection,
        WithShortSnapLength,
        OnAnyInterface,
    }

    public static IEnumerable<object[]> Views =>
        new[] { "10.10.0.", "fd00::" }.SelectMany(_ => Enum.GetValues<Seen>(), (prefix, seen) => new object[] { prefix, seen });

    [Theory]
    [MemberData(nameof(Views))]
    public void Each_retransmission_counts_once(string prefix, Seen seen)
    {
        var found = Assert.Single(Transfer(prefix, seen, losesEvery: 20).Findings);
        Assert.Equal(("warning", "tcp.retransmissions"), (found.Severity, found.Check));
        Assert.StartsWith("10 TCP segments", found.Message, StringComparison.Ordinal);
    }

    [Theory]
    [MemberData(nameof(Views))]
    public void A_transfer_without_loss_has_none(string prefix, Seen seen) => Transfer(prefix, seen, losesEvery: 1000).Expect();

    [Theory]
    [InlineData("10.10.0.")]
    [InlineData("fd00::")]
    public void Copies_and_reordered_segments_are_no_retransmissions(string prefix)
    {
        var (merged, cooked, reordered) = (new Traffic(), new Traffic(), new Traffic());
        for (var i = 0; i < 200; i++)
        {
            merged.See(i, Data(prefix, i, i)).See(i + 0.5, Data(prefix, Math.Max(0, i - 30), Math.Max(0, i - 30)));
            for (var copy = 0; copy < 3; copy++)
                cooked.See(i / 100.0, Frames.Cooked(Data(prefix, i, i), 0), "", LinkType.LinuxCooked);
            reordered.See(i / 100.0, Data(prefix, i < 2 ? i : i ^ 1, i < 2 ? i : i ^ 1));
        }
        Assert.All([merged, cooked], traffic => traffic.Expect());
        // Without an IPv4 ID and without the ACKs, fast retransmissions would look the same.
        reordered.Expect(prefix == "fd00::" ? ["info capture.incomplete [fd00::6]:80"] : []);
    }

    [Theory]
    [InlineData(Ack, 0)]
    [InlineData(PushAck, 1)]
    public void One_byte_again_is_a_keep_alive_unless_it_is_pushed(byte flags, int findings)
    {
        var traffic = new Traffic();
        for (ushort i = 1; i < 9; i++)
            traffic.See(i * 1000, Frames.Tcp("10.10.0.5", "10.10.0.6", 40000, 22, flags, 100, [0], id: i));
        Assert.Equal(findings, traffic.Findings.Count);
    }

    [Fact]
    public void Short_connections_that_a_merged_file_has_twice_have_none()
    {
        var traffic = new Traffic();
        for (var port = 40000; port < 40005; port++)
        {
            foreach (var (index, flags) in new[] { Syn, PushAck, Fin }.Index())
            {
                var frame = Frames.Tcp("10.10.0.5", "10.10.0.6", port, 80, flags, (uint)(port * 100 + index), flags == PushAck ? [1] : [],
                    id: (ushort)(index + 7), timestamp: 1);
                traffic.See(port, frame).See(port, frame);
            }
        }
        traffic.Expect();
    }

    [Fact]
    public void A_connection_through_a_published_port_counts_once_for_its_backend()
    {
        var traffic = new Traffic();
        for (ushort id = 1; id < 6; id++)
        {
            foreach (var (server, point) in new[] { ("192.0.2.1", "underlay"), ("169.254.64.1", "app/uplink"), ("10.10.0.6", "web1") })
                traffic.See(id * 300, Frames.Tcp("192.0.2.254", server, 40000, 80, PushAck, 77, new byte[9], id: id), point);
        }
        traffic.Expect("warning tcp.retransmissions 10.10.0.6:80");
        Assert.StartsWith("4 TCP segments", traffic.Findings[0].Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(false, "warning")]
    [InlineData(true, "info")]
    public void Segments_that_the_receiver_already_had_show_no_loss(bool isReported, string severity)
    {
        var ack = Frames.Tcp("10.10.0.6", "10.10.0.5", 80, 40000, Ack, timestamp: 1);
        // A SACK block below the acknowledged number takes the place of the timestamps.
        if (isReported)
            (ack[56], ack[58]) = (5, 0xff);
        var traffic = new Traffic();
        for (var i = 0; i < 5; i++)
            traffic.See(i * 50, Data("10.10.0.", i, 2 * i)).See(i * 50 + 10, Data("10.10.0.", i, 2 * i + 1)).See(i * 50 + 11, ack);
        traffic.Expect($"{severity} tcp.retransmissions 10.10.0.6:80");
    }

    [Fact]
    public void Downloads_add_up_under_their_server()
    {
        var traffic = new Traffic();
        for (var port = 40000; port < 40004; port++)
        {
            traffic.See(port, Frames.Tcp("10.10.0.6", "10.10.0.5", 80, port, PushAck, (uint)port, new byte[9], id: 1));
            traffic.See(port + 0.5, Frames.Tcp("10.10.0.6", "10.10.0.5", 80, port, PushAck, (uint)port, new byte[9], id: 2));
        }
        traffic.Expect("warning tcp.retransmissions 10.10.0.6:80");
    }

    // The sequence numbers wrap around on the way.
    private static byte[] Data(string prefix, int segment, int id) => Frames.Tcp($"{prefix}5", $"{prefix}6", 40000, 80, Ack,
        unchecked(uint.MaxValue - 5000 + (uint)segment * 100), new byte[100], id: (ushort)(65500 + id), timestamp: 1);

    private static Traffic Transfer(string prefix, Seen seen, int losesEvery)
    {
        var traffic = new Traffic(seen == Seen.InOneDirection ? "dst port 80" : null)
        {
            SnapLength = seen == Seen.WithShortSnapLength ? 74 : 9999,
        };
        var (ms, id) = (0.0, 0);
        for (var segment = 0; segment < 200; segment++)
        {
            See(Data(prefix, segment, id++), isLost: segment % losesEvery == 10 && losesEvery < 200);
            See(Frames.Tcp($"{prefix}6", $"{prefix}5", 80, 40000, Ack), isLost: false);
            if (segment % losesEvery == 13 && losesEvery < 200)
                See(Data(prefix, segment - 3, id++), isLost: false);
        }
        return traffic;

        void See(byte[] frame, bool isLost)
        {
            ms += 0.004;
            if (seen == Seen.OnAnyInterface)
            {
                traffic.See(ms, Frames.Cooked(frame, 3, 7), "", LinkType.LinuxCooked2)
                    .See(ms, Frames.Cooked(frame, 4, 8), "", LinkType.LinuxCooked2)
                    .See(ms, Frames.Cooked(Frames.Vxlan("192.0.2.1", "192.0.2.2", 4096, frame), 4, 2), "", LinkType.LinuxCooked2);
                return;
            }
            if (seen != Seen.AtTheReceiver)
                traffic.See(ms, frame, "sender");
            if (seen is Seen.AtTheReceiver or Seen.AtBothEnds && !isLost)
                traffic.See(ms, frame, "receiver");
        }
    }
}
