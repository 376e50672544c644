using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>What <c>vip ls</c>, <c>vip explain</c> and <c>doctor</c> show on node1, which is no member of the floating VIP.</summary>
public sealed class VipReportTests
{
    private static readonly string[] Create = ["vip", "create", "--address", "192.0.2.100/24", "--vrid", "51", "--interface", "eth0",
        "--priority", "node2=150", "--priority", "node3=100"];

    [Fact]
    public void The_holder_of_a_plain_vip_is_listed_on_every_node()
    {
        using var cluster = Cluster.Start(3);
        var (manager, first, second) = (cluster.Nodes[0], cluster.Nodes[1], cluster.Nodes[2]);
        Assert.Empty(manager.Cli([.. Create, "--mode", "vrrp", "front"]).Error);
        foreach (var node in cluster.Nodes)
            UntilListed(node, "node2 -");

        Commands.In(second.Netns, "nft", "add table inet cut; add chain inet cut in { type filter hook input priority -300; }; " +
            "add rule inet cut in meta l4proto 112 drop").Succeeded();
        UntilListed(manager, "node2, node3 -");
        Assert.Contains("vip.two-owners front: node2 and node3", Doctor(manager).Output, StringComparison.Ordinal);
        Commands.In(second.Netns, "nft", "delete", "table", "inet", "cut").Succeeded();
        UntilListed(manager, "node2 -");

        first.Kill();
        UntilListed(manager, "node3 -");

        manager.Kill();
        first.Start();
        UntilListed(second, "node2 -");
        manager.Start();
        UntilListed(manager, "node2 -");
    }

    [Theory]
    [InlineData("fenced")]
    [InlineData("vrrp")]
    public void A_failing_takeover_program_is_reported_on_every_node_until_it_succeeds(string mode)
    {
        using var cluster = Cluster.Start(3);
        var manager = cluster.Nodes[0];
        var program = $"{cluster.Directory}/takeover";
        File.WriteAllText(program, $"#!/bin/sh\ntest -e {program}.allowed\n");
        Commands.Run("chmod", "755", program).Succeeded();
        manager.Cli([.. Create, "--mode", mode, "--on-takeover", program, "front"]);

        foreach (var node in cluster.Nodes)
        {
            UntilListed(node, "node2 failing");
            Assert.Contains("the takeover program is failing on node2", node.Cli("vip", "ls").Error, StringComparison.Ordinal);
            Assert.Single(node.Cli("vip", "explain").Lines, line => line.StartsWith("failure ", StringComparison.Ordinal));
        }
        var doctor = Doctor(manager);
        Assert.Equal(1, doctor.Code);
        Assert.Contains("error: vip.takeover front", doctor.Output, StringComparison.Ordinal);

        File.WriteAllText($"{program}.allowed", "");
        UntilListed(manager, "node2 -");
        Assert.Equal(0, Doctor(manager).Code);
    }

    [Theory]
    [InlineData("fenced", 0)]
    [InlineData("fenced", 1)]
    [InlineData("vrrp", 1)]
    public void Doctor_reports_a_floating_VIP_that_no_node_holds(string mode, int asked)
    {
        using var bed = new VipBed();
        var (node, level) = (bed.Cluster.Nodes[asked], bed.Script("level", "1"));
        bed.Create(mode, "--track", $"file:{level}");

        Wait.Until("doctor reports it", () => Doctor(node).Output.Contains("error: vip.unheld front", StringComparison.Ordinal),
            seen: () => node.TryCli("vip", "explain").ToString());
        Assert.Equal(mode == "vrrp", Doctor(node).Output.Contains("unless a VRRP router outside the cluster", StringComparison.Ordinal));

        File.WriteAllText(level, "0");
        Wait.Until("doctor reports no error", () => Doctor(node).Code == 0, seen: () => Doctor(node).Output);
    }

    private static CommandResult Doctor(ClusterNode node) => node.TryCli("doctor", "--state", node.State, "--only", "vips");

    private static void UntilListed(ClusterNode node, string text) => Wait.Until($"{node.Name} lists '{text}'",
        () => node.TryCli("vip", "ls", "--format", "{{.Holder}} {{.Takeover}}").Text == text, TimeSpan.FromSeconds(60),
        () => node.TryCli("vip", "explain").ToString());
}
