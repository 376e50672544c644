using System.IO.Compression;
using System.Text.Json.Nodes;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;

namespace OverlayNet.UnitTests.Tools.Capture;

/// <summary><c>capture --read</c> as a whole, without a daemon. A packet's source port is its time.</summary>
public sealed class ReadCommandTests : IDisposable
{
    private readonly TempDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    [Fact]
    public async Task Files_are_merged_by_time() => Assert.Equal([1, 2, 4, 5, 3, 6],
        Ports(await Read("-r", Save("a", Pcapng(5, 3)), "-r", Save("b", Pcapng(1, 2)), "-r", Save("c", Pcapng(4, 6)))));

    /// <summary>As after a full disk: what came before the cut is read, the other file goes on, and the cut is reported.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_truncated_file_is_read_up_to_there(bool compressed)
    {
        var whole = Pcapng(1, 2, 3, 4, 5, 6, 7);
        var packed = new MemoryStream();
        using (var gzip = new GZipStream(packed, CompressionLevel.NoCompression, leaveOpen: true))
            gzip.Write(whole);

        var result = await Read("-r", Save("cut", (compressed ? packed.ToArray() : whole)[..^150]), "-r", Save("whole", whole));

        Assert.Equal(0, result.Code);
        Assert.InRange(Ports(result).Count, 8, 13);
        Assert.Matches("cut: .*truncated", result.Error);
        Assert.Contains("capture.incomplete", result.Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_corrupt_block_is_bad_input_after_the_findings_of_what_came_before()
    {
        var result = await Read("-r", Save("corrupt", [.. Pcapng(1, 2), 6, 0, 0, 0, 7, 0, 0, 0]));

        Assert.Equal(2, result.Code);
        Assert.Equal([1, 2], Ports(result));
        Assert.Matches("(?s)2 packets, 0 errors.*invalid pcapng block length", result.Error);
    }

    [Theory]
    [InlineData("in-0.pcapng")]
    [InlineData("./link")]
    [InlineData("in.pcapng", "--file-size", "1")]
    public async Task The_input_is_never_overwritten(string output, params string[] more)
    {
        var input = Save("in-0.pcapng", Pcapng(1));
        File.CreateSymbolicLink(Path.Combine(_directory.Path, "link"), input);

        var result = await Read(["-r", input, "-w", Path.Combine(_directory.Path, output), .. more]);

        Assert.Equal(2, result.Code);
        Assert.Contains("would overwrite the input", result.Error, StringComparison.Ordinal);
        Assert.Equal(Pcapng(1), File.ReadAllBytes(input));
    }

    [Theory]
    [InlineData("not a capture", "tcp")]
    [InlineData(null, "tcp prot 80")]
    public async Task Bad_input_leaves_the_output_file_alone(string? content, string filter)
    {
        var kept = Save("kept", [1, 2, 3]);
        var input = Save("input", content is null ? Pcapng(1) : System.Text.Encoding.ASCII.GetBytes(content));

        Assert.Equal(2, (await Read("-r", input, "--filter", filter, "-w", kept)).Code);
        Assert.Equal([1, 2, 3], File.ReadAllBytes(kept));
    }

    [Fact]
    public async Task The_filter_count_and_snap_length_apply_to_the_written_file()
    {
        var output = Path.Combine(_directory.Path, "output");

        var result = await Read("-r", Save("a", Pcapng(1, 2, 3, 4, 5)), "--filter", "not src port 2", "-c", "3", "--snap", "100", "-w",
            output);

        Assert.Contains("stopped: reached --count 3", result.Error, StringComparison.Ordinal);
        Assert.Equal([1, 3, 4], Ports(await Read("-r", output)));
        using var reader = CaptureFileReader.Open(File.OpenRead(output), "output");
        Assert.True(reader.TryRead(out var record));
        Assert.Equal((100, 1092), (record.Data.Length, record.Length));
    }

    [Fact]
    public async Task A_ring_names_its_limit_and_every_file_keeps_what_the_capture_lacked()
    {
        var ring = Path.Combine(_directory.Path, "ring.pcapng");
        var input = Save("a", Pcapng("warning: capture.point-lost node2: it stopped", [.. Enumerable.Range(100, 3000)]));

        var result = await Read("-r", input, "-q", "--file-size", "1", "--files", "2", "-w", ring);

        Assert.Contains("reached --files 2", result.Error, StringComparison.Ordinal);
        foreach (var file in new[] { "ring-0.pcapng", "ring-1.pcapng" })
            Assert.Contains("it stopped", (await Read("-q", "-r", Path.Combine(_directory.Path, file))).Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Retransmissions_add_up_over_the_files_of_a_series()
    {
        var files = Enumerable.Range(0, 4).Select(file => Save($"{file}", Pcapng(Enumerable.Range(2 * file + 1, 2).Select(id =>
            (id * 1000L, Frames.Tcp("10.0.0.1", "10.0.0.2", 40000, 80, Traffic.PushAck, (uint)(9 * file), new byte[9], id: (ushort)id))))));

        Assert.Contains("4 TCP segments", (await Read([.. files.SelectMany(file => new[] { "-r", file })])).Output,
            StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_files_of_a_ring_have_the_findings_of_the_whole_capture()
    {
        var bulk = Frames.Udp("10.0.0.1", "10.0.0.2", 9, 9, new byte[20_000]);
        var whole = Save("whole", Pcapng(Enumerable.Range(1, 500).Select(tick => (tick * 10 * Traffic.Ms, tick switch
        {
            1 or 101 or 301 => Frames.Tcp("10.0.0.1", "10.0.0.2", 40000, 80, Traffic.Syn),
            2 or 402 => Frames.Vrrp("192.0.2.1", 51, 100),
            3 => Frames.Udp("10.0.0.2", "10.0.0.1", 53, 4000, Frames.Dns(1, "web", "10.0.0.9", response: true)),
            4 => Frames.Udp("10.0.0.1", "10.0.0.2", 4000, 53, Frames.Dns(2, "web")),
            5 or 205 or 405 => Frames.TooBig("10.0.0.9", "10.0.0.1", 1400, bulk[..100]),
            _ => bulk,
        }))));
        var expected = (await Read("-q", "-r", whole, "--file-size", "1", "-w", Path.Combine(_directory.Path, "ring"))).Output;
        Assert.Matches("dns.no-answer.*tcp.no-answer.*path.mtu.*3 times.*vrrp.gap", expected);
        var files = Directory.GetFiles(_directory.Path, "ring-*").OrderDescending().SelectMany(file => new[] { "-r", file });
        Assert.Equal(expected, (await Read(["-q", .. files])).Output);
    }

    [Fact]
    public async Task A_filtered_copy_says_how_it_was_filtered()
    {
        var copy = Path.Combine(_directory.Path, "copy");
        var whole = Save("whole", Pcapng(Enumerable.Range(0, 20).Select(second =>
            (second * 1000 * Traffic.Ms, Frames.Vrrp(second is < 5 or > 15 ? "192.0.2.1" : "192.0.2.2", 51, 100)))));
        await Read("-r", whole, "--filter", "src host 192.0.2.1", "-w", copy);
        Assert.Contains("9 packets, 0 errors, 0 warnings", (await Read("-r", copy)).Error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_handover_in_two_files_with_different_clocks_is_not_two_masters()
    {
        var files = new[] { 0, 300 }.Select(offset => Save($"{offset}", Pcapng(Enumerable.Range(0, 20).Select(tick =>
            ((offset + tick * 100) * Traffic.Ms, Frames.Vrrp(tick < 10 ? "192.0.2.1" : "192.0.2.2", 51, (byte)(100 + tick / 10), 10))))));

        Assert.Contains(" 0 errors, 0 warnings", (await Read([.. files.SelectMany(file => new[] { "-r", file })])).Error,
            StringComparison.Ordinal);
    }

    private static byte[] Pcapng(params int[] times) => Pcapng(null, times);

    private static byte[] Pcapng(string? comment, int[] times) => Pcapng(times.Select(time =>
        ((long)time, Frames.Vxlan("192.0.2.1", "192.0.2.2", 4096, Frames.Udp("10.0.0.1", "10.0.0.2", time, 9, new byte[1000])))), comment);

    private static byte[] Pcapng(IEnumerable<(long TimeNs, byte[] Frame)> packets, string? comment = null)
    {
        var stream = new MemoryStream();
        var writer = new PcapNgWriter(stream, "test");
        writer.AddInterface("underlay", "", LinkType.Ethernet, 0, "");
        if (comment is not null)
            writer.Statistics(0, 0, 0, 0, comment);
        foreach (var (timeNs, frame) in packets)
            writer.Packet(0, timeNs, frame, frame.Length);
        return stream.ToArray();
    }

    private static List<int> Ports((int Code, string Output, string Error) result) =>
    [
        .. result.Output.Split('\n', StringSplitOptions.RemoveEmptyEntries).Select(line => JsonNode.Parse(line)!["layers"])
        .OfType<JsonNode>()
            .Select(layers => (int)layers[1]!["udp"]!["sourcePort"]!),
    ];

    private string Save(string name, byte[] content)
    {
        File.WriteAllBytes(Path.Combine(_directory.Path, name), content);
        return Path.Combine(_directory.Path, name);
    }

    private Task<(int Code, string Output, string Error)> Read(params string[] arguments) =>
        Cli.Run(["--socket", Path.Combine(_directory.Path, "none"), "capture", "--state", _directory.Path, "--json", .. arguments]);
}
