using System.Net;
using OverlayNet.Kernel;

namespace OverlayNet.UnitTests.Kernel;

public sealed class TcpSegmentTests
{
    [Theory]
    [InlineData("192.0.2.100:80", "198.51.100.1:40000", 20)]
    [InlineData("[2001:db8::100]:80", "[2001:db8:51::1]:40000", 40)]
    public void A_segment_is_read_as_it_was_written_and_has_a_valid_checksum(string from, string to, int ipHeader)
    {
        var segment = new TcpSegment(IPEndPoint.Parse(from), IPEndPoint.Parse(to), TcpControls.Reset | TcpControls.Ack, uint.MaxValue, 7);

        var packet = segment.ToPacket();

        Assert.Equal(segment, TcpSegment.Parse(packet));
        Assert.Equal(0, InternetChecksum.Finish(InternetChecksum.Add(
            InternetChecksum.PseudoHeader(segment.Source.Address, segment.Destination.Address, 20, 6), packet.AsSpan(ipHeader))));
        Assert.All(Enumerable.Range(0, packet.Length), length => Assert.Null(TcpSegment.Parse(packet.AsSpan(0, length))));
    }

    [Fact]
    public void Data_that_was_cut_off_and_a_SYN_count_towards_the_end()
    {
        var packet = new TcpSegment(IPEndPoint.Parse("192.0.2.1:1"), IPEndPoint.Parse("192.0.2.2:2"), TcpControls.Syn, uint.MaxValue, 0)
            .ToPacket();
        packet[3] += 100;

        Assert.Equal(100u, TcpSegment.Parse(packet)!.End);
    }
}
