using System.Net;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Failover;
using static OverlayNet.ClusterTests.FloatingVip.VipBed;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>A plain VRRP floating VIP becomes a fenced one while it is in use.</summary>
public sealed class VipConversionTests
{
    [Theory]
    [InlineData]
    [InlineData("--macvlan")]
    [InlineData("--unicast", "--sync-group", "edge")]
    public void The_master_keeps_addresses_routes_and_packets_and_is_fenced_afterwards(params string[] options)
    {
        using var bed = new VipBed();
        bed.Create("vrrp",
            ["--address", $"{Vip6}/64", "--route", "203.0.113.0/24,via=192.0.2.254", "--track", "script:/bin/true", .. options]);
        // The node with the lower priority is the master, so that the first lease is not simply the best node's.
        bed.AwaitOwner(bed.First);
        bed.Manager.Cli("vip", "update", "--no-preempt", "front");
        bed.First.Stop();
        bed.AwaitOwner(bed.Second);
        bed.First.Start();
        AwaitState(bed.First, "backup");
        using var judge = new UnderlayJudge(bed.Cluster.Lan, bed.Cluster.Outside, IPAddress.Parse(Vip4), IPAddress.Parse("192.0.2.254"));
        using var monitor = BackgroundProcess.InHost("ip", "-n", bed.Second.Netns, "monitor", "address", "route");
        using var ping = BackgroundProcess.In(bed.Cluster.Outside, "ping", "-n", "-i", "0.002", Vip4).Says("icmp_seq");
        var begin = UnderlayJudge.Now;

        bed.Manager.Cli("vip", "update", "--mode", "fenced", "front");

        AwaitState(bed.Second, "holder");
        AwaitState(bed.First, "fenced");
        var replies = ping.End().Split('\n').Where(line => line.Contains("bytes from", StringComparison.Ordinal))
            .Select(line => int.Parse(line.Split("icmp_seq=")[1].Split(' ')[0], null)).Distinct().ToList();
        Assert.Equal(replies.Max() - replies.Min() + 1, replies.Count);
        Assert.DoesNotContain("Deleted", monitor.End("TERM"), StringComparison.Ordinal);
        Assert.All(judge.Since(begin), sighting => Assert.Equal("n3", sighting.Port));
        Assert.All(new[] { bed.First, bed.Second }, node => Assert.Empty(Alarms(node)));

        // A frozen plain VRRP master would go on answering.
        Commands.Run("kill", "-STOP", Cluster.Number(bed.Second.Pid)).Succeeded();
        try
        {
            Wait.Until("the other node answers", () => judge.Since(begin).Count(sighting => sighting.Port == "n2") > 100);
            Assert.Equal(["n3", "n2"], UnderlayJudge.Reigns(judge.Since(begin)).Select(reign => reign.Port));
        }
        finally
        {
            Commands.Run("kill", "-CONT", Cluster.Number(bed.Second.Pid)).Succeeded();
        }
        Wait.Until("the route is gone", () => Ip(bed.Second, "route", "show", "203.0.113.0/24").Length == 0);
    }

    [Fact]
    public void A_master_that_is_killed_before_it_has_the_lease_is_replaced()
    {
        using var bed = new VipBed();
        bed.Create("vrrp");
        bed.AwaitOwner(bed.First);
        Wait.Until("the manager knows the master",
            () => bed.Manager.Cli("vip", "ls").Output.Contains("node2", StringComparison.Ordinal));
        bed.First.Kill();

        var converted = bed.Manager.Cli("vip", "update", "--mode", "fenced", "front");

        Assert.Contains("node2 has not confirmed the conversion", converted.Error, StringComparison.Ordinal);
        Assert.Contains("warning: vip.unconverted front", Doctor(), StringComparison.Ordinal);
        AwaitState(bed.Second, "holder");
        bed.First.Start();
        AwaitState(bed.First, "holder");
        bed.AwaitOwner(bed.First);
        Wait.Until("the node has confirmed", () => !Doctor().Contains("vip.unconverted", StringComparison.Ordinal));

        string Doctor() => bed.Manager.TryCli("doctor", "--state", bed.Manager.State, "--only", "vips").Output;
    }

    [Fact]
    public void Settings_of_plain_VRRP_are_cleared_in_the_same_command()
    {
        using var bed = new VipBed();
        bed.Manager.Cli("vip", "create", "--mode", "vrrp", "--address", $"{Vip4}/24", "--vrid", "51", "--interface", "eth0", "--priority",
            "node2=150", "--priority", "node3=100", "--vrrp-version", "2", "--auth-pass", "secret", "--partner", "192.0.2.77", "front");
        bed.AwaitOwner(bed.First);
        var refused = bed.Manager.TryCli("vip", "update", "--mode", "fenced", "front");
        Assert.Equal(2, refused.Code);
        Assert.Contains("--partner ''", refused.Error, StringComparison.Ordinal);
        using var monitor = BackgroundProcess.InHost("ip", "-n", bed.First.Netns, "monitor", "address");

        bed.Manager.Cli("vip", "update", "--mode", "fenced", "--partner", "", "--auth-pass", "", "front");

        AwaitState(bed.First, "holder");
        AwaitState(bed.Second, "fenced");
        Assert.DoesNotContain("Deleted", monitor.End("TERM"), StringComparison.Ordinal);
        Assert.DoesNotContain("-> Active", bed.Second.Log, StringComparison.Ordinal);
    }

    [Fact]
    public void None_of_many_conversions_loses_its_first_lease()
    {
        using var bed = new VipBed();
        var numbers = Enumerable.Range(110, 16).Select(Cluster.Number).ToList();
        numbers.ForEach(number => bed.Manager.Cli("vip", "create", "--mode", "vrrp", "--address", $"192.0.2.{number}/24", "--vrid", number,
            "--interface", "eth0", "--priority", "node2=150", "--priority", "node3=100", $"v{number}"));
        numbers.ForEach(number => bed.AwaitOwner(bed.First, $"192.0.2.{number}"));
        using var monitor = BackgroundProcess.InHost("ip", "-n", bed.First.Netns, "monitor", "address");

        numbers.ForEach(number => bed.Manager.Cli("vip", "update", "--mode", "fenced", $"v{number}"));

        Assert.All(bed.First.Get("/v1/vip-explain").AsArray(),
            vip => Assert.Equal(("holder", 1), ((string)vip!["state"]!, (int)vip["epoch"]!)));
        Assert.DoesNotContain("Deleted", monitor.End("TERM"), StringComparison.Ordinal);
    }
}
