using System.Globalization;
using System.Text.RegularExpressions;
using OverlayNet.Contracts;
using OverlayNet.TestHarness;
using static OverlayNet.TestHarness.CaptureBed;

namespace OverlayNet.ClusterTests.Captures;

/// <summary>tshark judges what tcpdump saw of the same traffic, under random filters, snap lengths, loss and container changes.</summary>
public sealed class DifferentialTests(ITestOutputHelper output)
{
    private const string Upload = """
        import socket, sys
        client = socket.create_connection((sys.argv[1], 9000), 30)
        client.sendall(bytes(3_000_000))
        client.shutdown(socket.SHUT_WR)
        client.recv(1)
        """;

    private static readonly int[] SnapLengths = [64, 80, 96, 128, 200, 1000, 262144];

    [Theory]
    [InlineData(4101)]
    [InlineData(4102)]
    public void The_same_packets_are_selected_and_healthy_traffic_has_no_findings(int seed)
    {
        var random = new Random(seed);
        using var bed = new CaptureBed();
        var (cluster, client) = (bed.Cluster, bed.Client);
        bed.Web1.Serve(5432);
        // Each as a capture filter, and as a display filter on the inner packet.
        (string Ours, string Theirs)[] terms =
        [
            ("tcp port 80", "tcp.port == 80"), ("tcp dst port 80", "tcp.dstport == 80"), ("tcp src port 5432", "tcp.srcport == 5432"),
            ("icmp", "icmp"), ("ip6", "ipv6"), ($"src host {client.Address}", $"ip.src == {client.Address}"),
            ($"host {bed.Web1.Address6}", $"ipv6.addr == {bed.Web1.Address6}"), ("tcp", "tcp"),
            ("(ip and tcp[tcpflags] & tcp-syn != 0)", "(tcp.flags.syn == 1 and not ipv6)"),
        ];
        var cases = Enumerable.Range(0, 6)
            .Select(number => (Filter: Narrowed(Expression(number % 3)), File: bed.PathOf($"{number}.pcapng"))).ToList();
        using var tcpdump = Tcpdump(bed.Manager.Netns, "eth0", bed.PathOf("reference"), "udp port 4789");
        var captures = cases.ConvertAll(one => new RunningCapture(bed.Manager, "--network", "app", "--quiet", "--write", one.File,
            "--filter", one.Filter.Ours, "--snap", Cluster.Number(SnapLengths[random.Next(SnapLengths.Length)])));
        try
        {
            for (var round = 0; round < 4; round++)
            {
                var visitor = cluster.AddBackend($"visitor{round}", cluster.Nodes[random.Next(2)], "app", "web");
                foreach (var (from, to) in new[] { (client, visitor), (client, bed.Web1), (visitor, bed.Web1) })
                {
                    from.Ask($"http://{to.Address}/", 1 + random.Next(5));
                    from.Ask($"http://[{to.Address6}]/", 1 + random.Next(5));
                    from.Ask($"http://{bed.Web1.Address}:5432/", 1 + random.Next(5));
                    from.Exec("ping", "-c", "1", to.Address!).Succeeded();
                }
                visitor.Remove();
            }
            Wait.Until("all connections are closed", () => new[] { client, bed.Web1 }.All(
                one => one.Exec("ss", "-Htn", "state", "connected", "exclude", "time-wait").Text.Length == 0));
            captures.ForEach(capture => capture.EndHealthy());
        }
        finally
        {
            captures.ForEach(capture => capture.Dispose());
        }
        tcpdump.End();

        foreach (var ((ours, theirs), file) in cases)
        {
            // Neighbour discovery and the nodes' path probes never stop, and the captures start and end at different times.
            var traffic = $"(tcp or icmp) and not tcp.port == 9 and not icmp.ident == {ReachabilityProbes.EchoIdentifier}";
            // The outer header's ID tells the packets apart, whatever the snap length.
            var ignored = Frames(bed.PathOf("reference"), $"not ({traffic})").ToHashSet();
            var expected = Frames(bed.PathOf("reference"), $"{traffic} and {theirs}");
            output.WriteLine($"{ours}: {expected.Count} packets");
            Assert.Equal(expected, Frames(file, "frame.interface_name == \"underlay\"").Where(frame => !ignored.Contains(frame)));
            Assert.Contains(" 0 errors, 0 warnings", bed.Manager.Cli("capture", "--quiet", "--read", file).Error, StringComparison.Ordinal);
            var filtered = bed.PathOf("filtered");
            bed.Manager.Cli("capture", "--quiet", "--read", bed.PathOf("reference"), "--filter", ours, "--write", filtered);
            Assert.Equal(expected, Frames(filtered, traffic));
        }

        // By a test that no term makes, because libpcap refuses an expression that can never be true.
        (string Ours, string Theirs) Narrowed((string Ours, string Theirs) filter) => random.Next(2) == 0 ? filter
            : ($"{filter.Ours} and not (ip and tcp[tcpflags] & tcp-push != 0)",
                $"{filter.Theirs} and not (tcp.flags.push == 1 and not ipv6)");

        (string Ours, string Theirs) Expression(int depth)
        {
            if (depth == 0 || random.Next(4) == 0)
                return terms[random.Next(terms.Length)];
            var (left, right, word) = (Expression(depth - 1), Expression(depth - 1), random.Next(3) == 0 ? "or not" : "or");
            return ($"({left.Ours} {word} {right.Ours})", $"({left.Theirs} {word} {right.Theirs})");
        }
    }

    [Theory]
    [InlineData(4103, false)]
    [InlineData(4104, true)]
    public void Retransmission_counts_are_within_a_tenth_of_tsharks(int seed, bool isIPv6)
    {
        var random = new Random(seed);
        using var bed = new CaptureBed();
        bed.Web1.Start("socat", "-d", "-d", "-u", "TCP6-LISTEN:9000,fork,ipv6only=0", "OPEN:/dev/null").Says("listening");
        // One packet for each segment, as on a wire.
        Commands.Run("ip", "-n", bed.Client.Netns, "link", "set", "eth0", "gso_max_segs", "1").Succeeded();
        Commands.In(bed.Cluster.Lan, "nft", "table bridge t { chain c { type filter hook forward priority 0; udp dport 4789 " +
            $"meta length > 1000 numgen inc mod {Cluster.Number(random.Next(25, 60))} == 5 drop; }}; }}").Succeeded();
        using var tcpdump = Tcpdump(bed.Client.Netns, "eth0", bed.PathOf("reference"), "tcp");
        using var any = Tcpdump(bed.Manager.NetworkNamespace("app"), "any", bed.PathOf("any"), "tcp");
        using var sender = new RunningCapture(bed.Manager, "--network", "app", "-q", "--snap", "96", "-w", bed.PathOf("sender"));
        using var oneWay = new RunningCapture(bed.Manager, "--endpoint", "client", "-q", "--filter", "dst port 9000");
        using var both = new RunningCapture(bed.Manager, "--network", "app", "-q", "--on", "all", "--snap", "200");
        using var receiver = new RunningCapture(bed.Cluster.Nodes[1], "--endpoint", "web1", "-q", "-w", bed.PathOf("receiver"));

        bed.Client.Exec("python3", "-c", Upload, (isIPv6 ? bed.Web1.Address6 : bed.Web1.Address)!).Succeeded();

        RunningCapture[] captures = [sender, oneWay, both, receiver];
        Assert.All(captures, capture => Assert.Equal(0, capture.End()));
        tcpdump.End();
        any.End();
        // At the sender, what tshark calls out of order is a retransmission that came within one round trip.
        var expected = Tshark(bed.PathOf("reference"), "tcp.analysis.retransmission or tcp.analysis.out_of_order", "frame.number").Count;
        Assert.True(expected > 20);
        string[][] files =
            [["-r", bed.PathOf("any")], ["-r", bed.PathOf("sender"), "-r", bed.PathOf("receiver")], ["-r", bed.PathOf("reference")]];
        foreach (var said in captures.Select(capture => capture.Messages)
            .Concat(files.Select(read => bed.Manager.Cli(["capture", "-q", .. read]).Output)))
        {
            var count = int.Parse("0" + Regex.Match(said, @"(\d+) TCP segments were retransmitted").Groups[1].Value,
                CultureInfo.InvariantCulture);
            output.WriteLine($"tshark {expected}, ours {count}");
            Assert.True(Math.Abs(count - expected) <= expected / 10, $"tshark counts {expected}\n{said}");
        }
    }

    private static BackgroundProcess Tcpdump(string netns, string link, string file, string filter) =>
        BackgroundProcess.In(netns, "tcpdump",
        "-i", link, "-n", "-U", "--immediate-mode", "-Z", "root", "-s", "200", "-B", "32768", "-w", file, filter).Says("listening on");

    private static List<string> Frames(string file, string filter) => [.. Tshark(file, filter, "frame.len", "ip.src", "ip.id")
        .Select(line => string.Join(' ', line.Split('\t').Select(field => field.Split(',')[0]))).Order(StringComparer.Ordinal)];
}
