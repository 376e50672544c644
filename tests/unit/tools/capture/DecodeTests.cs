using System.Net;
using System.Text;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Filters;
using OverlayNet.Tools.Capture.Findings;

namespace OverlayNet.UnitTests.Tools.Capture;

/// <summary>Frames taken apart and written as lines.</summary>
public sealed class DecodeTests
{
    private const byte Syn = 2, PushAck = 0x18;
    private readonly PacketDecoder _decoder = new();

    [Theory]
    [InlineData("10.10.0.5", "10.10.0.6", "192.0.2.1", "192.0.2.2")]
    [InlineData("fd00:10::5", "fd00:10::6", "2001:db8:2::1", "2001:db8:2::2")]
    public void VxlanWithARequestInside(string client, string server, string from, string to)
    {
        var inner = Frames.Tcp(client, server, 40000, 80, PushAck, payload: Encoding.ASCII.GetBytes("GET / HTTP/1.1\r\nHost: web\r\n\r\n"));
        var packet = Decode(Frames.Vxlan(from, to, 4096, inner));

        Assert.Equal((from, to), (packet.Ip!.Source.ToString(), packet.Ip.Destination.ToString()));
        Assert.Equal(4096, packet.Vxlan!.Vni);
        Assert.Equal((client, server), (packet.Inner!.Ip!.Source.ToString(), packet.Inner.Ip.Destination.ToString()));
        Assert.Equal((40000, 80, ChecksumState.Right),
            (packet.Inner.Tcp!.SourcePort, packet.Inner.Tcp.DestinationPort, packet.Inner.Tcp.Checksum));
        Assert.Equal("GET / HTTP/1.1", packet.Inner.HttpLine);
        Assert.Null(packet.Malformed ?? packet.Inner.Malformed);
        var line = new PacketText(NoNames.Instance).Line(packet);
        Assert.Contains($"VXLAN 4096 {from} > {to} | TCP ", line, StringComparison.Ordinal);
        Assert.EndsWith(" [P.] 29 bytes \"GET / HTTP/1.1\"", line, StringComparison.Ordinal);
    }

    [Fact]
    public void DnsQuestionsAndAnswers()
    {
        var query = Decode(Frames.Udp("10.10.0.5", "10.10.0.1", 4000, 53, Frames.Dns(7, "web")));
        Assert.EndsWith("DNS #7 A web?", new PacketText(NoNames.Instance).Line(query), StringComparison.Ordinal);
        var answer = Decode(Frames.Udp("10.10.0.1", "10.10.0.5", 53, 4000, Frames.Dns(7, "web", "10.10.0.2", response: true)));
        Assert.EndsWith("DNS #7 A web: NOERROR, A 10.10.0.2", new PacketText(NoNames.Instance).Line(answer), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("192.0.2.1", "192.0.2.100")]
    [InlineData("fe80::1", "fe80::100")]
    public void Adverts(string source, string address)
    {
        var packet = Decode(Frames.Vrrp(source, 51, 200, address: address));
        Assert.Equal((3, 51, 200, 100, "pseudo-header"),
            (packet.Vrrp!.Version, packet.Vrrp.VirtualRouterId, packet.Vrrp.Priority, packet.Vrrp.IntervalCs, packet.Vrrp.ChecksumMode));
        Assert.Equal(IPAddress.Parse(address), Assert.Single(packet.Vrrp.Addresses));
        Assert.Null(packet.Vrrp.Problem);
        Assert.Equal("hop limit is not 255", Decode(Frames.Vrrp(source, 51, 200, address: address, hopLimit: 64)).Vrrp!.Problem);
    }

    [Fact]
    public void AnUnfinishedChecksumIsNoDamage()
    {
        var frame = Frames.Tcp("10.10.0.5", "10.10.0.6", 1, 2, Syn);
        // CHECKSUM_PARTIAL: the pseudo-header's sum alone, 0x0a0a + 5 + 0x0a0a + 6 + 6 + 20.
        (frame[14 + 20 + 16], frame[14 + 20 + 17]) = (0x14, 0x39);
        Assert.Equal(ChecksumState.Offloaded, Decode(frame).Tcp!.Checksum);
        frame[14 + 20 + 17]++;
        Assert.Equal(ChecksumState.Wrong, Decode(frame).Tcp!.Checksum);
    }

    /// <summary>What tunnels, 'any' and other systems' loopbacks put in front of an IP packet.</summary>
    [Theory]
    [InlineData((int)LinkType.Null, "02000000")]
    [InlineData((int)LinkType.Null, "00000002")]
    [InlineData((int)LinkType.Loop, "00000002")]
    [InlineData((int)LinkType.Raw, "")]
    [InlineData((int)LinkType.Ipv4, "")]
    [InlineData((int)LinkType.Ppp, "ff030021")]
    [InlineData((int)LinkType.Ppp, "0021")]
    [InlineData((int)LinkType.LinuxCooked, "00000001000600000000000000000800")]
    [InlineData((int)LinkType.LinuxCooked2, "0800000000000001000104060000000000000000")]
    public void LinkHeaders(int link, string header)
    {
        var packet = Frames.Tcp("10.10.0.5", "10.10.0.6", 1, 2, Syn)[14..];
        byte[] frame = [.. Convert.FromHexString(header), .. packet];
        var decoded = _decoder.Decode((LinkType)link, frame, frame.Length);
        Assert.Equal(2, decoded.Tcp?.DestinationPort);
        Assert.Null(decoded.Malformed);
    }

    [Fact]
    public void TunnelsOnOtherPorts()
    {
        byte[] vxlan = [8, 0, 0, 0, 0, 0x10, 0, 0, .. Frames.Udp("10.10.0.5", "10.10.0.6", 1, 2, new byte[4])];
        var own = new PacketDecoder(vxlanPort: 9999);
        foreach (var port in new[] { 4789, 8472, 9999 })
        {
            var frame = Frames.Udp("192.0.2.1", "192.0.2.2", 50000, port, vxlan);
            Assert.Equal(4096, own.Decode(LinkType.Ethernet, frame, frame.Length).Vxlan?.Vni);
        }
        // On a port that is not the cluster's anything else may be spoken.
        var other = Frames.Udp("192.0.2.1", "192.0.2.2", 50000, 8472, new byte[40]);
        Assert.Null(own.Decode(LinkType.Ethernet, other, other.Length).Malformed);
    }

    [Fact]
    public void ACutPacketIsNotMalformed()
    {
        var frame = Frames.Vxlan("192.0.2.1", "192.0.2.2", 4096, Frames.Tcp("10.10.0.5", "10.10.0.6", 1, 2, Syn));
        for (var length = 14; length < frame.Length; length++)
        {
            foreach (var layer in _decoder.Decode(LinkType.Ethernet, frame.AsSpan(0, length), frame.Length).Layers())
                Assert.Null(layer.Malformed);
        }
    }

    [Fact]
    public void A_cut_segment_has_its_length_on_the_wire()
    {
        var frame = Frames.Tcp("10.10.0.5", "10.10.0.6", 1, 2, PushAck, payload: new byte[1000], timestamp: 77);
        var tcp = _decoder.Decode(LinkType.Ethernet, frame.AsSpan(0, 64), frame.Length).Tcp!;
        Assert.Equal((1000, 77u), (tcp.PayloadLength, tcp.Timestamp));
    }

    [Fact]
    public void A_request_line_cannot_control_the_terminal() => Assert.Equal("GET /.[2J",
        Decode(Frames.Tcp("10.10.0.5", "10.10.0.6", 1, 80, PushAck, payload: "GET /\e[2J\r\n"u8.ToArray())).HttpLine);

    /// <summary>Whatever is on the wire, the decoder and both writers give an answer; fixed seeds.</summary>
    [Theory]
    [InlineData(11)]
    [InlineData(12)]
    public void FramesOfAnyShapeAreSurvived(int seed)
    {
        var random = new Random(seed);
        byte[][] corpus =
        [
            Frames.Vxlan("192.0.2.1", "192.0.2.2", 4096,
                Frames.Udp("10.10.0.5", "10.10.0.1", 4000, 53, Frames.Dns(7, "web", "10.10.0.2", response: true))),
            Frames.Vxlan("2001:db8::1", "2001:db8::2", 4096, Frames.Tcp("fd00::5", "fd00::6", 1, 80, Syn)),
            Frames.Vrrp("192.0.2.1", 51, 200),
            Frames.Tagged(7, Frames.Vrrp2("192.0.2.1", 100, "secret")),
            Frames.Udp("10.10.0.5", "10.10.0.1", 4000, 53, Frames.Dns(7, "web")),
            Frames.Tcp("10.10.0.5", "10.10.0.6", 1, 80, PushAck, payload: "GET /"u8.ToArray(), timestamp: 5),
            Frames.Vrrp("fe80::1", 51, 200, address: "fe80::5"),
            Frames.Arp(2, Frames.MacA, "10.10.0.5", "10.10.0.6"),
            Frames.TooBig("192.0.2.1", "192.0.2.2", 1400, Frames.Udp("192.0.2.2", "192.0.2.3", 1, 4789, new byte[100])),
        ];
        var text = new PacketText(NoNames.Instance);
        using var json = new PacketJson();
        var filter = new CaptureFilter("not port 22", isLive: false);
        var rules = new FindingRules(new RuleContext(Traffic.History(), filter, PacketDecoder.IanaVxlanPort));
        var origin = new CaptureOrigin("fuzz", isLive: false);
        var points = Enum.GetValues<LinkType>().ToDictionary(link => link, link => new CaptureInterface(origin, "p", link));
        for (var i = 0; i < 50_000; i++)
        {
            var frame = (byte[])corpus[random.Next(corpus.Length)].Clone();
            for (var flips = random.Next(8); flips > 0; flips--)
                frame[random.Next(frame.Length)] = (byte)random.Next(256);
            var length = random.Next(4) == 0 ? random.Next(frame.Length + 1) : frame.Length;
            var links = Enum.GetValues<LinkType>();
            var link = random.Next(8) == 0 ? links[random.Next(links.Length)] : LinkType.Ethernet;
            var record = new CaptureRecord(points[link], i * 1_000_000L, random.Next(2) == 0 ? length
                : frame.Length, frame.AsMemory(0, length));
            var packet = record.Decode(_decoder);
            Assert.NotEmpty(text.Line(packet));
            Assert.StartsWith("{", json.Line(packet), StringComparison.Ordinal);
            if (filter.Accepts(new CapturedPacket(record, packet)))
                rules.See(new CapturedPacket(record, packet));
        }
        rules.End();
    }

    private DecodedPacket Decode(byte[] frame) => _decoder.Decode(LinkType.Ethernet, frame, frame.Length);
}
