using System.Net;
using System.Net.Sockets;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Filters;
using OverlayNet.Tools.Output;

namespace OverlayNet.UnitTests.Tools.Capture;

/// <summary>A filter applies to the packet inside VXLAN, unless it names the tunnel.</summary>
public sealed class FilterTests
{
    private static readonly byte[] Request = Frames.Tcp("10.10.0.5", "10.10.0.6", 40000, 80, Traffic.Syn);

    [Theory]
    [InlineData("tcp port 80", true)]
    [InlineData("tcp port 5432", false)]
    [InlineData("not port 80", false)]
    [InlineData("udp", false)]
    [InlineData("not udp", true)]
    [InlineData("port 50000", false)]
    [InlineData("udp portrange 1024-65535", false)]
    [InlineData("udp portrange 4790-8000 or tcp portrange 80-4788", true)]
    [InlineData("udp portrange 4789-8000", false)]
    [InlineData("src net 0.0.0.0/1", true)]
    [InlineData("host 10.10.0.6", true)]
    [InlineData("not net 10.10.0.0/24", false)]
    [InlineData("less 60", true)]
    [InlineData("greater 100", false)]
    [InlineData("tcp[tcpflags] == tcp-syn", true)]
    [InlineData("ip6", false)]
    [InlineData("udp port 4789", true)]
    [InlineData("not port 4789", false)]
    [InlineData("udp[12:4] >> 8 = 4096 or ip6[52:4] >> 8 = 4096", true)]
    [InlineData("host 192.0.2.2 or 2001:db8::2", true)]
    [InlineData("(host 192.0.2.1 and 192.0.2.2) or (host 2001:db8::1 and 2001:db8::2)", true)]
    [InlineData("net 192.0.2.0 mask 255.255.255.0 or net 2001:db8::/32", true)]
    [InlineData("not host 192.0.2.2 and not host 2001:db8::2", false)]
    [InlineData("host 192.0.2.3", false)]
    public void It_selects_the_same_over_both_underlay_families(string expression, bool isSelected)
    {
        var filter = new CaptureFilter(expression, isLive: false);
        foreach (var (from, to) in new[] { ("192.0.2.1", "192.0.2.2"), ("2001:db8::1", "2001:db8::2") })
        {
            var frame = Frames.Vxlan(from, to, 4096, Request);
            Assert.Equal(isSelected, filter.Accepts(Traffic.Captured(frame)));
            Assert.Equal(isSelected, filter.Accepts(Traffic.Captured(Frames.Cooked(frame, 0, 2), Point(LinkType.LinuxCooked2))));
            Assert.Equal(isSelected, filter.Accepts(Traffic.Captured(frame[14..], Point(LinkType.Raw))));
        }
    }

    [Theory]
    [InlineData("net 10.0.0.0/8 and not port 80", false)]
    [InlineData("net 10.0.0.0/8 and tcp", true)]
    [InlineData("net 10.0.0.0/24", true)]
    public void A_subnet_with_both_the_nodes_and_the_containers_means_the_containers(string expression, bool isSelected) => Assert.Equal(
        isSelected, new CaptureFilter(expression, false).Accepts(Traffic.Captured(Frames.Vxlan("10.0.0.1", "10.0.0.2", 4096, Request))));

    [Fact]
    public void Such_a_subnet_also_means_the_containers_for_an_outside_client()
    {
        var packet = Traffic.Captured(Frames.Vxlan("10.0.0.1", "10.0.0.2", 4096, Frames.Tcp("240.0.0.1", "10.10.0.6", 1, 80, Traffic.Syn)));
        Assert.False(new CaptureFilter("src net 10.0.0.0/8", false).Accepts(packet));
        Assert.True(new CaptureFilter("not src net 10.0.0.0/8", false).Accepts(packet));
    }

    [Theory]
    [InlineData("tcp port 80", true)]
    [InlineData("not port 80", false)]
    [InlineData("vlan 7 and tcp port 80", true)]
    [InlineData("vlan 8", false)]
    public void A_filter_looks_past_a_VLAN_tag_unless_it_asks_for_one(string expression, bool isSelected) =>
        Assert.Equal(isSelected, new CaptureFilter(expression, false).Accepts(Traffic.Captured(Frames.Tagged(7, Request))));

    [Theory]
    [InlineData("tcp dst port 80", true)]
    [InlineData("tcp[((tcp[12] & 0xf0) >> 2) - 7] = 2", true)]
    [InlineData("src host 10.10.0.6", false)]
    public void The_kernels_program_finds_the_inner_packet(string expression, bool isSelected)
    {
        var frame = Frames.Vxlan("192.0.2.1", "192.0.2.2", 4096, Request);
        Assert.Equal(isSelected, new CaptureFilter(expression, false).ForKernel(LinkType.Ethernet, 50).Accepts(frame, frame.Length));
    }

    [Theory]
    [InlineData("tcp[32:4] = 0x47455420")]
    [InlineData("tcp[((tcp[12] & 0xf0) >> 2):4] = 0x47455420")]
    [InlineData("ether[100] = 1")]
    [InlineData("udp[12:4] = 1")]
    public void The_kernel_tries_the_outer_packet_also_if_the_inner_one_is_too_short(string payloadTest)
    {
        var frame = Frames.Vxlan("192.0.2.1", "192.0.2.2", 4096,
            payloadTest.StartsWith("udp", StringComparison.Ordinal) ? Frames.Udp("10.10.0.5", "10.10.0.6", 1, 2, [1]) : Request);
        var filter = new CaptureFilter($"udp port 4789 or {payloadTest}", isLive: true);
        Assert.True(filter.ForKernel(LinkType.Ethernet, 50).Accepts(frame, frame.Length));
    }

    [Fact]
    public void Programs_combine_like_booleans()
    {
        var (tcp, udp) = (ClassicFilter.Compile("tcp", LinkType.Ethernet), ClassicFilter.Compile("udp", LinkType.Ethernet));
        foreach (var (one, a) in new[] { (tcp, true), (udp, false) })
        {
            foreach (var (other, b) in new[] { (tcp, true), (udp, false) })
                Assert.Equal([a && b, a || b, !a, a == b],
                    new[] { one.And(other), one.Or(other), one.Not(), one.Choose(other, other.Not()) }
                    .Select(program => program.Accepts(Request, Request.Length)));
        }
    }

    [Theory]
    [InlineData("fd00::6", true)]
    [InlineData("fd01::6", false)]
    [InlineData("fd00::7", false)]
    public void An_address_is_compared_whole(string destination, bool isListed)
    {
        var frame = Frames.Tcp("fd00::1", destination, 1, 2, Traffic.Syn);
        var listed =
            ClassicFilter.AddressIn(38, AddressFamily.InterNetworkV6, "fd00::5 10.0.0.6 fd00::6".Split(' ').Select(IPAddress.Parse));
        Assert.Equal(isListed, listed.Accepts(frame, frame.Length));
    }

    [Theory]
    [InlineData("host 192.0.2.2 and tcp port 80", true)]
    [InlineData("host 192.0.2.2 and not port 80", false)]
    [InlineData("host 192.0.2.2 and udp", false)]
    [InlineData("host 192.0.2.3 and tcp port 80", false)]
    [InlineData("host 192.0.2.2 and 10.10.0.6", true)]
    [InlineData("tcp port 80 and not host 192.0.2.2", false)]
    [InlineData("udp port 4789 && dst host 10.10.0.6", true)]
    [InlineData("udp and port 4789", true)]
    [InlineData("ip proto 17 and port 4789", true)]
    [InlineData("!(src or dst host 192.0.2.1 and (port 443 or 80))", false)]
    [InlineData("port 80 or 443 and host 192.0.2.9", false)]
    [InlineData("host (192.0.2.9 or 192.0.2.2) and (tcp[13] & 2) != (1 - 1)", true)]
    [InlineData("not ip broadcast", true)]
    public void Each_term_tests_the_packet_that_it_names(string expression, bool isSelected)
    {
        var (filter, frame) = (new CaptureFilter(expression, isLive: true), Frames.Vxlan("192.0.2.1", "192.0.2.2", 4096, Request));
        Assert.Equal(isSelected, filter.Accepts(Traffic.Captured(frame)));
        Assert.True(!isSelected || filter.ForKernel(LinkType.Ethernet, 50).Accepts(frame, frame.Length));
    }

    [Fact]
    public void Split_expressions_mean_what_libpcap_says()
    {
        var random = new Random(41);
        string[] terms = ["port 80", "port 81 or 80", "host 10.10.0.5 and not 10.10.0.6", "src or dst port 9", "greater 20", "udp"];
        for (var round = 0; round < 300; round++)
        {
            var whole = new FilterExpression(Generate(3));
            var split = new FilterTerms(whole);
            Assert.Equal((whole.Text, Accepts(whole)),
                (whole.Text, split.Evaluate((ulong)split.All.Select((term, index) => Accepts(term) ? 1L << index : 0).Sum())));
        }

        static bool Accepts(FilterExpression expression) => expression.Accepts(LinkType.Ethernet, false, Request, Request.Length);

        string Generate(int depth) => (depth == 0 ? 0 : random.Next(6)) switch
        {
            0 => terms[random.Next(terms.Length)],
            1 => $"not {Generate(depth - 1)}",
            2 => $"!({Generate(depth - 1)})",
            3 => $"{Generate(depth - 1)} and {Generate(depth - 1)}",
            4 => $"{Generate(depth - 1)}||{Generate(depth - 1)}",
            _ => $"{Generate(depth - 1)} and ({Generate(depth - 1)})",
        };
    }

    [Fact]
    public void A_direction_works_live_and_in_captures_on_any_interface()
    {
        var (filter, unknown) = (new CaptureFilter("outbound and tcp", isLive: true), Traffic.Captured(Request));
        foreach (var isOutgoing in new[] { false, true })
        {
            Assert.Equal(isOutgoing, filter.Accepts(unknown with { Record = unknown.Record with { IsOutgoing = isOutgoing } }));
            Assert.Equal(isOutgoing,
                filter.Accepts(Traffic.Captured(Frames.Cooked(Request, (byte)(isOutgoing ? 4 : 0)), Point(LinkType.LinuxCooked))));
        }
        Assert.False(filter.AppliesTo(unknown));
        Assert.Throws<CommandFailure>(() => new CaptureFilter("ifindex 2", isLive: true));
    }

    private static CaptureInterface Point(LinkType link) => new(new CaptureOrigin("test", isLive: false), "", link);
}
