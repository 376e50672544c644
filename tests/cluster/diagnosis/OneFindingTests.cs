using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Diagnosis;

/// <summary>What a person reads when <c>doctor</c> finds one fault that has many effects.</summary>
[Collection(GalleryClusterTests.Name)]
public sealed class OneFindingTests(GalleryCluster world)
{
    [Fact]
    public void A_blocked_VXLAN_port_is_one_finding_on_every_node_and_no_remedy_drains() =>
        Fault.During(world, f => f.Publish().Rule(f.Node(3).Netns, "input", "udp dport 4789 drop"), () =>
        {
            AssertOneFault(3, "error: firewall.vxlan UDP 4789 from node1, node2.*\n  effect: backend\\.");
            AssertOneFault(1, "error: vxlan.path app to node3.*remedy: on node3: nft delete rule");
            Assert.DoesNotContain("drain", GalleryCluster.Doctor(world.Cluster.Nodes[2]).Output, StringComparison.Ordinal);
        });

    [Fact]
    public void A_node_that_the_switch_cuts_off_is_one_finding() =>
        Fault.During(world, f => f.Switch("ip daddr 192.0.2.3 udp dport 4789 drop"), () => AssertOneFault(3, "error: vxlan.path app to"));

    [Fact]
    public void A_dead_host_is_one_finding() => Fault.During(world,
        f => f.Do(world.Cluster.Lan, "ip link set n3 down", "ip link set n3 up"),
        () => AssertOneFault(1, "error: node.silent node3.*effect: vxlan.path app to node3"));

    [Fact]
    public void All_nodes_of_a_healthy_cluster_are_checked_from_a_worker()
    {
        var result = GalleryCluster.Doctor(world.Cluster.Nodes[1], "--all-nodes").Succeeded();

        Assert.True(GalleryCluster.Findings(result).Count == 0, result.ToString());
        Assert.Equal(["node2", "node1", "node3"], JsonNode.Parse(result.Output)!["nodes"]!.AsArray().Select(name => (string)name!));
    }

    [Fact]
    public void A_fault_that_all_nodes_see_is_one_finding() =>
        Fault.During(world, f => f.Rule(f.Node(3).Netns, "input", "udp dport 4789 drop"), () => AssertOneFault(1,
            "error: firewall.vxlan .*found on node3.*remedy: on node3: nft delete.*also seen from: node1, node2.*\n3 nodes: ",
            "--all-nodes"));

    [Fact]
    public void A_node_whose_daemon_is_stopped_is_one_finding_and_is_named_as_not_checked() => Fault.During(world, f => f.Freeze(3),
        () => AssertOneFault(1, "error: node.silent node3.*effect: doctor.skipped node3.*\n2 nodes: .*not checked: node3", "--all-nodes"));

    private void AssertOneFault(int index, string expected, params string[] options)
    {
        var (node, text) = (world.Cluster.Nodes[index - 1], "");
        Wait.Until(expected, () => Regex.IsMatch(text = node.TryCli(["doctor", "--state", node.State, .. options]).Output,
            $"^{expected}", RegexOptions.Singleline), TimeSpan.FromSeconds(45), () => text);
        // The only manager is a standing warning, with two lines.
        var lines = text.Split('\n', StringSplitOptions.RemoveEmptyEntries);
        Assert.True(lines.Length <= 17 && lines.Count(line => Regex.IsMatch(line, "^(error|warning): (?!vip.single-point)")) == 1, text);
    }
}
