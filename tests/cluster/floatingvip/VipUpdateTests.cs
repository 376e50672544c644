using System.Net;
using System.Text.Json.Nodes;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Failover;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>A floating VIP whose settings change while it is asked for all the time.</summary>
[Collection(Alone.Name)]
public sealed class VipUpdateTests(ITestOutputHelper output)
{
    private const string Vip4 = "192.0.2.100", Vip6 = "2001:db8:2::100", Second4 = "192.0.2.101", Excluded = "198.51.100.7";

    /// <param name="failOverMs">What a crash would cost: the longest advertisement interval of the test thrice and the skew, or the
    /// lease.</param>
    /// <param name="overlapMs">In plain VRRP the owner before hears of the one after by an advertisement.</param>
    [Theory]
    [InlineData("fenced", 1000, 0)]
    [InlineData("vrrp", 1100, 100)]
    public void Priority_interval_and_addresses_change_without_two_owners_or_none(string mode, int failOverMs, int overlapMs)
    {
        using var cluster = Cluster.Start(3);
        var (manager, first, second) = (cluster.Nodes[0], cluster.Nodes[1], cluster.Nodes[2]);
        // As on a machine with one processor: a VRRP thread that starves the daemon's other threads loses the lease there every time.
        // taskset fails if a thread ends while it goes through them.
        Wait.Until("the daemon is pinned", () => Commands.Run("taskset", "--all-tasks", "--cpu-list", "--pid",
            Cluster.Number(Thread.GetCurrentProcessorId()), Cluster.Number(first.Pid)).Code == 0);
        string[] profile = mode == "fenced" ? ["--profile", "fast"] : [];
        manager.Cli(["vip", "create", "--mode", mode, "--address", $"{Vip4}/24", "--address", $"{Vip6}/64", "--vrid", "51", "--interface",
            "eth0",
            "--priority", "node2=150", "--priority", "node3=100", "--advert", "100", "--excluded-address", $"{Excluded}/32", .. profile,
            "front"]);
        using var judge = new UnderlayJudge(cluster.Lan, cluster.Outside, IPAddress.Parse(Vip4), IPAddress.Parse("192.0.2.254"),
            IPAddress.Parse(Vip6), IPAddress.Parse("2001:db8:2::fe"));
        void AwaitOwner(string port) => Wait.Until($"{port} has the VIP",
            () => judge.Since(UnderlayJudge.Now - 0.4) is { Count: > 10 } seen && seen.All(sighting => sighting.Port == port),
            TimeSpan.FromSeconds(60));
        bool Has(ClusterNode node, string address) =>
            Commands.Run("ip", "-n", node.Netns, "-br", "addr").Output.Contains($"{address}/", StringComparison.Ordinal);
        AwaitOwner("n2");
        Assert.Equal((true, false), (Has(first, Excluded), Has(second, Excluded)));
        var (begin, logged) = (UnderlayJudge.Now, first.Log.Length);
        var epoch = (long)first.Get("/v1/vip-explain?vip=front")[0]!["epoch"]!;

        manager.Cli("vip", "update", "--address", $"{Vip4}/24", "--address", $"{Second4}/24", "--address", $"{Vip6}/64", "front");
        Wait.Until("the new address is there", () => Has(first, Second4));
        Assert.Equal(0, Commands.In(cluster.Outside, "ping", "-c", "1", "-W", "2", Second4).Code);
        manager.Cli("vip", "update", "--advert", "300", "--track", "interface:eth0,weight=-10", "front");
        Wait.Until("the other one hears the new interval",
            () => second.Get("/v1/vip-explain?vip=front")[0]!["peers"]!.AsArray().Any(peer => (int)peer!["advertMs"]! == 300));
        manager.Cli("vip", "update", "--address", $"{Vip4}/24", "--address", $"{Vip6}/64", "--advert", "100", "front");
        Wait.Until("the address that went is gone", () => !Has(first, Second4) && !Has(second, Second4));
        // Nobody else has answered at any time. The longest silence is reported below, for the whole run.
        AwaitOwner("n2");
        Assert.All(judge.Since(begin), sighting => Assert.Equal("n2", sighting.Port));
        Assert.Equal(epoch, (long)first.Get("/v1/vip-explain?vip=front")[0]!["epoch"]!);

        manager.Cli("vip", "update", "--priority", "node2=100", "--priority", "node3=150", "front");
        AwaitOwner("n3");
        Assert.Equal((false, true), (Has(first, Excluded), Has(second, Excluded)));

        var seen = judge.Since(begin);
        var (last, next) = (seen.Last(sighting => sighting.Port == "n2").At, seen.First(sighting => sighting.Port == "n3").At);
        Assert.InRange((last - next) * 1000, double.NegativeInfinity, overlapMs);
        // The first owner's routers, one per family, stopped once and for the better node: none restarted, and no lease expired.
        var stops = first.Log[logged..].Split('\n').Where(line => line.Contains("Active -> ", StringComparison.Ordinal)).ToList();
        Assert.All(stops, line => Assert.Contains("priority 150", line, StringComparison.Ordinal));
        Assert.Equal(2, stops.Count);
        Latency.Report(output, $"longest silence of a VIP during updates, mode {mode}",
            TimeSpan.FromMilliseconds(judge.LongestGapMs(begin)), failOverMs / 1000.0);
        Assert.All(new[] { first, second }, node => Assert.Empty(Alarms(node)));
    }

    [Fact]
    public void A_node_that_gets_a_change_after_its_peer_keeps_no_alarm_about_it()
    {
        using var cluster = Cluster.Start(2);
        var (manager, late) = (cluster.Nodes[0], cluster.Nodes[1]);
        manager.Cli("vip", "create", "--mode", "vrrp", "--address", $"{Vip4}/24", "--vrid", "51", "--interface", "eth0",
            "--priority", "node1=150", "--priority", "node2=100", "--advert", "100", "front");
        Wait.Until("it hears its peer", () => late.TryCli("vip", "explain", "--json", "front") is { Code: 0 } result
            && JsonNode.Parse(result.Output)![0]!["peers"]?.AsArray().Count > 0);

        Commands.In(late.Netns, "nft",
            "add table inet late; add chain inet late in { type filter hook input priority 0; }; add rule inet late in tcp sport 7373 drop")
            .Succeeded();
        manager.Cli("vip", "update", "--advert", "200", "front");
        Wait.Until("the intervals differ", () => late.Log.Contains("IntervalMismatch", StringComparison.Ordinal));
        Commands.In(late.Netns, "nft", "delete table inet late").Succeeded();

        Wait.Until("the alarm is gone", () => !Alarms(late).Any(), seen: () => string.Join('\n', Alarms(late)));
    }

    [Theory]
    [InlineData("fenced")]
    [InlineData("vrrp")]
    public void Routes_and_rules_follow_the_owner_and_none_outlives_a_killed_one_for_long(string mode)
    {
        using var cluster = Cluster.Start(3);
        var (manager, first, second) = (cluster.Nodes[0], cluster.Nodes[1], cluster.Nodes[2]);
        string Ip(ClusterNode node, params string[] arguments) => Commands.Run("ip", ["-n", node.Netns, .. arguments]).Output;
        bool Has(ClusterNode node) => Ip(node, "route", "show", "203.0.113.0/24").Contains("via 192.0.2.254", StringComparison.Ordinal)
            && Ip(node, "route", "show", "table", "100").Contains("default via 192.0.2.254", StringComparison.Ordinal)
            && Ip(node, "rule").Contains($"from {Vip4} lookup 100", StringComparison.Ordinal);
        bool Clean(ClusterNode node) => !Ip(node, "route", "show", "table", "all").Contains("proto 112", StringComparison.Ordinal)
            && !Ip(node, "rule").Contains(Vip4, StringComparison.Ordinal);
        void AwaitOwner(ClusterNode owner, ClusterNode other) => Wait.Until($"{owner.Name} has them alone",
            () => Has(owner) && Clean(other), TimeSpan.FromSeconds(60), () => $"{Ip(owner, "route")}{Ip(owner, "rule")}");
        var own = Ip(first, "route", "show", "default");

        manager.Cli(["vip", "create", "--mode", mode, "--address", $"{Vip4}/24", "--vrid", "51", "--interface", "eth0", "--priority",
            "node2=150", "--priority", "node3=100", "--no-preempt",
            "--advert", "100", "--rule", $"from:{Vip4}/32,table=100", "--route", "0.0.0.0/0,via=192.0.2.254,table=100", "--route",
            "203.0.113.0/24,via=192.0.2.254,metric=50", "front"]);
        Wait.Until("one of them has them", () => Has(first) || Has(second));
        var (owner, other) = Has(first) ? (first, second) : (second, first);
        AwaitOwner(owner, other);

        owner.Kill();
        Wait.Until("the other one has them", () => Has(other));
        owner.Start();
        AwaitOwner(other, owner);

        // The node's own default route must stay, now and afterwards.
        manager.Cli("vip", "update", "--rule", "", "--route", "0.0.0.0/0,via=192.0.2.254", "front");
        Wait.Until("it says that the node has that route",
            () => other.Get("/v1/vip-explain?vip=front")[0]!["alarms"]!.AsArray()
                .Any(alarm => $"{alarm}".Contains("metric=50", StringComparison.Ordinal)));
        Wait.Until("the others are gone", () => Clean(other));
        manager.Cli("vip", "rm", "front");
        Wait.Until("the VIP is gone", () => !Ip(other, "-br", "addr").Contains(Vip4, StringComparison.Ordinal));
        Assert.Equal(own, Ip(other, "route", "show", "default"));
    }

    private static IEnumerable<string> Alarms(ClusterNode node)
    {
        var explained = node.Get("/v1/vip-explain?vip=front")[0]!;
        return explained["alarms"]!.AsArray().GetValues<string>().Except(explained["remarks"]!.AsArray().GetValues<string>());
    }
}
