using System.Buffers.Binary;
using OverlayNet.Dns.InKernel;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.KernelDns;

namespace OverlayNet.ClusterTests.Dns;

/// <summary>Which queries the kernel answers, and that its answers equal the daemon's.</summary>
public sealed class KernelAnswersTests : KernelAnswersNetwork
{
    private const int Seed = 20261127;

    private static readonly string[] AskedNames =
        ["web", "WeB", "web.front", "web.front.dc1.overlay.internal", "Web.Front.OVERLAY.internal", "lone", "www", "tasks.solo.front"];

    public static TheoryData<string> Names => [.. AskedNames];

    [Theory]
    [MemberData(nameof(Names))]
    public void The_second_answer_is_the_kernels_and_the_same(string name)
    {
        foreach (var gateway in new[] { Gateway4, Gateway6 })
        {
            using var socket = Connect(gateway);
            foreach (var type in new ushort[] { 1, 28 })
            {
                foreach (var (flags1, flags2) in new[] { (1, 0), (0, 0), (1, 0x10), (1, 0x30) })
                {
                    foreach (var opt in new byte[]?[] { null, Opt(1232), Opt(512, dnssecOk: true), Opt(65535) })
                    {
                        // Another name by its letters' case, so that every combination meets the daemon first.
                        var query = Query(name, type, (byte)flags1, (byte)flags2, opt);
                        Answers.Clear();
                        var first = Exchange(socket, query);
                        Assert.Equal(1, first[7]);
                        var before = Answers.Counts.Answered;
                        var second = Exchange(socket, query);
                        Assert.Equal(before + 1, Answers.Counts.Answered);
                        Assert.Equal(Convert.ToHexString(first), Convert.ToHexString(second));
                    }
                }
            }
        }
    }

    [Fact]
    public void What_is_not_plain_is_left_to_the_daemon()
    {
        using var socket = Connect(Gateway4);
        Exchange(socket, Query("web", 1));
        var plain = Query("web", 1);
        var cases = new (string What, byte[] Query)[]
        {
            ("cookie", Query("web", 1, opt: [0, 0, 41, 4, 208, 0, 0, 0, 0, 0, 12, 0, 10, 0, 8, 1, 2, 3, 4, 5, 6, 7, 8])),
            ("EDNS version 1", Query("web", 1, opt: [0, 0, 41, 4, 208, 0, 1, 0, 0, 0, 0])),
            ("another record than OPT", Query("web", 1, opt: [0, 0, 1, 0, 1, 0, 0, 0, 0, 0, 0])),
            ("class CH", [.. plain[..^1], 3]),
            ("two questions", [.. plain[..5], 2, .. plain[6..], .. plain[12..]]),
            ("opcode STATUS", [.. plain[..2], 0x11, .. plain[3..]]),
            ("type ANY", Query("web", 255)),
            ("TXT", Query("web-1.web", 16)),
            ("several addresses", Query("db", 1)),
            ("absent", Query("nobody", 1)),
            ("without the type, but with several addresses", Query("db", 28)),
            ("of another network", Query("store", 1)),
            ("a name that ends sooner than the datagram", [.. plain[..16], .. new byte[4], 0, 0, 1, 0, 1]),
            ("octets behind the question", [.. plain, 0]),
            ("cut off", plain[..^1]),
            ("long", Query(new string('a', 60) + "." + new string('b', 60), 1)),
        };
        foreach (var (what, query) in cases)
        {
            var first = TryExchange(socket, query, 2000);
            var before = Answers.Counts.Answered;
            var second = TryExchange(socket, query, 2000);
            Assert.True(before == Answers.Counts.Answered, $"{what}: the kernel answered");
            Assert.Equal(first is null, second is null);
        }
    }

    [Fact]
    public void Mutated_queries_are_answered_as_by_the_daemon_alone() => Mutate(20_000);

    [Fact]
    [Trait("Category", "Soak")]
    public void FuzzSoak_of_mutated_queries_answered_as_by_the_daemon_alone() => Mutate(1_000_000);

    private void Mutate(int count)
    {
        using var alone = Start(null, Plain4);
        using var a = Connect(Gateway4);
        using var b = Connect(Plain4);
        var random = new Random(Seed);
        var seeds = AskedNames.SelectMany(
            name => new[] { Query(name, 1), Query(name, 28, opt: Opt(1232)), Query(name, 1, opt: Opt(4096, dnssecOk: true)) }).ToArray();
        foreach (var seed in seeds)
            Exchange(a, seed);
        for (var i = 0; i < count; i++)
        {
            var query = (byte[])seeds[random.Next(seeds.Length)].Clone();
            for (var changes = random.Next(3); changes > 0; changes--)
                query[random.Next(2, query.Length)] = random.Next(3) == 0 ? (byte)random.Next(256) : (byte)random.Next(3);
            if (random.Next(10) == 0)
                query = query[..random.Next(12, query.Length)];
            BinaryPrimitives.WriteUInt16BigEndian(query, (ushort)i);
            // Responses are dropped by both; everything else of a header's length gets an answer.
            if ((query[2] & 0x80) != 0)
                continue;
            var ours = Exchange(a, query);
            var theirs = Exchange(b, query);
            Assert.True(ours.AsSpan().SequenceEqual(theirs),
                $"query {i} of seed {Seed}: {Convert.ToHexString(query)}: {Convert.ToHexString(ours)} instead " +
                    $"of {Convert.ToHexString(theirs)}");
        }

        Assert.True(Answers.Counts.Answered > count / 10, $"{Answers.Counts}");
    }

    [Fact]
    public void Datagrams_with_whole_checksums_are_answered_right()
    {
        Shell.Run($"ip netns exec {ClientNetns} ethtool -K eth0 tx off");
        foreach (var (gateway, byKernel) in new[] { (Gateway4, 1), (Gateway6, 0) })
        {
            using var socket = Connect(gateway);
            Exchange(socket, Query("web", 1));
            var before = Answers.Counts.Answered;
            Exchange(socket, Query("web", 1));
            Assert.Equal(before + byKernel, Answers.Counts.Answered);
        }

        // And where the answer's checksum has to be made on the way to the container.
        Shell.Run($"ip netns exec {ClientNetns} ethtool -K eth0 tx on");
        Shell.Run($"ip netns exec {NetworkNetns} ethtool -K p0 tx off");
        foreach (var gateway in new[] { Gateway4, Gateway6 })
        {
            using var socket = Connect(gateway);
            var before = Answers.Counts.Answered;
            Exchange(socket, Query("web", 1));
            Assert.Equal(before + 1, Answers.Counts.Answered);
        }
    }

    [Fact]
    public void What_goes_to_the_gateway_by_another_containers_hands_is_left_alone()
    {
        using var socket = Connect(Gateway4);
        Exchange(socket, Query("web", 1));
        Assert.True(Attach(device: BridgePort));
        var before = Answers.Counts;
        // A frame for somebody else's address: the bridge floods it, the gateway does not take it.
        Shell.Run($"ip -n {ClientNetns} neighbour replace {Gateway4} lladdr 02:00:00:00:00:99 dev eth0");
        Assert.Null(TryExchange(socket, Query("web", 1), 300));
        Assert.Equal(before.Answered, Answers.Counts.Answered);
    }

    [Fact]
    public void A_client_beyond_its_share_meets_the_daemons_limit()
    {
        Server.Dispose();
        Answers.Dispose();
        Answers = new KernelAnswers(queriesPerSecond: 50);
        Server = Start(Answers, Gateway4);
        Attach();
        using var socket = Connect(Gateway4);
        for (var i = 0; i < 200; i++)
            Exchange(socket, Query("web", 1));
        var counts = Answers.Counts;
        Assert.True(counts.Limited >= 1 && counts.Passed > counts.Limited, $"{counts}");
        Assert.Equal(200, counts.Answered + counts.Passed);
    }

    [Fact]
    public void Dig_and_nslookup_accept_what_the_kernel_answers()
    {
        for (var i = 0; i < 2; i++)
        {
            var before = Answers.Counts.Answered;
            Assert.Contains("10.66.9.9",
                Shell.Run($"ip netns exec {ClientNetns} dig +nocookie +time=5 +tries=1 @{Gateway4} web.front.dc1.overlay.internal A"));
            Assert.Contains("fd66::99",
                Shell.Run($"ip netns exec {ClientNetns} dig +nocookie +dnssec +time=5 +tries=1 @{Gateway6} web AAAA"));
            Assert.Contains("10.66.9.9", Shell.Run($"ip netns exec {ClientNetns} nslookup -type=a web {Gateway4}"));
            // The query for web's IPv6 address has taught the kernel its IPv4 address.
            Assert.Equal(before + (i == 0 ? 1 : 3), Answers.Counts.Answered);
        }
    }

    [Fact]
    public void At_the_askers_port_answers_go_back_by_it()
    {
        // Beside the one at the bridge, as in the daemon: what the port's leaves alone the bridge's does not look at again.
        Assert.True(Attach(device: BridgePort));
        using (var socket = Connect(Gateway4))
        {
            var passed = Answers.Counts.Passed;
            Exchange(socket, Query("db", 1));
            Assert.Equal(passed + 1, Answers.Counts.Passed);
        }

        foreach (var gateway in new[] { Gateway4, Gateway6 })
        {
            using var socket = Connect(gateway);
            foreach (var query in new[] { Query("web", 1), Query("web.front", 28, opt: Opt(1232)) })
            {
                Answers.Clear();
                var first = Exchange(socket, query);
                var before = Answers.Counts.Answered;
                var second = Exchange(socket, query);
                Assert.Equal(before + 1, Answers.Counts.Answered);
                Assert.Equal(Convert.ToHexString(first), Convert.ToHexString(second));
            }
        }

        // A capture at the port, where ours look, shows both ways.
        using (var capture = Shell.Start("ip", "netns", "exec", NetworkNetns, "tcpdump", "-n", "-l", "-c", "2", "-i", BridgePort,
            "udp port 53"))
        {
            while (capture.StandardError.ReadLine() is { } line && !line.Contains("listening", StringComparison.Ordinal))
            {
            }

            using var socket = Connect(Gateway4);
            Exchange(socket, Query("web.front", 28));
            var output = capture.StandardOutput.ReadToEnd();
            Assert.Contains("AAAA? web.front.", output, StringComparison.Ordinal);
            Assert.Contains("AAAA fd66::99", output, StringComparison.Ordinal);
        }

        Shell.Run($"ip netns exec {NetworkNetns} ethtool -K {BridgePort} tx off");
        Shell.Run($"ip netns exec {ClientNetns} ethtool -K eth0 tx off");
        using var whole = Connect(Gateway4);
        Exchange(whole, Query("web", 1));
        var counted = Answers.Counts.Answered;
        Exchange(whole, Query("web", 1));
        Assert.Equal(counted + 1, Answers.Counts.Answered);
    }
}
